//! A partition as it is read, and where reading has to begin after a restart.

use std::collections::VecDeque;

use bytes::Bytes;
use vivace_protocol::record::{self, Header};
use vivace_shards::BoxError;

use super::log::Reader;
use super::metrics::ReadingMetrics;
use crate::limits::{MARK_MS, MARKS_MOST};

/// A partition that is read.
pub struct Input<R> {
    pub partition: u32,
    reader: R,
    pub next: Option<Record>,
    /// Everything below is in samples.
    pub committed: u64,
    /// Some offsets with the time when they arrived, ascending.
    marks: VecDeque<(i64, u64)>,
}

pub struct Record {
    pub offset: u64,
    pub arrived_ms: i64,
    pub header: Header,
    pub bytes: Bytes,
}

impl<R: Reader> Input<R> {
    pub fn new(partition: u32, reader: R, committed: u64) -> Self {
        Self {
            partition,
            reader,
            next: None,
            committed,
            marks: VecDeque::new(),
        }
    }

    /// Looks at the next record, if there is one. What can't be read is passed.
    pub async fn look(&mut self, metrics: &ReadingMetrics) -> Result<(), BoxError> {
        while self.next.is_none()
            && let Some((offset, bytes)) = self.reader.next().await?
        {
            match record::decode_header(&bytes) {
                Ok((header, _, _)) => {
                    let arrived_ms = i64::try_from(header.received_unix_nano / 1_000_000);
                    self.next = Some(Record {
                        offset,
                        arrived_ms: arrived_ms.unwrap_or(i64::MAX),
                        header,
                        bytes,
                    });
                }
                Err(error) => metrics.unreadable(self.partition, offset, &error),
            }
        }
        Ok(())
    }

    /// The first record that was not read.
    pub fn offset(&self) -> u64 {
        let next = self.next.as_ref().map(|record| record.offset);
        next.unwrap_or_else(|| self.reader.next_offset())
    }

    pub fn mark(&mut self, offset: u64, arrived_ms: i64) {
        let last = self.marks.back().map_or(i64::MIN, |mark| mark.0);
        if arrived_ms < last.saturating_add(MARK_MS) {
            return;
        }
        if self.marks.len() >= MARKS_MOST {
            let mut keep = false;
            self.marks.retain(|_| {
                keep = !keep;
                keep
            });
        }
        self.marks.push_back((arrived_ms, offset));
    }

    /// Where a reader has to begin after a restart, to know what matters to the records from `committed` on.
    pub fn needed(&mut self, committed: u64, window_ms: i64) -> u64 {
        let below = |mark: &&(i64, u64)| mark.1 <= committed;
        let Some(&(arrived_ms, _)) = self.marks.iter().rfind(below) else {
            return self
                .marks
                .front()
                .map_or(committed, |mark| mark.1.min(committed));
        };
        let then_ms = arrived_ms.saturating_sub(window_ms);
        while self.marks.get(1).is_some_and(|mark| mark.0 <= then_ms) {
            self.marks.pop_front();
        }
        self.marks.front().map_or(committed, |mark| mark.1)
    }
}
