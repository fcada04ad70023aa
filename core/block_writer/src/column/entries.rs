//! Texts, each once, found by what they are.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use vivace_model::prefetch;
use vivace_pause::Pacer;

use super::byte_arrays::beginning;

/// Steps between asking for a place of the table and reading it. What a place leads to is asked for in half of them.
const AHEAD: usize = 16;

/// Places of an old table that are looked at between two pauses: some 200 us of work.
const MOVED_AT_ONCE: usize = 8192;

/// All texts, numbered as they came.
#[derive(Default)]
pub(crate) struct Entries {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// The first bytes of each, as a number by which most can be compared.
    beginnings: Vec<u64>,
    /// Where the hash says, or behind: it and the entry + 1; 0 for a free place. At most half of them are taken.
    places: Vec<(u32, u32)>,
    state: RandomState,
}

impl Entries {
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Of all texts.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    #[inline]
    pub(crate) fn get(&self, entry: u32) -> &[u8] {
        let end = self.ends[entry as usize];
        let start = match entry {
            0 => 0,
            _ => self.ends[entry as usize - 1],
        };
        &self.bytes[start..end]
    }

    /// The least and the greatest of some texts.
    pub(crate) fn ends_of(&self, entries: &[u32]) -> Option<(&[u8], &[u8])> {
        let order = |a: &&u32, b: &&u32| {
            let beginning = |entry: &u32| self.beginnings[*entry as usize];
            let first = beginning(a).cmp(&beginning(b));
            first.then_with(|| self.get(**a).cmp(self.get(**b)))
        };
        let least = entries.iter().min_by(order)?;
        let greatest = entries.iter().max_by(order)?;
        Some((self.get(*least), self.get(*greatest)))
    }

    /// Numbers of several texts, for which there must be room. Each would wait for memory at the table, and at the text that it is
    /// equal to.
    pub(crate) fn numbers<'t>(
        &mut self,
        texts: impl Iterator<Item = &'t [u8]> + Clone,
    ) -> Vec<u32> {
        let mut numbers: Vec<u32> = texts.clone().map(|text| self.hash(text)).collect();
        for (at, text) in texts.enumerate() {
            if let Some(&hash) = numbers.get(at + AHEAD) {
                prefetch(&self.places[self.first(hash)]);
            }
            if let Some(&hash) = numbers.get(at + AHEAD / 2) {
                let (other, next) = self.places[self.first(hash)];
                if other == hash && next > 0 {
                    prefetch(&self.ends[next as usize - 1]);
                }
            }
            numbers[at] = self.number_of(numbers[at], text);
        }
        numbers
    }

    /// The number of a text, for which there must be room.
    pub(crate) fn number(&mut self, text: &[u8]) -> u32 {
        self.number_of(self.hash(text), text)
    }

    fn hash(&self, text: &[u8]) -> u32 {
        self.state.hash_one(text) as u32
    }

    /// Where a text with this hash is looked for first. The upper bits are taken, so that all of them tell texts apart that are neighbours.
    fn first(&self, hash: u32) -> usize {
        ((u64::from(hash) * self.places.len() as u64) >> u32::BITS) as usize
    }

    fn number_of(&mut self, hash: u32, text: &[u8]) -> u32 {
        let mut place = self.first(hash);
        loop {
            let (other, next) = self.places[place];
            if next == 0 {
                break;
            }
            if other == hash && self.get(next - 1) == text {
                return next - 1;
            }
            place = (place + 1) & (self.places.len() - 1);
        }
        self.bytes.extend_from_slice(text);
        self.ends.push(self.bytes.len());
        self.beginnings.push(beginning(text));
        self.places[place] = (hash, self.ends.len() as u32);
        self.ends.len() as u32 - 1
    }

    /// Makes room for so many more.
    pub(crate) async fn reserve(&mut self, more: usize, pause: &mut Pacer) {
        if let Some(old) = self.grow(more) {
            for places in old.chunks(MOVED_AT_ONCE) {
                self.move_in(places);
                pause.now().await;
            }
        }
    }

    /// The same for few more.
    pub(crate) fn reserve_now(&mut self, more: usize) {
        if let Some(old) = self.grow(more) {
            self.move_in(&old);
        }
    }

    /// Returns the old table if there is a new one, which is empty.
    fn grow(&mut self, more: usize) -> Option<Vec<(u32, u32)>> {
        let needed = (self.len() + more) * 2;
        if needed <= self.places.len() {
            return None;
        }
        let places = vec![(0, 0); needed.next_power_of_two()];
        Some(std::mem::replace(&mut self.places, places))
    }

    fn move_in(&mut self, old: &[(u32, u32)]) {
        for taken in old.iter().filter(|(_, next)| *next > 0) {
            let mut place = self.first(taken.0);
            while self.places[place].1 > 0 {
                place = (place + 1) & (self.places.len() - 1);
            }
            self.places[place] = *taken;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_texts_have_one_number() {
        let texts: Vec<String> = (0..5000)
            .map(|number| format!("{}", number % 3000))
            .collect();
        let mut entries = Entries::default();
        let mut found = Vec::new();
        for texts in texts.chunks(700) {
            entries.reserve_now(texts.len());
            found.extend(entries.numbers(texts.iter().map(String::as_bytes)));
        }
        let expected: Vec<u32> = (0..3000).chain(0..2000).collect();
        assert_eq!(found, expected);
        assert_eq!(entries.len(), 3000);
        assert_eq!(entries.number(b"17"), 17);
        assert_eq!(entries.number(b""), 3000);
        assert_eq!(
            (entries.get(0), entries.get(2999), entries.get(3000)),
            (&b"0"[..], &b"2999"[..], &b""[..])
        );
        let ends = entries.ends_of(&[40, 2999, 3, 30, 299]);
        assert_eq!(ends, Some((&b"299"[..], &b"40"[..])));
    }
}
