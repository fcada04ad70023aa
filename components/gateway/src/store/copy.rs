//! The local copy of the last good revision, for a start while the store is unavailable.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use vivace_access::{Digest, Document, Succession};
use vivace_shards::{BoxError, side};

use super::Snapshot;

/// The file's modification time is when its content was last known to be current.
pub struct LocalCopy(PathBuf);

impl LocalCopy {
    /// Named after the store: the tokens of another bucket must not come back.
    pub fn new(folder: &str, store: &str) -> Self {
        let name = format!("vivace_gateway.{:.16}.json", Digest::of(store).to_string());
        Self(Path::new(folder).join(name))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// With its time, in nanoseconds since 1970.
    pub async fn load(&self) -> Result<Option<(Arc<Snapshot>, u64)>, BoxError> {
        let path = self.0.clone();
        side::blocking(move || {
            let bytes = match fs::read(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                read => read?,
            };
            let time = fs::metadata(&path)?
                .modified()?
                .duration_since(UNIX_EPOCH)?;
            Ok(Some((
                Snapshot::parse(bytes.into())?,
                time.as_nanos().try_into()?,
            )))
        })
        .await?
    }

    /// With `is_saved` only the time is written.
    pub async fn save(
        &self,
        snapshot: Arc<Snapshot>,
        confirmed_at: u64,
        is_saved: bool,
    ) -> Result<(), BoxError> {
        let (path, time) = (
            self.0.clone(),
            UNIX_EPOCH + Duration::from_nanos(confirmed_at),
        );
        side::blocking(move || {
            if is_saved
                && File::open(&path)
                    .and_then(|file| file.set_modified(time))
                    .is_ok()
            {
                return Ok(());
            }
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            let unfinished = path.with_extension("tmp");
            let mut file = File::options()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&unfinished)?;
            file.write_all(&snapshot.bytes)?;
            file.set_modified(time)?;
            file.sync_all()?;
            keep_if_superseded(&path, &snapshot.document)?;
            Ok(fs::rename(unfinished, path)?)
        })
        .await?
    }
}

/// A copy that `next` does not continue may be the last one of its tokens.
fn keep_if_superseded(path: &Path, next: &Document) -> io::Result<()> {
    let old = fs::read(path)
        .ok()
        .and_then(|bytes| Document::parse(&bytes).ok());
    if let Some(old) = old
        && next.lineage().after(&old.lineage()) != Succession::Continues
    {
        let kept = path.with_extension(format!(
            "revision-{}.{}.json",
            old.revision, old.written_at.0
        ));
        fs::copy(path, &kept)?;
        File::open(&kept)?.sync_all()?;
        tracing::warn!(path = %kept.display(), "tokens and access policies were replaced; kept a copy of the earlier ones");
    }
    Ok(())
}
