//! A bucket that is a folder. Only the command line reads it: no shard waits for these calls.

use std::fs::{self, File};
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use vivace_block::keys::{self, BlockObject};

use crate::blocks::source::{ListedBlock, ObjectSource, ObjectSourceError};
use crate::limits::MAX_OBJECT_BYTES;

/// A local folder as `storage.trace.local.path` has it: `<tenant>/<block>/<object>`.
#[derive(Clone, Debug)]
pub struct LocalFolder {
    root: PathBuf,
}

impl LocalFolder {
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    fn path(&self, key: &str) -> PathBuf {
        self.root.join(key)
    }

    fn folders(&self, path: &Path) -> Result<Vec<String>, ObjectSourceError> {
        let failed = |error| ObjectSourceError::new(path.display().to_string(), error);
        let mut names = Vec::new();
        for entry in fs::read_dir(path).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            if let Ok(name) = entry.file_name().into_string()
                && entry.path().is_dir()
            {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// The root of a bucket with blocks that was probably meant: one or two levels above this directory, or one below.
    pub(crate) fn nearby_root(&self) -> Option<PathBuf> {
        let whole = self.root.canonicalize().ok()?;
        let above = whole.ancestors().skip(1).zip(whole.ancestors()).take(2);
        let mut above =
            above.filter_map(|(root, tenant)| Some((root, tenant.file_name()?.to_str()?)));
        if let Some((root, _)) = above.find(|(root, tenant)| Self::new(*root).has_blocks(tenant)) {
            return Some(root.to_owned());
        }
        let below = self.folders(&self.root).ok()?.into_iter();
        below.map(|name| self.path(&name)).find(|root| {
            let bucket = Self::new(root);
            let tenants = bucket.tenants().unwrap_or_default();
            tenants.iter().any(|tenant| bucket.has_blocks(tenant))
        })
    }

    fn has_blocks(&self, tenant: &str) -> bool {
        self.blocks(tenant).is_ok_and(|blocks| !blocks.is_empty())
    }
}

fn there<T>(path: &Path, found: std::io::Result<T>) -> Result<Option<T>, ObjectSourceError> {
    match found {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ObjectSourceError::new(path.display().to_string(), error)),
    }
}

impl ObjectSource for LocalFolder {
    fn tenants(&self) -> Result<Vec<String>, ObjectSourceError> {
        let mut names = self.folders(&self.root)?;
        names.retain(|name| keys::is_tenant_folder(name));
        Ok(names)
    }

    fn blocks(&self, tenant: &str) -> Result<Vec<ListedBlock>, ObjectSourceError> {
        let mut blocks = Vec::new();
        for folder in self.folders(&self.path(tenant))? {
            let Some(id) = keys::parse_block_id(&folder) else {
                continue;
            };
            let has = |object| self.path(&keys::block_object(tenant, id, object)).is_file();
            let live = has(BlockObject::Meta) || has(BlockObject::FreshMeta);
            if live || has(BlockObject::CompactedMeta) {
                blocks.push(ListedBlock {
                    id,
                    compacted: !live,
                });
            }
        }
        Ok(blocks)
    }

    fn size(&self, key: &str) -> Result<Option<u64>, ObjectSourceError> {
        let path = self.path(key);
        let found = there(&path, fs::metadata(&path))?;
        Ok(found.map(|metadata| metadata.len()))
    }

    fn read(&self, key: &str) -> Result<Option<Bytes>, ObjectSourceError> {
        let path = self.path(key);
        let Some(file) = there(&path, File::open(&path))? else {
            return Ok(None);
        };
        let mut bytes = Vec::new();
        file.take(MAX_OBJECT_BYTES + 1)
            .read_to_end(&mut bytes)
            .map_err(|error| ObjectSourceError::new(path.display().to_string(), error))?;
        if bytes.len() as u64 > MAX_OBJECT_BYTES {
            let reason = format!("object exceeds the limit of {MAX_OBJECT_BYTES} bytes");
            return Err(ObjectSourceError::new(path.display().to_string(), reason));
        }
        Ok(Some(bytes.into()))
    }

    fn read_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectSourceError> {
        let path = self.path(key);
        let read = || -> std::io::Result<Vec<u8>> {
            let mut file = File::open(&path)?;
            file.seek(SeekFrom::Start(range.start))?;
            let mut bytes = Vec::new();
            file.take(range.end.saturating_sub(range.start))
                .read_to_end(&mut bytes)?;
            Ok(bytes)
        };
        let bytes =
            read().map_err(|error| ObjectSourceError::new(path.display().to_string(), error))?;
        Ok(bytes.into())
    }
}
