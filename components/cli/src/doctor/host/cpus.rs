//! Shards, the CPU quota, pinning and NUMA.

use vivace_shards::cgroup::Throttling;
use vivace_shards::runtime::{Cpus, Plan, cpus_of_list};

use super::Host;
use crate::doctor::finding::{Finding, Severity};
use crate::doctor::limits::THROTTLED_PERCENT;

const DEDICATED: [&str; 3] = [
    "CPUAffinity= with CPUs that nothing else uses, and no CPUQuota=",
    "--cpuset-cpus with CPUs that nothing else uses, and no --cpus",
    "whole CPUs and requests equal to limits in every container, on nodes with cpuManagerPolicy: static (in the chart: values-pinned.yaml)",
];

pub fn shards(cpus: Cpus, plan: &Plan) -> Finding {
    let (shards, usable) = (plan.shards, cpus.usable());
    let message = format!(
        "{shards}; the process may run on {} of {} CPUs",
        cpus.allowed, cpus.machine
    );
    match shards > usable {
        true => Finding::new(
            "shards",
            Severity::Warning,
            format!("{message}, and can keep only {usable} busy"),
        )
        .fix("set shards to 0, which means one for each usable CPU"),
        false => Finding::new("shards", Severity::Ok, message),
    }
}

pub fn quota(host: &Host, cpus: Cpus) -> Finding {
    const CHECK: &str = "cpu quota";
    let Some(quota) = cpus.quota else {
        return Finding::new(CHECK, Severity::Ok, "none");
    };
    let stat = Throttling::file(&*host.files).and_then(|path| (host.files)(&path));
    let Throttling {
        periods,
        throttled_periods,
        ..
    } = Throttling::parse(&stat.unwrap_or_default());
    let (status, then) =
        if throttled_periods.saturating_mul(100) > periods.saturating_mul(THROTTLED_PERCENT) {
            (
                Severity::Warning,
                format!("it has stopped all threads in {throttled_periods} of {periods} periods"),
            )
        } else if quota.0 < 1000 {
            (
                Severity::Warning,
                "that is less than one shard can use".to_owned(),
            )
        } else if quota.whole_cpus() < cpus.allowed {
            (
                Severity::Note,
                "when it is used up, all threads stop until the period ends".to_owned(),
            )
        } else {
            return Finding::new(
                CHECK,
                Severity::Ok,
                format!("{quota} CPUs, which covers all allowed CPUs"),
            );
        };
    Finding::new(CHECK, status, format!("{quota} CPUs; {then}")).fixes([
        "raise CPUQuota=, or replace it with CPUAffinity=",
        "raise --cpus, or replace it with --cpuset-cpus",
        "raise resources.limits.cpu, or remove it and set shards; exclusive CPUs have no quota since Kubernetes 1.33",
    ])
}

pub fn pinning(cpus: Cpus, plan: &Plan) -> Finding {
    const CHECK: &str = "pinning";
    match (plan.pinned, cpus.is_shared_pool) {
        (true, false) => Finding::new(CHECK, Severity::Ok, "each shard is pinned to a CPU"),
        (true, true) => Finding::new(
            CHECK,
            Severity::Warning,
            "shards are pinned to CPUs that other pods use too",
        )
        .fix("set runtime.pin to auto, or give the server exclusive CPUs")
        .fixes(DEDICATED),
        (false, _) if cpus.is_isolated => Finding::new(
            CHECK,
            Severity::Warning,
            "the CPUs are isolated, so the kernel may leave all unpinned shards on one",
        )
        .fix("set runtime.pin to auto, and shards to at most the number of CPUs"),
        (false, _) => {
            let plan = plan.to_string();
            let why = plan.rsplit("; ").next().unwrap_or_default();
            Finding::new(CHECK, Severity::Note, why)
                .fix("give the server CPUs of its own; if it has the whole machine, set runtime.pin to always")
                .fixes(DEDICATED)
        }
    }
}

pub fn numa(host: &Host, allowed: &[usize]) -> Option<Finding> {
    const CHECK: &str = "numa";
    let list = |path: &str| cpus_of_list(&host.text(&format!("/sys/devices/system/node/{path}"))?);
    let online = list("online")?;
    let nodes = online
        .iter()
        .filter_map(|node| Some((*node, list(&format!("node{node}/cpulist"))?)));
    let used: Vec<_> = nodes
        .filter(|(_, cpus)| cpus.iter().any(|cpu| allowed.contains(cpu)))
        .collect();
    let memory = host.status("Mems_allowed_list");
    let memory = memory.as_deref().and_then(cpus_of_list);
    let is_near = |node: &usize| memory.as_ref().is_none_or(|memory| memory.contains(node));
    let message = format!(
        "the allowed CPUs are on {} of {} nodes",
        used.len(),
        online.len()
    );
    let (status, then) = if !used.iter().all(|(node, _)| is_near(node)) {
        (
            Severity::Warning,
            "some may not use the memory of their own node",
        )
    } else if used.len() <= 1 {
        return Some(Finding::new(CHECK, Severity::Ok, message));
    } else if used.iter().any(|(_, cpus)| cpus.len() >= allowed.len()) {
        (Severity::Warning, "they would fit on one")
    } else {
        (Severity::Note, "messages between shards cross nodes")
    };
    Some(
        Finding::new(CHECK, status, format!("{message}; {then}")).fixes([
            "CPUAffinity= and AllowedMemoryNodes= of one node",
            "--cpuset-cpus and --cpuset-mems of one node",
            "topologyManagerPolicy: single-numa-node in the kubelet",
        ]),
    )
}
