//! From one segment to the next. The next one's space is reserved beforehand, in the background;
//! when the disk has none, appends are refused and the preparer keeps trying.

use std::rc::Rc;
use std::sync::atomic::Ordering::SeqCst;

use vivace_limits::Backoff;
use vivace_shards::disk::{self, File};
use vivace_shards::time::sleep;

use super::recycle::{Residue, spare_tail};
use super::segments::Segment;
use super::{Active, Partition};
use crate::error::Error;
use crate::index::SparseIndex;
use crate::limits::{
    FIRST_SEGMENT_BYTES, LEAST_SEGMENTS, PREPARE_BACKOFF_MAX, PREPARE_BACKOFF_MIN,
};
use crate::{Config, Shortage, dir};

/// The segment after the current one.
pub(super) enum Spare {
    /// Being prepared, or about to be.
    Missing,
    Ready {
        file: File,
        capacity: u64,
        residue: Option<Residue>,
    },
    /// The writer is making it the newest segment: nobody else may touch its file.
    Taken,
    /// The last attempt failed; another follows by itself.
    Failed(Error),
}

/// The size of a partition's first segments.
pub(super) fn first_capacity(config: &Config, partitions: u32) -> u64 {
    let (of_all, least) = FIRST_SEGMENT_BYTES;
    (of_all / u64::from(partitions.max(1)))
        .max(least)
        .min(config.segment_bytes)
}

impl Partition {
    /// Makes a segment with at least `need` bytes of room the one that is written.
    pub(super) async fn roll(&self, need: u64) -> Result<(), Error> {
        let (file, capacity, residue) = self.take_spare(need).await?;
        // From here on the old segment must not grow, whatever happens: the new name may be on
        // the disk.
        self.seal();
        let base = self.end_offset();
        let path = dir::segment(self.dir(), base);
        let spare = self.dir().join(dir::SPARE);
        let named = async {
            disk::rename(&spare, &path).await?;
            disk::sync_dir(self.dir()).await
        };
        let named = named.await;
        self.set_spare(Spare::Missing);
        self.prepare.set();
        if let Err(error) = named {
            // Best effort: a segment of this name without records does no harm.
            let _ = disk::remove_file(&path).await;
            return Err(
                dir::failed_writing("rename segment", self.dir(), &path, need, error).await,
            );
        }
        let same_base = |s: &Segment| s.base == base;
        if self.state.borrow().segments.back().is_some_and(same_base) {
            // It never held a durable record, and the rename has replaced it.
            self.pop_segment(false);
        }
        self.push_segment(Segment {
            base,
            readable_bytes: 0,
            disk_bytes: capacity,
            index: SparseIndex::default(),
            first_written_unix_nano: None,
            residue,
            last_written_unix_nano: 0,
            is_sound: true,
        });
        self.state.borrow_mut().active = Some(Active { file, capacity });
        Ok(())
    }

    /// Ends the newest segment at its last durable byte.
    pub(super) fn seal(&self) {
        let state = &mut *self.state.borrow_mut();
        if let (Some(active), Some(segment)) = (state.active.take(), state.segments.back_mut()) {
            segment.index.thin();
            // One without a durable record is replaced by the next one: let it be.
            if segment.readable_bytes > 0 {
                state.trims.push((active.file, segment.base));
                self.prepare.set();
            }
        }
    }

    async fn take_spare(&self, need: u64) -> Result<(File, u64, Option<Residue>), Error> {
        let (file, capacity, residue) = loop {
            match &self.state.borrow().spare {
                Spare::Ready {
                    file,
                    capacity,
                    residue,
                } => break (file.clone(), *capacity, *residue),
                Spare::Failed(error) => return Err(error.clone()),
                Spare::Missing | Spare::Taken => {}
            }
            self.spare_changed.wait().await;
        };
        self.set_spare(Spare::Taken);
        // A record larger than a segment gets one of its own size.
        if need > capacity
            && let Err(error) = reserve(&file, capacity, need).await
        {
            self.set_spare(Spare::Ready {
                file,
                capacity,
                residue,
            });
            let path = self.dir().join(dir::SPARE);
            return Err(dir::failed_writing("prepare", self.dir(), &path, need, error).await);
        }
        Ok((file, capacity.max(need), residue))
    }

    /// The last attempt to prepare the next segment failed.
    pub(super) fn lacks_room(&self) -> bool {
        matches!(self.state.borrow().spare, Spare::Failed(_))
    }

    /// The same for lack of space, not for another error.
    pub(crate) fn is_full(&self) -> bool {
        matches!(
            self.state.borrow().spare,
            Spare::Failed(Error::DiskFull { .. } | Error::Full { .. })
        )
    }

    fn set_spare(&self, spare: Spare) {
        let failed = |spare: &Spare| i64::from(matches!(spare, Spare::Failed(_)));
        let mut state = self.state.borrow_mut();
        let change = failed(&spare) - failed(&state.spare);
        self.metrics.disk_full.add(change);
        state.spare = spare;
        self.spare_changed.set();
    }

    /// Keeps a spare ready, and gives back what sealed segments reserved. Runs for ever.
    pub(crate) async fn prepare_on(self: Rc<Self>) {
        let mut backoff = Backoff::new(PREPARE_BACKOFF_MIN, PREPARE_BACKOFF_MAX);
        loop {
            self.trim().await;
            self.expire_old().await;
            let is_done = match self.state.borrow().spare {
                Spare::Ready { residue, .. } => !residue.is_some_and(|one| self.is_due(one)),
                Spare::Taken => true,
                Spare::Missing | Spare::Failed(_) => false,
            };
            if is_done {
                self.prepare.wait().await;
                continue;
            }
            match self.try_prepare().await {
                Ok(spare) => {
                    if backoff.failures() > 0 {
                        tracing::info!(
                            partition = self.id,
                            "ingest log: preallocated the next segment after earlier failures"
                        );
                    }
                    backoff.reset();
                    self.set_spare(spare);
                    // The writer may wait for it to end the newest segment.
                    if self.can_end() {
                        self.work.set();
                    }
                }
                Err(error) => {
                    if backoff.failures() == 0 {
                        tracing::warn!(partition = self.id, %error, "ingest log: failed to preallocate the next segment; retrying with backoff");
                    }
                    self.set_spare(Spare::Failed(error));
                    sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    async fn try_prepare(&self) -> Result<Spare, Error> {
        let path = self.dir().join(dir::SPARE);
        let due = match &self.state.borrow().spare {
            Spare::Ready {
                file,
                capacity,
                residue,
            } => residue.map(|residue| (file.clone(), *capacity, residue)),
            _ => None,
        };
        let blank = |file, capacity| Spare::Ready {
            file,
            capacity,
            residue: None,
        };
        if let Some((file, capacity, residue)) = due {
            self.set_spare(Spare::Missing);
            if let Err(error) = self.clear(&file, capacity, residue).await {
                let _ = disk::remove_file(&path).await;
                return Err(dir::failed_writing("clear", self.dir(), &path, capacity, error).await);
            }
            return Ok(blank(file, capacity));
        }
        if let Some(spare) = self.reuse_old().await? {
            return Ok(spare);
        }
        let capacity = self.capacity.get();
        self.within_max_bytes(capacity)?;
        let needed_bytes = capacity.saturating_add(self.config.min_free_bytes);
        let free_bytes = disk::free_space(self.dir())
            .await
            .map_err(dir::failed("check the free space of", self.dir()))?;
        if free_bytes < needed_bytes {
            return Err(Error::DiskFull {
                path: self.dir().to_path_buf(),
                free_bytes,
                needed_bytes,
                shortage: Shortage::Reserve,
            });
        }
        let mut is_created = false;
        let reserved = async {
            // Never the file of an attempt that failed: its sync may have failed.
            let file = dir::create_fresh(&path).await?;
            is_created = true;
            reserve(&file, 0, capacity).await?;
            file.sync_data().await?;
            std::io::Result::Ok(file)
        };
        let error = match reserved.await {
            Ok(file) => return Ok(blank(file, capacity)),
            Err(error) => error,
        };
        // What it got of the space helps others more.
        let _ = disk::remove_file(&path).await;
        let mut error =
            dir::failed_writing("prepare", self.dir(), &path, needed_bytes, error).await;
        // The file got its inode. Bytes can be free again if another partition has failed at the same time.
        if let Error::DiskFull {
            shortage: shortage @ Shortage::Inodes,
            ..
        } = &mut error
            && is_created
        {
            *shortage = Shortage::Bytes;
        }
        Err(error)
    }

    /// Tells the other partitions what this one has on the disk, and so many bytes more. Returns the former.
    pub(super) fn claim(&self, more: u64) -> u64 {
        let used: u64 = self
            .state
            .borrow()
            .segments
            .iter()
            .map(|one| one.disk_bytes)
            .sum();
        if let Some(own) = self.claims.get(self.id as usize) {
            own.store(used.saturating_add(more), SeqCst);
        }
        used
    }

    /// Whether one more segment fits into `max_bytes`. Half of that is reserved for the partitions in equal parts, and the rest goes to
    /// those that need it.
    fn within_max_bytes(&self, capacity: u64) -> Result<(), Error> {
        let max_bytes = self.config.max_bytes;
        // Of two partitions that claim the last room at once, at least one sees the other.
        let used_bytes = self.claim(capacity);
        // The one that is written, the next one, and one that is being taken over: with fewer nothing would move.
        let least = capacity.saturating_mul(LEAST_SEGMENTS);
        let floor = (max_bytes / 2 / u64::from(self.partitions.max(1))).max(least);
        let others = (0..)
            .zip(self.claims.iter())
            .filter(|(id, _)| *id != self.id);
        let others = others.map(|(_, claim)| claim.load(SeqCst).max(floor));
        let limit_bytes = others.fold(max_bytes, u64::saturating_sub).max(floor);
        if max_bytes > 0 && used_bytes.saturating_add(capacity) > limit_bytes {
            self.claim(0);
            return Err(Error::Full {
                partition: self.id,
                used_bytes,
                limit_bytes,
            });
        }
        Ok(())
    }

    async fn trim(&self) {
        loop {
            let job = self.state.borrow_mut().trims.pop();
            let Some((file, base)) = job else { return };
            let end = {
                let state = self.state.borrow();
                let at = state.segments.binary_search_by_key(&base, |s| s.base);
                // With a little empty space behind its records it can become the next one as it is.
                let tail = spare_tail(self.capacity.get());
                let has_tail =
                    |s: &&Segment| s.residue.is_some() || s.readable_bytes + tail < s.disk_bytes;
                let segment = at.ok().map(|at| &state.segments[at]);
                segment.filter(has_tail).map(|s| s.readable_bytes)
            };
            // What is given back can't be overwritten any more.
            let Some(end) = end.filter(|_| !self.is_stale(base)) else {
                continue;
            };
            match file.set_len(end).await {
                Ok(()) => self.resize_segment(base, end),
                Err(error) => {
                    // Only space: the records end where they ended.
                    tracing::warn!(partition = self.id, base, %error, "ingest log: failed to trim a sealed segment; it keeps its preallocated space");
                }
            }
        }
    }
}

/// Reserves the bytes `from..to` of a file, or at least makes it that long where the file system
/// cannot reserve. (Then a full disk shows when a group is written.)
pub(super) async fn reserve(file: &File, from: u64, to: u64) -> std::io::Result<()> {
    match file.allocate(from, to - from).await {
        Err(error) if error.kind() == std::io::ErrorKind::Unsupported => file.set_len(to).await,
        other => other,
    }
}
