//! An open file, real or simulated.

use std::io;

use bytes::Bytes;
use vivace_boxed::boxed;

use super::lane::RealFile;
use super::meta;
use super::read::read;
#[cfg(feature = "sim")]
use super::sim::SimFile;
use crate::limits::DISK_READ_BYTES;

/// An open file. Clones are the same open file; it is closed when the last one is gone. May be used on any shard.
#[derive(Clone)]
pub struct File(Inner);

#[derive(Clone)]
enum Inner {
    Real(RealFile),
    #[cfg(feature = "sim")]
    Simulated(SimFile),
}

impl File {
    pub(super) fn real(file: RealFile) -> Self {
        Self(Inner::Real(file))
    }

    #[cfg(feature = "sim")]
    pub(super) fn simulated(file: SimFile) -> Self {
        Self(Inner::Simulated(file))
    }

    /// Reads `len` bytes from `offset` on; fewer only where the file ends. The result is 8-byte aligned.
    #[boxed]
    pub async fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        check_range(offset, len as u64)?;
        if len > DISK_READ_BYTES {
            return Err(invalid("read size exceeds DISK_READ_BYTES"));
        }
        if len == 0 {
            return Ok(Bytes::new());
        }
        match &self.0 {
            Inner::Real(file) => read(file, offset, len).await,
            #[cfg(feature = "sim")]
            Inner::Simulated(file) => read(file, offset, len).await,
        }
    }

    /// Writes all buffers one after the other from `offset` on. On an error some of it may be written.
    #[boxed]
    pub async fn write_at(&self, offset: u64, buffers: Vec<Bytes>) -> io::Result<()> {
        self.write(offset, buffers, false).await
    }

    /// Writes as [`Self::write_at`] does, then syncs: on `Ok` these bytes survive a power loss.
    #[boxed]
    pub async fn write_and_sync_at(&self, offset: u64, buffers: Vec<Bytes>) -> io::Result<()> {
        self.write(offset, buffers, true).await
    }

    /// Like [`Self::write_and_sync_at`] with less CPU, but earlier writes to the file may stay unsynced.
    #[boxed]
    pub async fn write_through_at(&self, offset: u64, buffers: Vec<Bytes>) -> io::Result<()> {
        check_write(offset, &buffers)?;
        match &self.0 {
            Inner::Real(file) => file.write_through(offset, buffers).await,
            #[cfg(feature = "sim")]
            Inner::Simulated(file) => file.write(offset, buffers, true).await,
        }
    }

    /// Makes everything written before survive a power loss, with the file's length.
    #[boxed]
    pub async fn sync_data(&self) -> io::Result<()> {
        self.write(0, Vec::new(), true).await
    }

    /// Reserves disk space for `len` bytes from `offset` on, so that writing there cannot fail for lack of it. The file grows to
    /// hold them and reads as zeros there.
    #[boxed]
    pub async fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        check_range(offset, len)?;
        match &self.0 {
            Inner::Real(file) => {
                file.on_meta(move |file| meta::allocate(file, offset, len))
                    .await
            }
            #[cfg(feature = "sim")]
            Inner::Simulated(file) => file.allocate(offset, len).await,
        }
    }

    /// Cuts the file, or extends it with zeros.
    #[boxed]
    pub async fn set_len(&self, len: u64) -> io::Result<()> {
        check_range(0, len)?;
        match &self.0 {
            Inner::Real(file) => file.on_meta(move |file| file.set_len(len)).await,
            #[cfg(feature = "sim")]
            Inner::Simulated(file) => file.set_len(len).await,
        }
    }

    /// The file's length in bytes.
    #[boxed]
    pub async fn len(&self) -> io::Result<u64> {
        match &self.0 {
            Inner::Real(file) => file.on_meta(|file| Ok(file.metadata()?.len())).await,
            #[cfg(feature = "sim")]
            Inner::Simulated(file) => file.len().await,
        }
    }

    async fn write(&self, offset: u64, buffers: Vec<Bytes>, sync: bool) -> io::Result<()> {
        check_write(offset, &buffers)?;
        match &self.0 {
            Inner::Real(file) => file.write(offset, buffers, sync).await,
            #[cfg(feature = "sim")]
            Inner::Simulated(file) => file.write(offset, buffers, sync).await,
        }
    }
}

fn check_write(offset: u64, buffers: &[Bytes]) -> io::Result<()> {
    let lengths = buffers.iter().map(|buffer| buffer.len() as u64);
    check_range(offset, lengths.fold(0, u64::saturating_add))
}

/// The kernel counts file offsets in signed 64 bits.
fn check_range(offset: u64, len: u64) -> io::Result<()> {
    match offset.checked_add(len) {
        Some(end) if i64::try_from(end).is_ok() => Ok(()),
        _ => Err(invalid("byte range exceeds the maximum file size")),
    }
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, what)
}
