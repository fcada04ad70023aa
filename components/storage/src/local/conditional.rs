//! Conditional writes of files, safe between processes.
//!
//! A new file gets its name by a link, which fails if the name is taken. An old one is replaced while it is locked, by whoever finds it in its
//! place then. A process that dies leaves no lock.

// All of it runs on side threads, never on a shard.
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use bytes::Bytes;

use super::files::{Unfinished, is_absent};
use super::{Local, Place};
use crate::conditional::{CONDITIONAL_WRITE, ObjectVersion};
use crate::error::Error;
use crate::limits::GET_BYTES;

impl Local {
    pub(crate) async fn get_versioned(&self, key: &str) -> Result<(Bytes, ObjectVersion), Error> {
        let read = self.blocking("read", key, read).await?;
        read.map_err(|bytes| Error::TooLarge {
            store: self.store.clone(),
            key: key.to_owned(),
            bytes,
            limit: GET_BYTES,
        })
    }

    pub(crate) async fn has_version(
        &self,
        key: &str,
        known: &ObjectVersion,
    ) -> Result<bool, Error> {
        let known = known.clone();
        let has = move |path: &Path| match std::fs::metadata(path) {
            Ok(meta) => Ok(version(&meta) == known),
            Err(error) if is_absent(&error) => Ok(false),
            Err(error) => Err(error),
        };
        self.blocking("read", key, has).await
    }

    pub(crate) async fn put_if(
        &self,
        key: &str,
        bytes: Bytes,
        version: Option<&ObjectVersion>,
    ) -> Result<Option<ObjectVersion>, Error> {
        let (place, version) = (self.place.clone(), version.cloned());
        let write = move |path: &Path| match version {
            None => create(&place, path, &bytes),
            Some(version) => replace(&place, path, &bytes, &version),
        };
        self.blocking(CONDITIONAL_WRITE, key, write).await
    }
}

/// Files are replaced, never changed: each write is another file with another time.
fn version(meta: &Metadata) -> ObjectVersion {
    let time = i128::from(meta.mtime()) * 1_000_000_000 + i128::from(meta.mtime_nsec());
    format!("{:x}-{time}-{}", meta.ino(), meta.len()).into()
}

/// A whole file and its version; its length instead if it is too long.
fn read(path: &Path) -> io::Result<Result<(Bytes, ObjectVersion), u64>> {
    let mut file = File::open(path)?;
    let meta = file.metadata()?;
    if meta.is_dir() {
        return Err(io::ErrorKind::NotFound.into());
    }
    if meta.len() > GET_BYTES {
        return Ok(Err(meta.len()));
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(Ok((bytes.into(), version(&meta))))
}

fn create(place: &Place, path: &Path, bytes: &[u8]) -> io::Result<Option<ObjectVersion>> {
    let mut file = Unfinished::create(place, path)?;
    file.write(bytes)?;
    let version = version(&file.metadata()?);
    Ok(file.publish_new(path)?.then_some(version))
}

fn replace(
    place: &Place,
    path: &Path,
    bytes: &[u8],
    expected: &ObjectVersion,
) -> io::Result<Option<ObjectVersion>> {
    let old = match File::open(path) {
        Ok(old) => old,
        Err(error) if is_absent(&error) => return Ok(None),
        Err(error) => return Err(error),
    };
    old.lock()?;
    // Whoever had the lock before may have put another file in its place.
    let meta = match std::fs::metadata(path) {
        Ok(meta) => meta,
        Err(error) if is_absent(&error) => return Ok(None),
        Err(error) => return Err(error),
    };
    if version(&meta) != *expected || meta.ino() != old.metadata()?.ino() {
        return Ok(None);
    }
    let mut file = Unfinished::create(place, path)?;
    file.write(bytes)?;
    // Clocks may stand still, or go back.
    let next = meta.modified()? + Duration::from_nanos(1);
    file.set_modified(next.max(SystemTime::now()))?;
    let version = version(&file.metadata()?);
    file.publish(path)?;
    Ok(Some(version))
}
