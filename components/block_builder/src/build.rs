//! One tenant's part of a section, made into a block in a local file.

use std::io;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use uuid::Uuid;
use vivace_block_writer::{Built, EncodeError, Options, Sink, WriteError, write_block};
use vivace_model::SpanBatch;
use vivace_shards::disk::{self, File, OpenOptions};
use vivace_shards::{Class, spawn};

use crate::error::Error;
use crate::limits::WRITE_BYTES;
use crate::sidecar::SidecarObject;

/// A finished block that is not uploaded yet: `data.parquet` in a file, the small objects in memory. The file goes
/// when [`LocalBlock::remove`] is called or the block is dropped; after a crash, at the next start.
pub(crate) struct LocalBlock {
    pub path: PathBuf,
    removal: Removal,
    pub file: File,
    pub built: Built,
    /// The objects of its sidecar by number, in upload order.
    pub sidecar: Vec<(u32, SidecarObject)>,
}

impl LocalBlock {
    pub async fn remove(self) {
        self.removal.run().await;
    }
}

/// Removes a file, also if its build or upload is canceled, as when a lease is lost. It has spans, and no redaction knows of it.
struct Removal(Option<PathBuf>);

impl Removal {
    async fn run(mut self) {
        if let Some(path) = &self.0 {
            // The next start sweeps the folder.
            let _ = disk::remove_file(path).await;
        }
        self.0 = None;
    }
}

impl Drop for Removal {
    fn drop(&mut self) {
        if let Some(path) = self.0.take() {
            let remove = async move { drop(disk::remove_file(&path).await) };
            spawn(Class::Background, remove).detach();
        }
    }
}

/// Writes the block's rows to `folder/<block>.parquet`.
pub(crate) async fn build(
    folder: &Path,
    tenant: &str,
    block: Uuid,
    batches: &[SpanBatch],
    options: Options,
) -> Result<LocalBlock, Error> {
    let path = folder.join(format!("{block}.parquet"));
    let removal = Removal(Some(path.clone()));
    let create = OpenOptions {
        read: true,
        write: true,
        create: true,
        truncate: true,
        ..OpenOptions::default()
    };
    let file = disk::open(&path, create)
        .await
        .map_err(|source| Error::Folder {
            what: "create",
            path: path.clone(),
            source,
        })?;
    let mut sink = Local {
        file: &file,
        end: 0,
        waiting: Vec::new(),
        waiting_bytes: 0,
    };
    let options = Options {
        tenant: tenant.to_owned(),
        block_id: block,
        ..options
    };
    let built = write_block(batches, &options, &mut sink, vivace_shards::breathe).await;
    let built = match built {
        Ok(built) => sink.flush().await.map(|()| built).map_err(WriteError::Sink),
        failed => failed,
    };
    match built {
        Ok(built) => Ok(LocalBlock {
            path,
            removal,
            file,
            built,
            sidecar: Vec::new(),
        }),
        Err(error) => {
            removal.run().await;
            Err(match error {
                WriteError::Sink(source) => Error::Folder {
                    what: "write",
                    path,
                    source,
                },
                WriteError::Encode(EncodeError::TraceTooLarge { trace, .. }) => {
                    Error::TraceTooLarge(trace)
                }
                other => Error::Build {
                    tenant: tenant.to_owned(),
                    block,
                    why: other.to_string(),
                },
            })
        }
    }
}

/// Appends to the local file, many pages in one write. It need not be synced: until the upload is over, the log has
/// everything.
struct Local<'f> {
    file: &'f File,
    end: u64,
    waiting: Vec<Bytes>,
    waiting_bytes: usize,
}

impl Local<'_> {
    async fn flush(&mut self) -> std::io::Result<()> {
        if self.waiting.is_empty() {
            return Ok(());
        }
        let buffers = std::mem::take(&mut self.waiting);
        self.file.write_at(self.end, buffers).await?;
        self.end += std::mem::take(&mut self.waiting_bytes) as u64;
        Ok(())
    }
}

#[async_trait(?Send)]
impl Sink for Local<'_> {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.waiting_bytes += bytes.len();
        self.waiting.push(bytes);
        if self.waiting_bytes >= WRITE_BYTES {
            self.flush().await?;
        }
        Ok(())
    }
}
