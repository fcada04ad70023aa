//! Locked memory, open files and memory.

use vivace_config::Config;
use vivace_shards::cgroup::Limits;

use super::{Host, uring};
use crate::doctor::finding::{Finding, Severity, size};
use crate::doctor::limits::{OPEN_FILES, RING_BYTES, SHARD_BYTES};

pub const MEMLOCK_FIXES: [&str; 3] = [
    "LimitMEMLOCK=infinity",
    "--ulimit memlock=-1",
    "LimitMEMLOCK=infinity in the unit of each node's container runtime",
];

/// The soft and the hard limit.
fn limit(host: &Host, name: &str) -> Option<(u64, u64)> {
    let line = host.field("/proc/self/limits", name)?;
    let mut numbers = line.split_whitespace().map(|word| match word {
        "unlimited" => Some(u64::MAX),
        number => number.parse().ok(),
    });
    Some((numbers.next()??, numbers.next()??))
}

pub fn memlock(host: &Host, config: &Config, shards: usize) -> Option<Finding> {
    const CHECK: &str = "memlock";
    const CAP_IPC_LOCK: u64 = 1 << 14;
    let (soft, _) = limit(host, "Max locked memory").filter(|_| uring::is_wanted(config))?;
    let capabilities = host.status("CapEff");
    let capabilities = capabilities.and_then(|bits| u64::from_str_radix(&bits, 16).ok());
    if soft == u64::MAX || capabilities.is_some_and(|bits| bits & CAP_IPC_LOCK != 0) {
        return Some(Finding::new(CHECK, Severity::Ok, "unlimited"));
    }
    let needed = RING_BYTES * shards as u64;
    let message = format!(
        "{} for all processes of this user; the rings of io_uring take {}",
        size(soft),
        size(needed)
    );
    Some(match soft < needed {
        true => Finding::new(CHECK, Severity::Warning, message).fixes(MEMLOCK_FIXES),
        false => Finding::new(CHECK, Severity::Ok, message),
    })
}

/// The server raises its soft limit to the hard one.
pub fn open_files(host: &Host) -> Option<Finding> {
    const CHECK: &str = "open files";
    let (_, hard) = limit(host, "Max open files")?;
    if hard >= OPEN_FILES {
        return Some(Finding::new(
            CHECK,
            Severity::Ok,
            format!("hard limit {hard}"),
        ));
    }
    let message = format!(
        "hard limit {hard}, below {OPEN_FILES}; each connection and each log segment takes one"
    );
    Some(Finding::new(CHECK, Severity::Warning, message).fixes([
        "LimitNOFILE=1048576",
        "--ulimit nofile=1048576",
        "LimitNOFILE=1048576 in the unit of each node's container runtime",
    ]))
}

pub fn memory(host: &Host, config: &Config, shards: usize) -> Option<Finding> {
    const CHECK: &str = "memory";
    const FIXES: [&str; 3] = [
        "raise MemoryMax=",
        "raise --memory",
        "raise resources.limits.memory",
    ];
    let machine = host.field("/proc/meminfo", "MemTotal:");
    let machine = machine.and_then(|text| text.strip_suffix(" kB")?.parse::<u64>().ok());
    let machine = machine.map(|kib| kib.saturating_mul(1024));
    let available = Limits::read(&*host.files)
        .memory
        .into_iter()
        .chain(machine)
        .min()?;
    let configured = config.memory.limit.0;
    if configured > available {
        let message = format!(
            "memory.limit is {}, but only {} is available: the kernel can kill the server (OOM)",
            size(configured),
            size(available)
        );
        let finding = Finding::new(CHECK, Severity::Warning, message);
        return Some(
            finding
                .fix("lower memory.limit to 80% of the available memory")
                .fixes(FIXES),
        );
    }
    let each = if configured == 0 {
        available
    } else {
        configured
    } / shards.max(1) as u64;
    let message = format!(
        "{} available, {} for each shard",
        size(available),
        size(each)
    );
    Some(match each < SHARD_BYTES {
        true => Finding::new(CHECK, Severity::Note, message)
            .fix(format!(
                "give each shard {}: raise memory.limit, or lower shards",
                size(SHARD_BYTES)
            ))
            .fixes(FIXES),
        false => Finding::new(CHECK, Severity::Ok, message),
    })
}
