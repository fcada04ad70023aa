//! Reads entries in order, from the disk.

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::sync::Arc;

use super::segment::Next;
use super::{Entry, Position, Segment, Shared, segment};

/// One endpoint's place in the queue.
#[derive(Debug)]
pub struct Reader {
    shared: Arc<Shared>,
    /// The number of the next entry.
    next: u64,
    /// The segment that is read: its first number, and how far it was read. It is open only while it is: there may be
    /// more tenants than a process can have files.
    at: Option<(u64, u64)>,
}

/// What comes next.
#[derive(Debug)]
pub struct NextEntry {
    /// None: everything was read.
    pub entry: Option<Entry>,
    /// Where it begins.
    pub at: Position,
    /// Whether something before it was damaged. It was logged.
    pub damaged: bool,
}

impl Reader {
    pub fn new(shared: Arc<Shared>, next: u64) -> Self {
        Self {
            shared,
            next,
            at: None,
        }
    }

    /// The position behind the last entry.
    pub fn end(&self) -> Position {
        *self.shared.end.borrow()
    }

    pub fn shared(&self) -> &Shared {
        &self.shared
    }

    pub fn is_at_end(&self) -> bool {
        self.next >= self.end().next
    }

    /// The segment with this number, else the first one behind it; with the number of the one after that.
    fn find(&self, from: u64) -> Option<(Segment, u64)> {
        let segments = self.shared.segments();
        let behind = segments.partition_point(|segment| segment.first <= from);
        let index = behind.saturating_sub(1);
        let segment = *segments.get(index)?;
        let limit = segments.get(index + 1).map_or(u64::MAX, |next| next.first);
        Some((segment, limit))
    }

    /// The segment's file and where to read on in it. None: it is gone.
    fn file(&self, segment: &Segment) -> io::Result<Option<(File, u64)>> {
        match File::open(segment::path(&self.shared.folder, segment.first)) {
            Ok(file) => {
                let offset = match self.at {
                    Some((first, offset)) if first == segment.first => offset,
                    _ => segment::begin(&file)?,
                };
                Ok(Some((file, offset)))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads the next entry; blocks for as long as the disk takes. What cannot be read is passed over.
    pub fn read(&mut self) -> io::Result<NextEntry> {
        let mut damaged = false;
        let end = self.end();
        while self.next < end.next {
            let Some((known, limit)) = self.find(self.next) else {
                break;
            };
            let Some((file, offset)) = self.file(&known)? else {
                // Dropped since it was looked up, and then the list says what is left; or somebody has deleted it.
                if self.find(self.next).map(|(found, _)| found.first) == Some(known.first) {
                    damaged = true;
                    self.tell(&known, 0, &"the file is missing");
                    self.next = limit.min(end.next);
                }
                continue;
            };
            let next = segment::next(&file, offset, known.bytes).unwrap_or_else(|error| {
                damaged = true;
                self.tell(&known, offset, &error);
                Next::default()
            });
            if next.skipped > 0 {
                damaged = true;
                self.tell(
                    &known,
                    offset,
                    &format!("{} bytes are not a valid entry", next.skipped),
                );
            }
            let Some(entry) = next.entry else {
                // The end of a segment: on to the next one, which may begin later than it should.
                self.next = limit.min(end.next);
                continue;
            };
            self.at = Some((known.first, entry.end));
            let number = entry.header.number;
            // A number that the next segment has too was never acknowledged here.
            if number >= self.next && number < limit {
                self.next = number + 1;
                return Ok(NextEntry {
                    at: entry.begin(),
                    entry: Some(entry),
                    damaged,
                });
            }
        }
        Ok(NextEntry {
            entry: None,
            at: end,
            damaged,
        })
    }

    fn tell(&self, segment: &Segment, offset: u64, error: &dyn Display) {
        let file = segment::path(&self.shared.folder, segment.first);
        tracing::error!(
            file = %file.display(), offset, %error,
            "a part of the remote write queue is damaged; skipping it"
        );
    }
}
