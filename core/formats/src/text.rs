//! Strings of the input as positions, so that the buffers that hold them outlive the input.

use std::str::FromStr;

use base64::Engine;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

const PADDING: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, PADDING);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, PADDING);

/// Bytes of a [`Texts`]; not necessarily UTF-8.
#[derive(Debug, Clone, Copy, Default)]
pub struct Text {
    start: u32,
    len: u32,
}

impl Text {
    #[inline]
    pub fn new(start: usize, end: usize) -> Self {
        Self {
            start: start as u32,
            len: (end - start) as u32,
        }
    }

    #[inline]
    pub fn len(self) -> usize {
        self.len as usize
    }

    #[inline]
    pub fn is_empty(self) -> bool {
        self.len == 0
    }
}

/// The input, followed by what was decoded from it: unescaped strings and base64. That is at most twice the input.
#[derive(Debug)]
pub struct Texts<'a> {
    input: &'a [u8],
    decoded: &'a mut Vec<u8>,
}

impl<'a> Texts<'a> {
    pub fn new(input: &'a [u8], decoded: &'a mut Vec<u8>) -> Self {
        Self { input, decoded }
    }

    #[inline]
    pub fn input(&self) -> &'a [u8] {
        self.input
    }

    #[inline]
    pub fn get(&self, text: Text) -> &[u8] {
        let start = text.start as usize;
        match self.input.get(start..start + text.len()) {
            Some(bytes) => bytes,
            None => &self.decoded[start - self.input.len()..][..text.len()],
        }
    }

    /// Where to locate an error about this text.
    pub fn offset(&self, text: Text) -> usize {
        self.input.len().min(text.start as usize)
    }

    /// Where the next decoded byte goes.
    pub fn end(&self) -> usize {
        self.input.len() + self.decoded.len()
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.decoded.extend_from_slice(bytes);
    }

    /// Forgets what was decoded since [`Self::end`] returned `end`.
    pub fn truncate(&mut self, end: usize) {
        self.decoded.truncate(end - self.input.len());
    }

    pub fn with_prefix(&mut self, prefix: &[u8], text: Text) -> Text {
        let joined = self.derive(text, prefix.len() + text.len(), |from, to| {
            to[..prefix.len()].copy_from_slice(prefix);
            to[prefix.len()..].copy_from_slice(from);
            Some(to.len())
        });
        joined.unwrap_or_default()
    }

    pub fn replace_byte(&mut self, text: Text, old: u8, new: u8) -> Text {
        let replaced = self.derive(text, text.len(), |from, to| {
            for (to, &byte) in to.iter_mut().zip(from) {
                *to = if byte == old { new } else { byte };
            }
            Some(to.len())
        });
        replaced.unwrap_or_default()
    }

    /// Takes either alphabet, with or without padding, as protobuf's JSON mapping does.
    pub fn decode_base64(&mut self, text: Text) -> Option<Text> {
        self.derive(
            text,
            base64::decoded_len_estimate(text.len()),
            |from, to| {
                let decoded = BASE64.decode_slice(from, to);
                decoded.or_else(|_| BASE64_URL.decode_slice(from, to)).ok()
            },
        )
    }

    pub fn encode_base64(&mut self, text: Text) -> Text {
        let room = text.len().div_ceil(3) * 4;
        let encoded = self.derive(text, room, |from, to| BASE64.encode_slice(from, to).ok());
        encoded.unwrap_or_default()
    }

    /// A new text of at most `room` bytes. `fill` returns how many it wrote.
    fn derive(
        &mut self,
        text: Text,
        room: usize,
        fill: impl FnOnce(&[u8], &mut [u8]) -> Option<usize>,
    ) -> Option<Text> {
        let (start, before) = (self.end(), self.decoded.len());
        self.decoded.resize(before + room, 0);
        let (earlier, to) = self.decoded.split_at_mut(before);
        let from = match (text.start as usize).checked_sub(self.input.len()) {
            Some(at) => &earlier[at..],
            None => &self.input[text.start as usize..],
        };
        let written = fill(&from[..text.len()], to);
        self.decoded.truncate(before + written.unwrap_or(0));
        written.map(|written| Text::new(start, start + written))
    }
}

/// A number in the standard library's syntax.
pub fn parse<T: FromStr>(bytes: &[u8]) -> Option<T> {
    str::from_utf8(bytes).ok()?.parse().ok()
}

/// Whether there are digits, and nothing else.
pub fn is_digits(bytes: &[u8]) -> bool {
    !bytes.is_empty() && bytes.iter().all(u8::is_ascii_digit)
}

/// A number of 1 to 32 hexadecimal digits.
pub fn hex_128(digits: &[u8]) -> Option<u128> {
    let (high, low) = digits.split_at(digits.len().saturating_sub(16));
    let high = if high.is_empty() { 0 } else { hex_64(high)? };
    Some(u128::from(high) << 64 | u128::from(hex_64(low)?))
}

/// A number of 1 to 16 hexadecimal digits.
pub fn hex_64(digits: &[u8]) -> Option<u64> {
    // A table, because the digits of IDs are random and branches on them are mispredicted.
    const VALUES: [u8; 256] = {
        let (mut values, mut byte) = ([0xff; 256], 0);
        while byte < 128 {
            if let Some(value) = (byte as u8 as char).to_digit(16) {
                values[byte] = value as u8;
            }
            byte += 1;
        }
        values
    };
    let (mut number, mut all) = (0, 0);
    for &digit in digits {
        let value = VALUES[usize::from(digit)];
        number = number << 4 | u64::from(value);
        all |= value;
    }
    (all < 16 && (1..=16).contains(&digits.len())).then_some(number)
}
