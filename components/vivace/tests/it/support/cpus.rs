//! Which CPUs shards run on, and control groups that leave a server less time than the machine has.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::common::{Result, Server};

/// CPUs of this process, as the system lists them.
pub fn own() -> Result<String> {
    let status = fs::read_to_string("/proc/self/status")?;
    Ok(field(&status, "Cpus_allowed_list:"))
}

/// The CPUs that each shard may run on.
pub fn of_shards(server: &Server) -> Result<Vec<String>> {
    let mut shards = BTreeMap::new();
    // A thread has the name of its creator until it first runs, so the shard is the oldest thread of its name.
    for (name, cpus) in threads(server, "shard-")? {
        shards.entry(name).or_insert(cpus);
    }
    Ok(shards.into_values().collect())
}

/// The same for all threads whose names have a prefix.
pub fn of_threads(server: &Server, prefix: &str) -> Result<Vec<String>> {
    Ok(threads(server, prefix)?
        .into_iter()
        .map(|(_, cpus)| cpus)
        .collect())
}

/// Names and CPUs, oldest thread first: procfs lists threads in the order of their creation.
fn threads(server: &Server, prefix: &str) -> Result<Vec<(String, String)>> {
    let mut threads = Vec::new();
    for thread in fs::read_dir(format!("/proc/{}/task", server.pid()))? {
        // Other threads come and go.
        let Ok(status) = fs::read_to_string(thread?.path().join("status")) else {
            continue;
        };
        let name = field(&status, "Name:");
        if name.starts_with(prefix) {
            threads.push((name, field(&status, "Cpus_allowed_list:")));
        }
    }
    Ok(threads)
}

fn field(status: &str, key: &str) -> String {
    let line = status.lines().find_map(|line| line.strip_prefix(key));
    line.unwrap_or_default().trim().to_owned()
}

/// A group with a quota, and a group without one in it.
pub struct Group(PathBuf);

impl Group {
    /// With as much time as so many thousandths of a CPU have. Fails where the system lets nobody make groups.
    pub fn with_quota(thousandths: u64) -> io::Result<Self> {
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let name = format!("vivace-test-{}-{thousandths}", std::process::id());
        let of = |controller: &str| {
            let line = groups.lines().find_map(|line| line.split_once(controller));
            line.map_or("", |(_, path)| path.trim_start_matches('/'))
        };
        let (first, unified) = (Path::new("/sys/fs/cgroup/cpu"), Path::new("/sys/fs/cgroup"));
        if first.join("cpu.cfs_quota_us").exists() {
            let group = Self(first.join(of(":cpu:")).join(name));
            fs::create_dir_all(group.inner())?;
            fs::write(group.0.join("cpu.cfs_period_us"), "100000")?;
            let quota = (thousandths * 100).to_string();
            fs::write(group.0.join("cpu.cfs_quota_us"), quota)?;
            return Ok(group);
        }
        // With cgroup v2, a group that has processes cannot limit its children, so this one is a sibling.
        let parent = Path::new(of("0::")).parent().unwrap_or(Path::new(""));
        let group = Self(unified.join(parent).join(name));
        fs::create_dir_all(group.inner())?;
        let quota = format!("{} 100000", thousandths * 100);
        fs::write(group.0.join("cpu.max"), quota)?;
        Ok(group)
    }

    fn inner(&self) -> PathBuf {
        self.0.join("inner")
    }

    /// The command that moves itself into the inner group and becomes what follows.
    pub fn wrapper(&self) -> Vec<String> {
        let enter = format!(
            "echo $$ > '{}/cgroup.procs' && exec \"$@\"",
            self.inner().display()
        );
        ["sh", "-c", enter.as_str(), "sh"]
            .map(str::to_owned)
            .to_vec()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // Groups that still have a process stay, and say so in their name.
        let _still_used = fs::remove_dir(self.inner());
        let _still_used = fs::remove_dir(&self.0);
    }
}
