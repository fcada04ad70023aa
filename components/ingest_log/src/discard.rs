//! Emptying a partition of a copy whose original has changed.

use std::path::Path;

use vivace_boxed::boxed;
use vivace_shards::disk;

use crate::error::Error;
use crate::{dir, groups};

/// Deletes the records and committed offsets of a partition that is not open. The next start finds it empty, at offset 0.
///
/// The newest segment goes first, so that a crash leaves a partition that is only shorter.
#[boxed]
pub async fn discard(root: &Path, partition: u32) -> Result<(), Error> {
    let folder = dir::partition(root, partition);
    let entries = match disk::read_dir(&folder).await {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(dir::failed("list", &folder))?,
    };
    let mut names: Vec<String> = entries.into_iter().map(|entry| entry.name).collect();
    names.retain(|name| name == groups::FILE || dir::segment_base(name).is_some());
    // Committed offsets before all: a start takes them for proof that records were there.
    names.sort_by_key(|name| std::cmp::Reverse(dir::segment_base(name).unwrap_or(u64::MAX)));
    for name in names {
        let path = folder.join(name);
        let removed = disk::remove_file(&path).await;
        removed.map_err(dir::failed("remove", &path))?;
        let synced = disk::sync_dir(&folder).await;
        synced.map_err(dir::failed("sync", &folder))?;
    }
    Ok(())
}
