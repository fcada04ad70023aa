//! Keeps root from creating files in a store that the server then can't open.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use vivace_config::Config;
use vivace_config::blocks::gateway::StateBackend;
use vivace_config::blocks::object_stores::StoreKind;

pub(super) fn check(config: &Config) -> Result<(), String> {
    let (own, trace) = (&config.gateway.store, &config.storage.trace);
    let folder = match (own.backend == StateBackend::File, &trace.backend) {
        (true, _) => &own.path,
        (false, StoreKind::Local) => &trace.local.path,
        _ => return Ok(()),
    };
    match (fs::metadata("/proc/self"), std::path::absolute(folder)) {
        (Ok(process), Ok(folder)) => check_owner(&folder, process.uid()),
        _ => Ok(()),
    }
}

/// Refuses root in a folder of another user, or below one if it has to be created, unless root has written there before.
pub fn check_owner(folder: &Path, user: u32) -> Result<(), String> {
    let nearest = folder
        .ancestors()
        .find_map(|path| Some((path, fs::metadata(path).ok()?.uid())));
    let is_used_by_root = || {
        let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
        entries.any(|entry| {
            entry.file_name() != "lost+found" && entry.metadata().is_ok_and(|file| file.uid() == 0)
        })
    };
    match nearest {
        Some((path, owner)) if user == 0 && owner != 0 && !is_used_by_root() => Err(format!(
            "{} belongs to user {owner}, who could not open what root creates there; run the command with `sudo -u '#{owner}'`",
            path.display()
        )),
        _ => Ok(()),
    }
}
