//! The queue of records that wait for the disk.

use std::time::Duration;

use bytes::Bytes;
use vivace_shards::mailbox::{Promise, Reply, oneshot};
use vivace_shards::time::Instant;

use super::Partition;
use crate::Error;
use crate::frame::frame_bytes;
use crate::limits::{MAX_COMMIT_DELAY, MAX_PENDING_RECORDS};

/// One record on its way.
pub(super) struct Pending {
    pub(super) record: Vec<Bytes>,
    /// The offset that it must get, in a copy of another log.
    pub(super) at: Option<u64>,
    pub(super) payload_bytes: u64,
    pub(super) since: Instant,
    pub(super) reply: Reply<Result<u64, Error>>,
}

impl Pending {
    pub(super) fn frame_bytes(&self) -> u64 {
        frame_bytes(self.payload_bytes)
    }
}

impl Partition {
    /// Puts a record in the queue, or says at once why not. The record is written even if the
    /// promise is dropped.
    pub(crate) fn enqueue(
        &self,
        record: Vec<Bytes>,
        at: Option<u64>,
        patience: Duration,
    ) -> Result<Promise<Result<u64, Error>>, Error> {
        let payload_bytes = record.iter().map(|part| part.len() as u64).sum();
        let refuse = |reason: &str, error| {
            self.metrics.refused.with_label_values(&[reason]).inc();
            Err(error)
        };
        if payload_bytes > self.config.max_record_bytes {
            let error = Error::TooLarge {
                bytes: payload_bytes,
                limit_bytes: self.config.max_record_bytes,
            };
            return refuse("too_large", error);
        }
        let mut state = self.state.borrow_mut();
        if state.closed {
            return refuse("closed", Error::Closed);
        }
        let taken = state.queue_bytes + frame_bytes(payload_bytes);
        if taken > self.config.max_pending_bytes || state.queue.len() >= MAX_PENDING_RECORDS {
            let error = Error::Busy {
                partition: self.id,
                pending_bytes: state.queue_bytes,
                limit_bytes: self.config.max_pending_bytes,
            };
            return refuse("busy", error);
        }
        let (reply, promise) = oneshot();
        state.queue_bytes = taken;
        state.patience = match state.queue.is_empty() {
            true => patience.min(MAX_COMMIT_DELAY),
            false => patience.min(state.patience),
        };
        state.queue.push_back(Pending {
            record,
            at,
            payload_bytes,
            since: Instant::now(),
            reply,
        });
        self.work.set();
        Ok(promise)
    }

    /// Leaves offsets out.
    pub(crate) fn skip_to(&self, next_offset: u64) -> Result<(), Error> {
        let (pending_bytes, end_offset) = {
            let state = self.state.borrow();
            (state.queue_bytes, state.end_offset)
        };
        if pending_bytes > 0 {
            return Err(Error::Busy {
                partition: self.id,
                pending_bytes,
                limit_bytes: 0,
            });
        }
        if next_offset < end_offset {
            return Err(Error::Misplaced {
                partition: self.id,
                offset: next_offset,
                end_offset,
            });
        }
        if next_offset > end_offset {
            // A segment has its records without gaps.
            self.seal();
            self.state.borrow_mut().end_offset = next_offset;
            self.show_end_offset(next_offset);
        }
        Ok(())
    }
}
