//! Age and size of the records that the recent store has, in groups.

use std::collections::VecDeque;

use crate::limits::{INDEX_RECORD_BYTES, INDEX_TRACE_BYTES, MARK_BYTES, MARK_INTERVAL};

/// Records that are forgotten together.
struct Mark {
    /// The offset after the last one.
    end: u64,
    /// Unix nanoseconds of the first and the last one.
    first: u64,
    last: u64,
    bytes: u64,
    index_bytes: u64,
}

#[derive(Default)]
pub struct Recent {
    marks: VecDeque<Mark>,
    /// Records below this offset are forgotten.
    pub floor: u64,
    /// On the disk.
    pub bytes: u64,
    /// In memory.
    pub index_bytes: u64,
}

impl Recent {
    pub fn push(&mut self, offset: u64, time: u64, bytes: u64, traces: u64) {
        let index_bytes = INDEX_RECORD_BYTES + traces * INDEX_TRACE_BYTES;
        self.bytes += bytes;
        self.index_bytes += index_bytes;
        let interval = MARK_INTERVAL.as_nanos() as u64;
        match self.marks.back_mut() {
            Some(mark) if time - mark.first < interval && mark.bytes < MARK_BYTES => {
                (mark.end, mark.last) = (offset + 1, time);
                mark.bytes += bytes;
                mark.index_bytes += index_bytes;
            }
            _ => self.marks.push_back(Mark {
                end: offset + 1,
                first: time,
                last: time,
                bytes,
                index_bytes,
            }),
        }
    }

    /// No record that is not forgotten is older.
    pub fn oldest(&self) -> Option<u64> {
        self.marks.front().map(|mark| mark.first)
    }

    /// Forgets the oldest records below `done` while `must_go` says so, given what is left and the time of the newest of them.
    pub fn forget_while(&mut self, done: u64, must_go: impl Fn(&Self, u64) -> bool) {
        while let Some(mark) = self.marks.front()
            && mark.end <= done
            && must_go(self, mark.last)
        {
            self.raise_floor(mark.end);
        }
    }

    pub fn raise_floor(&mut self, floor: u64) {
        self.floor = self.floor.max(floor);
        while let Some(mark) = self.marks.pop_front_if(|mark| mark.end <= floor) {
            self.bytes -= mark.bytes;
            self.index_bytes -= mark.index_bytes;
        }
    }
}
