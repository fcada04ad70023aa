//! Ascending integers as Rice-coded gaps. Bits are packed from the least significant one: a gap's quotient in unary (zeros, then a
//! one), then its remainder. The zeros that pad the last byte end the sequence.

/// Zeros of a quotient that are handled at once. With a remainder of up to 40 bits they fit the 57 bits of a window.
const RUN: u32 = 16;

/// Encodes strictly ascending values one by one.
pub(crate) struct Encoder {
    /// The least value that may follow.
    pub next: u64,
    bits: u32,
    /// Bits that do not fill a byte yet, and their number.
    window: u64,
    used: u32,
}

impl Encoder {
    pub fn new(start: u64, bits: u32) -> Self {
        Self {
            next: start,
            bits,
            window: 0,
            used: 0,
        }
    }

    /// The bits that a value would take. None: it is too low to follow.
    #[inline]
    pub fn length_of(&self, value: u64) -> Option<u64> {
        Some((value.checked_sub(self.next)? >> self.bits) + 1 + u64::from(self.bits))
    }

    #[inline]
    pub fn push(&mut self, value: u64, out: &mut Vec<u8>) {
        let gap = value - self.next;
        self.next = value + 1;
        let quotient = gap >> self.bits;
        for _ in 0..quotient / u64::from(RUN) {
            self.put(0, RUN, out);
        }
        let zeros = (quotient % u64::from(RUN)) as u32;
        let remainder = gap & ((1 << self.bits) - 1);
        self.put((remainder << 1 | 1) << zeros, zeros + 1 + self.bits, out);
    }

    #[inline]
    fn put(&mut self, code: u64, length: u32, out: &mut Vec<u8>) {
        self.window |= code << self.used;
        self.used += length;
        let bytes = self.used / 8;
        let end = out.len() + bytes as usize;
        out.extend_from_slice(&self.window.to_le_bytes());
        out.truncate(end);
        self.window >>= bytes * 8;
        self.used %= 8;
    }

    /// Ends the sequence, and begins one with no value below `start`.
    pub fn finish(&mut self, start: u64, out: &mut Vec<u8>) {
        if self.used > 0 {
            out.push(self.window as u8);
        }
        *self = Self::new(start, self.bits);
    }
}

/// Appends strictly ascending values, none below `start`.
pub(crate) fn encode(values: impl Iterator<Item = u64>, start: u64, bits: u32, out: &mut Vec<u8>) {
    let mut encoder = Encoder::new(start, bits);
    values.for_each(|value| encoder.push(value, out));
    encoder.finish(start, out);
}

/// Decodes any bytes to an ascending sequence.
pub(crate) struct Decoder<'a> {
    bytes: &'a [u8],
    /// In bits.
    position: usize,
    bits: u32,
    next: u64,
}

impl<'a> Decoder<'a> {
    pub fn new(bytes: &'a [u8], start: u64, bits: u32) -> Self {
        Self {
            bytes,
            position: 0,
            bits,
            next: start,
        }
    }

    /// At least 57 bits from the position on; None at the end.
    #[inline]
    fn window(&self) -> Option<u64> {
        let rest = self.bytes.get(self.position / 8..)?;
        let word = match rest.first_chunk() {
            Some(word) => u64::from_le_bytes(*word),
            None if rest.is_empty() => return None,
            None => (rest.iter().rev()).fold(0, |word, &byte| word << 8 | u64::from(byte)),
        };
        Some(word >> (self.position % 8))
    }
}

impl Iterator for Decoder<'_> {
    type Item = u64;

    #[inline]
    fn next(&mut self) -> Option<u64> {
        let mut quotient = 0;
        loop {
            let window = self.window()?;
            let zeros = window.trailing_zeros().min(RUN);
            quotient += u64::from(zeros);
            self.position += zeros as usize;
            if zeros < RUN {
                self.position += 1 + self.bits as usize;
                let remainder = window >> (zeros + 1) & ((1 << self.bits) - 1);
                let value = self.next.checked_add(quotient << self.bits | remainder)?;
                self.next = value.checked_add(1)?;
                return Some(value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_round_trip() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let (bits, start) = (random.u32(0..=40), random.u64(..1 << 40));
            let (mut next, widest) = (start, 1_u64 << (bits + random.u32(..8)));
            let values: Vec<u64> = (0..random.usize(..40))
                .map(|_| {
                    next += random.u64(..widest) + 1;
                    next - 1
                })
                .collect();
            let mut bytes = Vec::new();
            encode(values.iter().copied(), start, bits, &mut bytes);
            let decoded: Vec<u64> = Decoder::new(&bytes, start, bits).collect();
            assert_eq!(decoded, values);
        }
    }
}
