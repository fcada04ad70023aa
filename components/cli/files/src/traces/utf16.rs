//! UTF-16 to UTF-8, as a stream.

use std::io::{self, Cursor, ErrorKind, Read};

use crate::limits::UTF16_CHUNK_BYTES;

pub struct Utf16<R> {
    input: R,
    unit: fn([u8; 2]) -> u16,
    decoded: Cursor<String>,
}

impl<R: Read> Utf16<R> {
    pub fn new(input: R, unit: fn([u8; 2]) -> u16) -> Self {
        let decoded = Cursor::default();
        Self {
            input,
            unit,
            decoded,
        }
    }

    fn decode_chunk(&mut self) -> io::Result<String> {
        let mut bytes = Vec::with_capacity(UTF16_CHUNK_BYTES + 2);
        (&mut self.input)
            .take(UTF16_CHUNK_BYTES as u64)
            .read_to_end(&mut bytes)?;
        // A surrogate pair stays together.
        if bytes
            .last_chunk()
            .is_some_and(|last| (0xd800..0xdc00).contains(&(self.unit)(*last)))
        {
            (&mut self.input).take(2).read_to_end(&mut bytes)?;
        }
        let (pairs, []) = bytes.as_chunks() else {
            let message = "UTF-16 text has an odd number of bytes; it may be truncated";
            return Err(io::Error::new(ErrorKind::InvalidData, message));
        };
        let letters = char::decode_utf16(pairs.iter().map(|pair| (self.unit)(*pair)));
        Ok(letters
            .map(|letter| letter.unwrap_or(char::REPLACEMENT_CHARACTER))
            .collect())
    }
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.decoded.position() == self.decoded.get_ref().len() as u64 {
            self.decoded = Cursor::new(self.decode_chunk()?);
        }
        self.decoded.read(out)
    }
}
