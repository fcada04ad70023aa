//! Entries as they stand in a segment.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use prost::Message;

use super::Position;
use crate::limits::{DECODED_CHUNK_BYTES, ENTRY_BYTES};
use crate::wire::v2::Request;

/// Every entry begins with it, so that those behind a damaged one are found.
pub const MARKER: [u8; 4] = [0xe7, b'v', b'q', 0x1a];
pub const HEADER_BYTES: usize = 44;

/// The part of an entry that has the same length in all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// Bytes of the checkpoint and the samples.
    pub body: u32,
    pub checkpoint: u32,
    /// Each entry has the number after that of the one before.
    pub number: u64,
    /// When it was written.
    pub at_ms: i64,
    /// Samples of all entries before, since the queue was made.
    pub before: u64,
    pub samples: u32,
}

/// An entry whose checksum is right.
#[derive(Debug)]
pub struct Entry {
    pub header: Header,
    /// Where it ends in its segment.
    pub end: u64,
    body: Vec<u8>,
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}

impl Header {
    /// The bytes of an entry.
    pub fn write(self, checkpoint: &[u8], samples: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BYTES + checkpoint.len() + samples.len());
        out.extend(MARKER);
        out.extend([0; 4]);
        out.extend(self.body.to_le_bytes());
        out.extend(self.checkpoint.to_le_bytes());
        out.extend(self.number.to_le_bytes());
        out.extend(self.at_ms.to_le_bytes());
        out.extend(self.before.to_le_bytes());
        out.extend(self.samples.to_le_bytes());
        out.extend(checkpoint);
        out.extend(samples);
        let checksum = crc32c::crc32c(&out[8..]);
        out[4..8].copy_from_slice(&checksum.to_le_bytes());
        out
    }

    fn read(bytes: &[u8; HEADER_BYTES]) -> Option<Self> {
        let header = Self {
            body: u32::from_le_bytes(array(bytes, 8)),
            checkpoint: u32::from_le_bytes(array(bytes, 12)),
            number: u64::from_le_bytes(array(bytes, 16)),
            at_ms: i64::from_le_bytes(array(bytes, 24)),
            before: u64::from_le_bytes(array(bytes, 32)),
            samples: u32::from_le_bytes(array(bytes, 40)),
        };
        let sound = bytes[..4] == MARKER
            && header.checkpoint <= header.body
            && header.body as usize <= ENTRY_BYTES;
        sound.then_some(header)
    }
}

impl Entry {
    /// The entry that begins at `offset`, if a whole one does and ends before `end`.
    pub fn read(file: &File, offset: u64, end: u64) -> io::Result<Option<Self>> {
        let room = end.saturating_sub(offset);
        if room < HEADER_BYTES as u64 {
            return Ok(None);
        }
        let mut head = [0; HEADER_BYTES];
        file.read_exact_at(&mut head, offset)?;
        let Some(header) = Header::read(&head) else {
            return Ok(None);
        };
        if u64::from(header.body) > room - HEADER_BYTES as u64 {
            return Ok(None);
        }
        let mut body = vec![0; header.body as usize];
        let from = offset + HEADER_BYTES as u64;
        file.read_exact_at(&mut body, from)?;
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&head[8..]), &body);
        let right = checksum == u32::from_le_bytes(array(&head, 4));
        Ok(right.then(|| Self {
            header,
            end: from + u64::from(header.body),
            body,
        }))
    }

    /// The position of a sender that has yet to send it.
    pub fn begin(&self) -> Position {
        Position {
            next: self.header.number,
            samples: self.header.before,
        }
    }

    /// The position behind it.
    pub fn behind(&self) -> Position {
        Position {
            next: self.header.number + 1,
            samples: self.header.before + u64::from(self.header.samples),
        }
    }

    pub fn checkpoint(&self) -> &[u8] {
        &self.body[..self.header.checkpoint as usize]
    }

    /// Its samples, a chunk at a time. The error says what is wrong with the bytes.
    pub fn chunks(&self) -> impl Iterator<Item = Result<Request, String>> {
        let mut rest = &self.body[self.header.checkpoint as usize..];
        std::iter::from_fn(move || {
            let (length, behind) = rest.split_first_chunk::<4>()?;
            let length = u32::from_le_bytes(*length) as usize;
            let Some((chunk, behind)) = behind.split_at_checked(length) else {
                rest = &[];
                return Some(Err("a chunk is truncated".to_owned()));
            };
            rest = behind;
            Some(decode(chunk))
        })
    }
}

fn decode(chunk: &[u8]) -> Result<Request, String> {
    let bytes = zstd::bulk::decompress(chunk, DECODED_CHUNK_BYTES)
        .map_err(|error| format!("a chunk cannot be decompressed: {error}"))?;
    Request::decode(bytes.as_slice())
        .map_err(|error| format!("a chunk is not a valid write request: {error}"))
}
