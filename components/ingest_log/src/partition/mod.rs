//! One partition: its segments, its queue, and the tasks that work on them. All on one shard.

mod append;
mod commit;
mod erase;
mod expire;
mod recover;
mod recycle;
mod retention;
mod roll;
mod segments;
mod writer;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use vivace_shards::disk::File;

use crate::corruption::CorruptionReport;
use crate::dir;
use crate::frame::FrameKey;
use crate::groups::Committed;
use crate::metrics::Metrics;
use crate::shared::Claims;
use crate::survey::Hole;
use crate::{Config, Tail};
use vivace_shards::event::{Event, Lock};

use append::Pending;
use roll::{Spare, first_capacity};
pub(crate) use segments::Stretch;
use segments::{OpenFiles, Segment};

pub(crate) struct Partition {
    pub(crate) id: u32,
    pub(crate) config: Rc<Config>,
    /// See [`Config::segment_age`].
    pub(crate) segment_age: Cell<Duration>,
    /// Partitions of the whole log: each gets an equal part of limits on its size, except of `max_bytes`.
    partitions: u32,
    claims: Claims,
    /// The size of the next segment. It doubles with each one that is filled, up to `segment_bytes`.
    capacity: Cell<u64>,
    dir: PathBuf,
    salt: u64,
    metrics: Rc<Metrics>,
    state: RefCell<State>,
    files: RefCell<OpenFiles>,
    tail: RefCell<Option<Rc<dyn Tail>>>,
    corruption: RefCell<CorruptionReport>,
    /// Something for the writer: a record, or the end.
    work: Event,
    /// The spare segment's state changed; the writer waits for it.
    spare_changed: Event,
    /// Something for the preparer: no spare, space to give back, or residue to remove.
    prepare: Event,
    /// The first record that somebody wants to read, if there is room for it.
    kept_from: Cell<u64>,
    /// The first offsets of holds.
    holds: RefCell<Vec<std::rc::Weak<u64>>>,
    groups: RefCell<Committed>,
    groups_file: RefCell<Option<File>>,
    committing: Lock,
    /// Keeps retention and deletion from overlapping with themselves.
    retaining: Cell<bool>,
}

struct State {
    queue: VecDeque<Pending>,
    queue_bytes: u64,
    /// The least of the records in the queue: see [`crate::Handle::append_patiently`].
    patience: Duration,
    closed: bool,
    /// By base offset. The last is the newest; only it can be written.
    segments: VecDeque<Segment>,
    /// Where the writer goes on; `None` once the newest segment is sealed. A segment is sealed
    /// before the next one's name appears on the disk, and for ever: see `dir`.
    active: Option<Active>,
    /// Everything below is durable and readable; the next record gets it.
    end_offset: u64,
    spare: Spare,
    /// Files that may become the spare segment.
    old: VecDeque<recycle::Old>,
    /// Sealed files whose reserved rest goes back to the file system.
    trims: Vec<(File, u64)>,
    stale: erase::Stale,
}

struct Active {
    file: File,
    capacity: u64,
}

impl Partition {
    pub(crate) fn new(
        id: u32,
        config: Rc<Config>,
        (meta, claims): (&crate::meta::Meta, &Claims),
        metrics: Rc<Metrics>,
    ) -> Partition {
        Partition {
            id,
            dir: dir::partition(&config.path, id),
            partitions: meta.partitions,
            claims: Claims::clone(claims),
            capacity: Cell::new(first_capacity(&config, meta.partitions)),
            salt: meta.salt,
            segment_age: Cell::new(config.segment_age),
            config,
            metrics,
            state: RefCell::new(State {
                queue: VecDeque::new(),
                queue_bytes: 0,
                patience: Duration::ZERO,
                closed: false,
                segments: VecDeque::new(),
                active: None,
                end_offset: 0,
                spare: Spare::Missing,
                old: VecDeque::new(),
                trims: Vec::new(),
                stale: erase::Stale::default(),
            }),
            files: RefCell::default(),
            tail: RefCell::default(),
            corruption: RefCell::default(),
            work: Event::default(),
            spare_changed: Event::default(),
            prepare: Event::default(),
            kept_from: Cell::default(),
            holds: RefCell::default(),
            groups: RefCell::default(),
            groups_file: RefCell::default(),
            committing: Lock::default(),
            retaining: Cell::new(false),
        }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn key(&self, base: u64) -> FrameKey {
        FrameKey::new(self.salt, self.id, base)
    }

    /// The oldest record that is kept (or the next one, if none is).
    pub(crate) fn start_offset(&self) -> u64 {
        let state = self.state.borrow();
        let first = state.segments.front().map(|segment| segment.base);
        first.unwrap_or(state.end_offset)
    }

    /// First offset of the newest segment.
    pub(crate) fn newest_base(&self) -> u64 {
        let state = self.state.borrow();
        state.segments.back().map_or(state.end_offset, |s| s.base)
    }

    pub(crate) fn end_offset(&self) -> u64 {
        self.state.borrow().end_offset
    }

    /// The value of the `partition` label.
    fn label(&self) -> String {
        format!("{}{}", self.config.label_prefix, self.id)
    }

    /// Sets who is told of new records; returns the offset of the first that it will be told of.
    pub(crate) fn set_tail(&self, tail: Rc<dyn Tail>) -> u64 {
        *self.tail.borrow_mut() = Some(tail);
        self.end_offset()
    }

    /// A tail that reads the log would keep it, and its lock, for ever.
    pub(crate) fn drop_tail(&self) {
        self.tail.take();
    }

    pub(crate) fn corruption(&self) -> CorruptionReport {
        self.corruption.borrow().clone()
    }

    pub(crate) fn note_corrupt(&self, base: u64, hole: Hole) {
        let file = dir::segment(&self.dir, base);
        if self.corruption.borrow_mut().note(self.id, file, hole) {
            self.metrics.corrupt_ranges.inc();
            self.metrics
                .corrupt_records
                .inc_by(hole.next_offset - hole.first_offset);
        }
    }

    /// Keeps records from this one on, within `keep_bytes`.
    pub(crate) fn keep(&self, from: u64) {
        self.kept_from.set(from);
    }

    /// Takes no more records; the writer ends once the queue is empty.
    pub(crate) fn close(&self) {
        self.state.borrow_mut().closed = true;
        self.work.set();
    }

    fn show_end_offset(&self, end_offset: u64) {
        self.metrics
            .end_offset
            .with_label_values(&[self.label()])
            .set(i64::try_from(end_offset).unwrap_or(i64::MAX));
    }
}

impl Drop for Partition {
    fn drop(&mut self) {
        let state = self.state.get_mut();
        let old: u64 = state.old.iter().map(|old| old.bytes).sum();
        let bytes: u64 = old + state.segments.iter().map(|s| s.disk_bytes).sum::<u64>();
        self.metrics.segments.sub(state.segments.len() as i64);
        self.metrics.disk_bytes.sub(bytes as i64);
        if matches!(state.spare, Spare::Failed(_)) {
            self.metrics.disk_full.dec();
        }
    }
}
