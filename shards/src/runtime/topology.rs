//! Which CPUs pinned shards take first: one on each physical core before any SMT sibling, and those of one NUMA node together.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use vivace_sort::ColdSort;

use super::cpus::cpus_of_list;
use crate::cgroup::Files;

/// The cores and nodes of the machine's CPUs. A CPU that is missing counts as a core of its own, on node 0.
#[derive(Debug, Default)]
pub(super) struct Topology {
    /// The first sibling of each CPU.
    cores: BTreeMap<usize, usize>,
    nodes: BTreeMap<usize, usize>,
}

impl Topology {
    pub(super) fn read(file: Files<'_>) -> Self {
        let list = |path: String| {
            let text = file(format!("/sys/devices/system/{path}").as_ref());
            text.and_then(|text| cpus_of_list(&text))
                .unwrap_or_default()
        };
        let mut topology = Self::default();
        for cpu in list("cpu/online".into()) {
            let siblings = list(format!("cpu/cpu{cpu}/topology/thread_siblings_list"));
            (topology.cores).extend(siblings.first().map(|first| (cpu, *first)));
        }
        for node in list("node/online".into()) {
            let cpus = list(format!("node/node{node}/cpulist")).into_iter();
            topology.nodes.extend(cpus.map(|cpu| (cpu, node)));
        }
        topology
    }

    /// Orders a CPU set: shard `n` gets the `n`th CPU, and the other threads get the rest.
    pub(super) fn order(&self, cpus: &[usize]) -> Vec<usize> {
        let node_of = |cpu: &usize| self.nodes.get(cpu).copied().unwrap_or(0);
        let (mut node_sizes, mut core_uses) = (BTreeMap::new(), BTreeMap::new());
        for cpu in cpus {
            *node_sizes.entry(node_of(cpu)).or_insert(0) += 1;
        }
        let mut ranked = Vec::from_iter(cpus.iter().map(|cpu| {
            let uses = core_uses.entry(self.cores.get(cpu).unwrap_or(cpu));
            let sibling: &mut usize = uses.or_default();
            *sibling += 1;
            let node = node_of(cpu);
            (*sibling, Reverse(node_sizes[&node]), node, *cpu)
        }));
        ranked.cold_sort();
        ranked.into_iter().map(|(.., cpu)| cpu).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Neighbours are siblings. Node 0 has the CPUs 0 to 7, and node 1 has 8 to 15.
    fn file(path: &Path) -> Option<String> {
        let path = path.to_str()?.strip_prefix("/sys/devices/system/")?;
        Some(match path {
            "cpu/online" => "0-15\n".to_owned(),
            "node/online" => "0-1\n".to_owned(),
            "node/node0/cpulist" => "0-7\n".to_owned(),
            "node/node1/cpulist" => "8-15\n".to_owned(),
            _ => {
                let cpu: usize = path
                    .strip_prefix("cpu/cpu")?
                    .split('/')
                    .next()?
                    .parse()
                    .ok()?;
                format!("{}-{}\n", cpu & !1, cpu | 1)
            }
        })
    }

    #[test]
    fn shards_get_cores_of_their_own_on_the_node_with_most_cpus() {
        let order = |cpus: &[usize]| Topology::read(&file).order(cpus);
        assert_eq!(order(&[0, 1, 2, 3, 4, 5]), [0, 2, 4, 1, 3, 5]);
        assert_eq!(order(&[6, 7, 8, 9, 10, 11]), [8, 10, 6, 9, 11, 7]);
        assert_eq!(order(&[1, 2, 3]), [1, 2, 3]);
        assert_eq!(Topology::read(&|_| None).order(&[0, 1, 2]), [0, 1, 2]);
    }
}
