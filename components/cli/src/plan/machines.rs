//! How many machines of a size hold the processes of a plan.

use std::cmp::Reverse;

use vivace_sort::ColdSort;

use crate::plan::cluster::ZONES;
use crate::plan::deployment::Component;
use crate::plan::workload::{Mode, Workload};

/// Machines that have the same CPUs and GiB left.
#[derive(Clone, Copy)]
struct Alike {
    count: u64,
    free: [u64; 2],
}

/// None if no size is given. The error names a process that fits on no machine.
pub fn needed(load: &Workload, mode: Mode, all: &[Component]) -> Result<Option<u64>, String> {
    if let Some(one) = all.iter().find(|one| !one.fits(load)) {
        let (target, cpus, gib) = (one.target, one.cpus, one.memory_gib);
        let advice = match mode {
            Mode::Distributed => "use larger machines",
            _ => "use larger machines, or --mode distributed",
        };
        return Err(format!(
            "a process of target {target} needs {cpus} CPU and {gib} GiB, which is more than --machine-cpus and --machine-memory allow; {advice}"
        ));
    }
    if load.machine_cpus.or(load.machine_memory).is_none() {
        return Ok(None);
    }
    if mode != Mode::Distributed {
        return Ok(Some(all.iter().map(|one| one.replicas).sum()));
    }
    // Each zone has machines of its own, and half of each component.
    let size = [load.machine_cpus, load.machine_memory].map(|most| most.unwrap_or(u64::MAX));
    let of_zone = |zone: u64| {
        let own = |one: &Component| {
            let replicas = one.replicas / ZONES + u64::from(zone < one.replicas % ZONES);
            (replicas, [one.cpus, one.memory_gib])
        };
        pack(size, all.iter().map(own).collect())
    };
    Ok(Some((0..ZONES).map(of_zone).fold(0, u64::saturating_add)))
}

/// First fit, the largest processes first. Each kind has a number and a size, which fits on a machine.
fn pack(size: [u64; 2], mut kinds: Vec<(u64, [u64; 2])>) -> u64 {
    let fitting = |free: [u64; 2], each: [u64; 2]| (free[0] / each[0]).min(free[1] / each[1]);
    kinds.cold_sort_by_key(|(_, each)| (fitting(size, *each), Reverse(*each)));
    // The last ones are empty.
    let mut machines = vec![Alike {
        count: u64::MAX,
        free: size,
    }];
    for (mut left, each) in kinds {
        let mut filled = Vec::new();
        for mut alike in machines {
            while left > 0 && alike.count > 0 && fitting(alike.free, each) > 0 {
                let on_each = fitting(alike.free, each).min(left);
                let count = (left / on_each).min(alike.count);
                let free = [0, 1].map(|at| alike.free[at] - on_each * each[at]);
                filled.push(Alike { count, free });
                (left, alike.count) = (left - count * on_each, alike.count - count);
            }
            filled.push(alike);
        }
        machines = filled;
    }
    u64::MAX - machines.last().map_or(u64::MAX, |empty| empty.count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_packed_as_single_processes_would_be() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let size = [random.u64(1..33), random.u64(1..129)];
            let mut kind = || {
                (
                    random.u64(0..20),
                    size.map(|most| random.u64(1..=most.div_ceil(2))),
                )
            };
            let mut kinds: Vec<_> = (0..5).map(|_| kind()).collect();
            let packed = pack(size, kinds.clone());
            kinds.cold_sort_by_key(|(_, each)| {
                ((size[0] / each[0]).min(size[1] / each[1]), Reverse(*each))
            });
            let mut machines: Vec<[u64; 2]> = Vec::new();
            for (count, each) in kinds {
                for _ in 0..count {
                    let at = machines
                        .iter()
                        .position(|free| free[0] >= each[0] && free[1] >= each[1]);
                    let at = at.unwrap_or_else(|| {
                        machines.push(size);
                        machines.len() - 1
                    });
                    machines[at] = [0, 1].map(|of| machines[at][of] - each[of]);
                }
            }
            assert_eq!(packed, machines.len() as u64);
        }
    }
}
