//! Where a sender is in its queue.

use std::io;
use std::time::Instant;

use tokio::sync::watch;

use crate::limits::POSITION_SYNC;
use crate::queue::{Entry, Position, PositionFile, Reader};

/// Reads the queue and writes down how far it was sent. All of it may block.
#[derive(Debug)]
pub struct QueueCursor {
    reader: Reader,
    file: PositionFile,
    position: Position,
    /// When the position was made durable last.
    synced: Instant,
    /// The number up to which it is.
    durable: watch::Sender<u64>,
}

/// What a place found.
#[derive(Debug)]
pub struct Step {
    /// None: everything was sent.
    pub entry: Option<Entry>,
    /// Samples that are gone from before it.
    pub lost: u64,
    /// Some were damaged; else they were dropped to make room.
    pub damaged: bool,
    /// Samples of the queue before here, and all.
    pub samples: (u64, u64),
}

impl QueueCursor {
    /// The position is what the file has.
    pub fn new(reader: Reader, file: PositionFile, position: Position) -> Self {
        let durable = watch::Sender::new(position.next);
        reader.shared().follow(durable.subscribe());
        Self {
            reader,
            file,
            position,
            synced: Instant::now(),
            durable,
        }
    }

    pub fn durable(&self) -> watch::Receiver<u64> {
        self.durable.subscribe()
    }

    /// Writes down that an entry was sent, and reads the next one. No entry is lost by an error.
    pub fn step(&mut self, sent: Option<&Entry>) -> io::Result<Step> {
        if let Some(entry) = sent {
            self.position = entry.behind();
            self.file.write(self.position, false)?;
        }
        if self.reader.is_at_end() || self.synced.elapsed() >= POSITION_SYNC {
            self.sync()?;
        }
        let found = self.reader.read()?;
        let lost = found.at.samples.saturating_sub(self.position.samples);
        self.position = found.at;
        if found.entry.is_none() {
            self.sync()?;
        }
        Ok(Step {
            entry: found.entry,
            lost,
            damaged: found.damaged,
            samples: (found.at.samples, self.reader.end().samples),
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        if *self.durable.borrow() != self.position.next {
            self.file.write(self.position, true)?;
            self.synced = Instant::now();
            self.durable.send_replace(self.position.next);
            self.reader.shared().release();
        }
        Ok(())
    }
}
