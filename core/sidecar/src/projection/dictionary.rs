//! The strings and arrays of some pages of a column, as two lanes: lengths and the words of arrays, then the bytes of strings.

use std::cell::RefCell;

use vivace_block_reader::ByteArrays;
use vivace_columns::{Strings, array_bits};

use crate::Damaged;
use crate::lanes::{MALFORMED, Packer, Unpacker, put, take, take_counts, take_up_to};

thread_local! {
    /// Creating a Zstandard context costs more than decoding a small dictionary.
    static UNPACKER: RefCell<Unpacker> = RefCell::default();
}

pub(super) struct Dictionary {
    pub strings: Strings,
    /// The bits of each array's cell.
    pub arrays: Vec<u64>,
    pub elements: Vec<u64>,
}

impl Dictionary {
    pub fn decode(mut stored: &[u8]) -> Result<Self, Damaged> {
        let (mut numbers, mut text, mut ends) = (Vec::new(), Vec::new(), Vec::new());
        UNPACKER.with_borrow_mut(|unpacker| {
            unpacker.unpack(&mut stored, &mut numbers)?;
            unpacker.unpack(&mut stored, &mut text)
        })?;
        let input = &mut &numbers[..];
        let (count, mut end) = (take_up_to(input, numbers.len())?, 0_u32);
        take_counts(input, count, &mut ends)?;
        for length in &mut ends {
            end = end.wrapping_add(*length);
            *length = end;
        }
        let (mut arrays, mut elements) = (Vec::new(), Vec::new());
        while !input.is_empty() {
            let words = take_up_to(input, numbers.len())?;
            arrays.push(array_bits(elements.len(), words));
            for _ in 0..words {
                elements.push(take(input)?);
            }
        }
        let strings =
            Strings::of_distinct(ByteArrays::from_concatenated(text, ends).ok_or(MALFORMED)?);
        Ok(Self {
            strings,
            arrays,
            elements,
        })
    }
}

/// Collects distinct strings and arrays.
#[derive(Default)]
pub(super) struct DictionaryWriter {
    strings: u32,
    arrays: u32,
    lengths: Vec<u8>,
    words: Vec<u8>,
    text: Vec<u8>,
    /// The memory that it takes when it is decoded.
    pub decoded_bytes: usize,
}

impl DictionaryWriter {
    /// Returns the string's number.
    pub fn add_string(&mut self, text: &[u8]) -> u32 {
        put(&mut self.lengths, text.len() as u64);
        self.text.extend_from_slice(text);
        self.decoded_bytes += text.len() + size_of::<u32>();
        self.strings += 1;
        self.strings - 1
    }

    /// Returns the array's number.
    pub fn add_array(&mut self, words: &[u64]) -> u32 {
        put(&mut self.words, words.len() as u64);
        words.iter().for_each(|word| put(&mut self.words, *word));
        self.decoded_bytes += size_of_val(words) + size_of::<u64>();
        self.arrays += 1;
        self.arrays - 1
    }

    pub fn finish(self, packer: &mut Packer, out: &mut Vec<u8>) {
        let mut numbers = Vec::new();
        put(&mut numbers, self.strings.into());
        numbers.extend(self.lengths);
        numbers.extend(self.words);
        packer.pack(&numbers, out);
        packer.pack(&self.text, out);
    }
}
