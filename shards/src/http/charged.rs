//! A growing buffer whose capacity is charged to the shard's memory budget for as long as its bytes are held.

use bytes::Bytes;

use crate::memory::{self, Charge, Kind};

/// The first allocation of a buffer whose final size is not known, or is only claimed by the other side.
const FIRST_CAPACITY: usize = 16 * 1024;
/// The largest first allocation on the other side's word alone.
const CLAIMED_CAPACITY: usize = 256 * 1024;
/// A buffer with an announced size grows by this factor, in steps that end at that size: a third of its bytes are copied again.
const GROWTH: usize = 4;

/// The largest step on the way to `expected` bytes that is at most `most`, which is not 0.
fn step(mut expected: usize, most: usize) -> usize {
    while expected > most {
        expected = expected.div_ceil(GROWTH);
    }
    expected
}

/// Why a buffer could not grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    /// It would have passed its own limit.
    TooLarge,
    /// The shard's memory budget is used up.
    OverBudget,
}

/// Bytes with their charges.
struct Owned {
    data: Vec<u8>,
    _charge: Charge,
}

impl AsRef<[u8]> for Owned {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

/// Bytes whose memory stays charged until the last reference to them is gone.
pub fn charged_bytes(data: Vec<u8>, charge: Charge) -> Bytes {
    Bytes::from_owner(Owned {
        data,
        _charge: charge,
    })
}

/// See the module's text.
pub(crate) struct ChargedBuf {
    data: Vec<u8>,
    charge: Charge,
    limit: usize,
    /// What the other side has announced; 0 if nothing.
    expected: usize,
}

impl ChargedBuf {
    /// A buffer for at most `limit` bytes; `expected` is what the other side says it will be.
    pub(crate) fn new(limit: usize, expected: Option<usize>, kind: Kind) -> Result<Self, Refused> {
        let first = expected.map_or(FIRST_CAPACITY, |expected| step(expected, CLAIMED_CAPACITY));
        Self::with_capacity(limit, first, expected.unwrap_or(0), kind)
    }

    /// A buffer that has room for `bytes` at once, and for the read that finds their end.
    pub(crate) fn sized(limit: usize, bytes: usize, kind: Kind) -> Result<Self, Refused> {
        Self::with_capacity(limit, bytes + 1, bytes + 1, kind)
    }

    fn with_capacity(
        limit: usize,
        first: usize,
        expected: usize,
        kind: Kind,
    ) -> Result<Self, Refused> {
        let first = first.min(limit);
        let charge = memory::try_charge(first as u64, kind).map_err(|_| Refused::OverBudget)?;
        Ok(Self {
            data: Vec::with_capacity(first),
            charge,
            limit,
            expected,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.data.len()
    }

    pub(crate) fn charge_mut(&mut self) -> &mut Charge {
        &mut self.charge
    }

    /// Makes room for `more` bytes.
    fn ensure(&mut self, more: usize) -> Result<(), Refused> {
        let needed = self.data.len().checked_add(more).ok_or(Refused::TooLarge)?;
        if needed > self.limit {
            return Err(Refused::TooLarge);
        }
        if needed > self.data.capacity() {
            let next = match needed <= self.expected {
                true => step(self.expected, (needed - 1).saturating_mul(GROWTH).max(1)),
                false => self.data.capacity().saturating_mul(2),
            };
            self.grow_to(next.clamp(needed, self.limit))?;
        }
        Ok(())
    }

    fn grow_to(&mut self, capacity: usize) -> Result<(), Refused> {
        let more = capacity.saturating_sub(self.data.capacity());
        if more == 0 {
            return Ok(());
        }
        self.charge
            .try_grow(more as u64)
            .map_err(|_| Refused::OverBudget)?;
        self.data.reserve_exact(capacity - self.data.len());
        Ok(())
    }

    pub(crate) fn extend(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.ensure(bytes.len())?;
        self.data.extend_from_slice(bytes);
        Ok(())
    }

    /// Reads once from `reader`, at most `chunk` bytes; 0 means the reader is at its end.
    pub(crate) fn read_from(
        &mut self,
        reader: &mut impl std::io::Read,
        chunk: usize,
    ) -> std::io::Result<Result<usize, Refused>> {
        let mut room = chunk.min(self.limit - self.data.len());
        if self.data.len() < self.expected {
            room = room.min(self.expected - self.data.len());
        }
        if room == 0 {
            // At the limit: only the end of the input may follow.
            let mut probe = [0u8; 1];
            let read = reader.read(&mut probe)?;
            return Ok(if read == 0 {
                Ok(0)
            } else {
                Err(Refused::TooLarge)
            });
        }
        if let Err(refused) = self.ensure(room) {
            return Ok(Err(refused));
        }
        let start = self.data.len();
        self.data.resize(start + room, 0);
        let read = reader.read(&mut self.data[start..]);
        self.data.truncate(start + *read.as_ref().unwrap_or(&0));
        read.map(Ok)
    }

    /// The bytes; the charge goes with them and ends when the last clone is dropped.
    pub(crate) fn freeze(self) -> Bytes {
        if self.data.is_empty() {
            return Bytes::new();
        }
        Bytes::from_owner(Owned {
            data: self.data,
            _charge: self.charge,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::Sim;

    #[test]
    fn an_announced_size_is_reached_exactly_and_not_before_the_bytes_come() {
        let run = Sim::new(1).run(|| async {
            for expected in [
                1,
                CLAIMED_CAPACITY,
                CLAIMED_CAPACITY + 1,
                281_601,
                5_000_003,
            ] {
                let buffer = ChargedBuf::new(20 << 20, Some(expected), Kind::Ingest);
                let mut buffer = buffer.unwrap();
                let (body, mut copied) = (vec![7; expected], 0);
                assert!(buffer.data.capacity() <= CLAIMED_CAPACITY);
                for piece in body.chunks(9_999) {
                    let (len, capacity) = (buffer.len(), buffer.data.capacity());
                    buffer.extend(piece).unwrap();
                    if buffer.data.capacity() != capacity {
                        copied += len;
                        assert!(buffer.data.capacity() <= GROWTH * buffer.len());
                    }
                }
                assert_eq!(buffer.data.capacity(), expected);
                assert!(copied <= expected / 3, "{copied} of {expected}");
                assert_eq!(buffer.freeze(), body);
            }
            Ok(())
        });
        run.unwrap();
    }
}
