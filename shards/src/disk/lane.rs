//! The disk lane: where shards hand in reads and writes, and the threads behind it.

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::bell::{Bell, LastRing};
use super::buffer::AlignedBuffer;
use super::fd::Fd;
use super::meta::{self, Meta};
use super::read::Layers;
use super::sync::SyncThreads;
use super::transfer::{Read, Write};
use super::{OpenOptions, pwrite, uring, write_through};
use crate::context::{self, Shard};
use crate::limits::{DISK_QUEUE, MAX_SHARDS, SHARDS_PER_DISK_LANE};
use crate::metrics::gauge_vec;
use crate::runtime::DiskChoice;

const IO_URING: &str = "io_uring";

/// One lane, shared by up to [`SHARDS_PER_DISK_LANE`] shards.
pub(super) struct Lane {
    name: &'static str,
    reads: flume::Sender<Read>,
    writes: flume::Sender<Write>,
    /// Dropped after the senders.
    bell: Option<LastRing>,
    /// None: the lane syncs by itself.
    syncs: Option<SyncThreads>,
    meta: Meta,
}

impl Lane {
    /// `start` starts the threads behind the queues, and gives the bell that wakes them if they need one.
    fn start(
        name: &'static str,
        syncs: Option<SyncThreads>,
        start: impl FnOnce(
            flume::Receiver<Read>,
            flume::Receiver<Write>,
        ) -> io::Result<Option<LastRing>>,
    ) -> io::Result<Arc<Self>> {
        let (reads, read_queue) = flume::bounded(DISK_QUEUE);
        let (writes, write_queue) = flume::bounded(DISK_QUEUE);
        Ok(Arc::new(Self {
            name,
            reads,
            writes,
            bell: start(read_queue, write_queue)?,
            syncs,
            meta: Meta::start()?,
        }))
    }

    fn start_uring() -> io::Result<Arc<Self>> {
        Self::start(IO_URING, Some(SyncThreads::start()?), |reads, writes| {
            let bell = Bell::new()?;
            uring::start(reads, writes, Arc::clone(&bell))?;
            Ok(Some(LastRing(bell)))
        })
    }

    fn start_pwrite() -> io::Result<Arc<Self>> {
        Self::start("pwrite", Some(SyncThreads::start()?), |reads, writes| {
            pwrite::start(&reads, &writes).map(|()| None)
        })
    }

    #[cfg(feature = "glommio")]
    fn start_glommio() -> io::Result<Arc<Self>> {
        Self::start("glommio", None, |reads, writes| {
            super::glommio::start(reads, writes).map(|()| None)
        })
    }

    #[cfg(not(feature = "glommio"))]
    fn start_glommio() -> io::Result<Arc<Self>> {
        let why = "this binary was built without glommio: build it with `--features glommio`, or choose another runtime.disk";
        Err(io::Error::new(io::ErrorKind::Unsupported, why))
    }

    pub(super) fn name(&self) -> &'static str {
        self.name
    }

    pub(super) fn meta(&self) -> &Meta {
        &self.meta
    }

    pub(super) async fn open(
        self: &Arc<Self>,
        path: &Path,
        options: OpenOptions,
    ) -> io::Result<RealFile> {
        let (path, meta) = (path.to_owned(), self.meta.clone());
        let may_use_rings = options.write && self.name == IO_URING;
        let open = move || {
            let file = meta::open(&path, &options)?;
            let uses_rings = may_use_rings && write_through::is_supported(&file);
            // In here, so that the file is closed as it should be if nobody waits for it any more.
            Ok((Fd::new(file, meta), uses_rings))
        };
        let (fd, uses_rings) = self.meta.run(open).await?;
        Ok(RealFile {
            lane: Arc::clone(self),
            fd: Arc::new(fd),
            uses_rings,
        })
    }

    fn ring(&self) {
        if let Some(LastRing(bell)) = &self.bell {
            bell.ring();
        }
    }
}

/// An open file and the lane its bytes take.
#[derive(Clone)]
pub(super) struct RealFile {
    lane: Arc<Lane>,
    fd: Arc<Fd>,
    /// Whether [`Self::write_through`] may use the shard's rings.
    uses_rings: bool,
}

impl RealFile {
    pub(super) async fn write(
        &self,
        offset: u64,
        buffers: Vec<Bytes>,
        sync: bool,
    ) -> io::Result<()> {
        let (write, promise) = Write::new(Arc::clone(&self.fd), offset, buffers, sync);
        if write.is_written() && !sync {
            return Ok(());
        }
        self.submit(write).await?;
        promise.await.unwrap_or_else(|_| Err(super::stopped()))
    }

    pub(super) async fn write_through(&self, offset: u64, buffers: Vec<Bytes>) -> io::Result<()> {
        if !self.uses_rings {
            return self.write(offset, buffers, true).await;
        }
        let (write, promise) = Write::new(Arc::clone(&self.fd), offset, buffers, true);
        if let Some(unfinished) = write_through::execute(write).await {
            self.submit(unfinished).await?;
        }
        promise.await.unwrap_or_else(|_| Err(super::stopped()))
    }

    async fn submit(&self, write: Write) -> io::Result<()> {
        if let Some(syncs) = self.lane.syncs.as_ref().filter(|_| write.sync) {
            syncs.submit(write).await?;
        } else if self.lane.writes.send_async(write).await.is_ok() {
            self.lane.ring();
        } else {
            return Err(super::stopped());
        }
        Ok(())
    }

    pub(super) async fn on_meta<T: Send + 'static>(
        &self,
        call: impl FnOnce(&std::fs::File) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let fd = Arc::clone(&self.fd);
        self.lane.meta.run(move || call(fd.file())).await
    }
}

impl Layers for RealFile {
    #[allow(unsafe_code, reason = "reads into memory that is not initialised")]
    fn cached(&self, offset: u64, buffer: &mut AlignedBuffer) {
        let slice = libc::iovec {
            iov_base: buffer.free().cast(),
            iov_len: buffer.missing(),
        };
        // The range was checked: it fits.
        let at = offset as libc::off_t;
        // SAFETY: `slice` is `missing` writable bytes of the buffer, alive beyond the call; `fd` keeps the descriptor open.
        let got =
            unsafe { libc::preadv2(self.fd.raw(), &raw const slice, 1, at, libc::RWF_NOWAIT) };
        // Negative: not cached, or not possible on this file system; an error of the file is for the lane to find.
        if let Ok(got) = usize::try_from(got) {
            // SAFETY: the kernel says that it has written `got` bytes from `free` on.
            unsafe { buffer.advance(got) };
        }
    }

    async fn rest(&self, offset: u64, buffer: AlignedBuffer) -> io::Result<Bytes> {
        let (read, promise) = Read::new(Arc::clone(&self.fd), offset, buffer);
        if self.lane.reads.send_async(read).await.is_err() {
            return Err(super::stopped());
        }
        self.lane.ring();
        promise.await.unwrap_or_else(|_| Err(super::stopped()))
    }
}

/// Why a lane could not be started, kept for everybody who asks later.
#[derive(Clone)]
pub(super) struct Refused {
    kind: io::ErrorKind,
    text: String,
}

impl From<Refused> for io::Error {
    fn from(refused: Refused) -> Self {
        io::Error::new(refused.kind, refused.text)
    }
}

type Started = Result<Arc<Lane>, Refused>;

/// One lane of each kind, started at its first use.
pub(super) struct Lanes {
    uring: OnceLock<Started>,
    pwrite: OnceLock<Started>,
    glommio: OnceLock<Started>,
}

/// The lanes of this process, by group of shards.
static SHARED: [Lanes; GROUPS] = [const { Lanes::new() }; GROUPS];
const GROUPS: usize = MAX_SHARDS.div_ceil(SHARDS_PER_DISK_LANE);

impl Lanes {
    pub(super) const fn new() -> Self {
        Self {
            uring: OnceLock::new(),
            pwrite: OnceLock::new(),
            glommio: OnceLock::new(),
        }
    }

    pub(super) fn get(&self, choice: DiskChoice) -> Started {
        match choice {
            DiskChoice::Uring => self
                .uring
                .get_or_init(|| started(Lane::start_uring()))
                .clone(),
            DiskChoice::Pwrite => self
                .pwrite
                .get_or_init(|| started(Lane::start_pwrite()))
                .clone(),
            DiskChoice::Glommio => self
                .glommio
                .get_or_init(|| started(Lane::start_glommio()))
                .clone(),
            DiskChoice::Auto => self
                .get(DiskChoice::Uring)
                .or_else(|_| self.get(DiskChoice::Pwrite)),
        }
    }
}

fn started(outcome: io::Result<Arc<Lane>>) -> Started {
    match outcome {
        Ok(lane) => {
            tracing::info!(driver = lane.name(), "disk I/O driver started");
            gauge_vec(
                "vivace_disk_lane_info",
                "Disk I/O backends (lanes) in use.",
                &["lane"],
            )
            .with_label_values(&[lane.name()])
            .set(1);
            Ok(lane)
        }
        Err(error) => {
            tracing::warn!(
                %error,
                "failed to start a disk I/O driver; with runtime.disk: auto, pwrite replaces io_uring"
            );
            Err(Refused {
                kind: error.kind(),
                text: error.to_string(),
            })
        }
    }
}

/// How a shard keeps its lane among its local state.
struct OfShard(Started);

/// Gives a new shard its lane, started if it is not. Done once, before the shard's first disk operation.
///
/// # Errors
/// What the system said, if the lane chosen cannot be used.
pub(crate) fn install(shard: &Shard, choice: DiskChoice) -> io::Result<()> {
    // Neighbours get different lanes, since the owners of partitions are neighbours.
    let lane = SHARED[shard.id % shard.count.div_ceil(SHARDS_PER_DISK_LANE)].get(choice)?;
    shard.local(|| OfShard(Ok(lane)));
    Ok(())
}

/// The lane of the current shard; outside of shards the one that suits the system.
pub(super) fn current() -> io::Result<Arc<Lane>> {
    let suitable = || SHARED[0].get(DiskChoice::Auto);
    let lane = match context::try_current() {
        Some(shard) => shard.local(|| OfShard(suitable())).0.clone(),
        None => suitable(),
    };
    Ok(lane?)
}
