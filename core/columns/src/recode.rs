//! Values of one column as values of another, which has its own numbers for strings and elements.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use vivace_block_reader::ByteArrays;
use vivace_pause::Pause;

use crate::cells::{CellKind, Cells, array_bits, elements_of, words_of};
use crate::strings::Strings;

/// New numbers are remembered by old ones where there are at most so many strings for each value that is taken.
const STRINGS_PER_VALUE: usize = 16;
const CELLS_PER_PAUSE: usize = 8192;

/// What the bits of cells refer to, in the making.
#[derive(Default)]
pub struct Pool {
    strings: ByteArrays,
    /// The hash and the number of each string. The table grows without reading the strings again.
    numbers: HashTable<(u32, u32)>,
    state: RandomState,
    elements: Vec<u64>,
}

/// The table uses the lowest and the highest bits of a hash.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Pool {
    pub fn number(&mut self, text: &[u8]) -> u32 {
        let hash = self.state.hash_one(text) as u32;
        self.find_by_hash(hash, text).unwrap_or_else(|| {
            let number = self.strings.len() as u32;
            self.strings.push(text);
            self.numbers
                .insert_unique(widen(hash), (hash, number), |slot| widen(slot.0));
            number
        })
    }

    #[inline]
    fn find_by_hash(&self, hash: u32, text: &[u8]) -> Option<u32> {
        let is_equal =
            |slot: &(u32, u32)| slot.0 == hash && self.strings.get(slot.1 as usize) == Some(text);
        self.numbers.find(widen(hash), is_equal).map(|slot| slot.1)
    }

    /// Returns the distinct strings so far, by their numbers.
    pub fn strings(&self) -> &ByteArrays {
        &self.strings
    }

    /// Returns the number of a string without adding it.
    pub fn find(&self, text: &[u8]) -> Option<u32> {
        self.find_by_hash(self.state.hash_one(text) as u32, text)
    }

    pub fn memory_bytes(&self) -> usize {
        self.strings.memory_bytes() + self.numbers.allocation_size() + self.elements.capacity() * 8
    }

    /// Strings and elements.
    pub fn finish(self) -> (Strings, Vec<u64>) {
        (Strings::of_distinct(self.strings), self.elements)
    }
}

/// Takes values of one column into one pool.
pub(crate) struct Recoder<'c> {
    strings: &'c Strings,
    elements: &'c [u64],
    /// By old number: the new one plus 1, once it is known.
    known: Vec<u32>,
}

impl<'c> Recoder<'c> {
    /// For about so many values.
    pub fn new(strings: &'c Strings, elements: &'c [u64], values: usize) -> Self {
        let is_worth = strings.is_dictionary() && strings.len() <= values * STRINGS_PER_VALUE;
        let known = vec![0; if is_worth { strings.len() } else { 0 }];
        Self {
            strings,
            elements,
            known,
        }
    }

    #[inline]
    pub fn string(&mut self, old: u64, pool: &mut Pool) -> u32 {
        match self.known.get(old as usize) {
            Some(known @ 1..) => known - 1,
            _ => self.unknown_string(old, pool),
        }
    }

    fn unknown_string(&mut self, old: u64, pool: &mut Pool) -> u32 {
        let new = pool.number(self.strings.get(old));
        if let Some(known) = self.known.get_mut(old as usize) {
            *known = new + 1;
        }
        new
    }

    #[inline]
    pub fn bits(&mut self, kind: CellKind, bits: u64, pool: &mut Pool) -> u64 {
        match kind {
            CellKind::String => self.string(bits, pool).into(),
            _ if kind.is_array() => self.array(kind, bits, pool),
            _ => bits,
        }
    }

    #[cold]
    fn array(&mut self, kind: CellKind, bits: u64, pool: &mut Pool) -> u64 {
        let start = pool.elements.len();
        for (of_element, bits) in elements_of(kind, words_of(self.elements, bits)) {
            let bits = self.bits(of_element, bits, pool);
            if kind == CellKind::Several {
                pool.elements.push(of_element as u64);
            }
            pool.elements.push(bits);
        }
        array_bits(start, pool.elements.len() - start)
    }
}

/// The same cells with just the strings that they use.
pub(crate) async fn with_own_strings(mut cells: Cells, pause: Pause) -> Cells {
    let (mut pool, mut all) = (Pool::default(), std::mem::take(&mut cells.bits));
    let mut recoder = Recoder::new(&cells.strings, &cells.elements, all.len());
    for (part, some) in all.chunks_mut(CELLS_PER_PAUSE).enumerate() {
        for (bits, cell) in some.iter_mut().zip(part * CELLS_PER_PAUSE..) {
            *bits = recoder.bits(cells.kind(cell), *bits, &mut pool);
        }
        pause().await;
    }
    (cells.strings, cells.elements) = pool.finish();
    cells.bits = all;
    cells
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::{Context, Poll, Waker};

    use vivace_block_reader::Dictionary;

    use super::*;
    use crate::{Kinds, Level, ValueAt};

    #[test]
    fn cells_with_their_own_strings_say_the_same() {
        let dictionary =
            Dictionary::Bytes((0..1000).map(|number| format!("text {number}")).collect());
        let (text, int) = (CellKind::String, CellKind::Int);
        let cells = Cells {
            at: None,
            kinds: Kinds::Each(vec![
                text,
                int,
                CellKind::Several,
                CellKind::StringArray,
                text,
            ]),
            bits: vec![900, 900, array_bits(2, 4), array_bits(0, 2), 7],
            elements: vec![7, 8, int as u64, 8, text as u64, 9],
            strings: Strings::of_dictionary(Arc::new(dictionary)),
            ..Cells::nil(Level::Span, 5)
        };
        let pause = vivace_pause::never;
        let work = std::pin::pin!(with_own_strings(cells.clone(), pause));
        let Poll::Ready(own) = work.poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("it waits for nothing");
        };
        assert_eq!((own.strings.len(), own.strings.dictionary_bytes()), (4, 0));
        for owner in 0..5 {
            let [before, after] = [&cells, &own].map(|cells| {
                let (kind, bits) = cells.get(owner);
                ValueAt {
                    kind,
                    bits,
                    cells: Some(cells),
                }
                .to_static()
            });
            assert_eq!(before, after);
        }
    }
}
