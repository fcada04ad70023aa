//! Texts of other blocks, stored as codes. A text is looked up once for each dictionary that it comes from.

use std::ops::Range;
use std::sync::Arc;

use parquet::basic::Encoding;
use vivace_block_reader::{ByteArrays, BytesDictionary, Dictionary};
use vivace_pause::Pacer;

use super::bounds::{Bound, Order};
use super::dictionary::OFTEN;
use super::entries::Entries;
use super::sorted;
use super::values::{Values, empty};
use crate::encode::{self, Codes};
use crate::limits::{FOUND_AT_ONCE, SORTED_IN_RUNS, STORED_AT_ONCE};
use crate::pool::Pool;

#[derive(Default)]
pub(crate) struct CopiedTexts {
    /// Entries of the current page's values.
    values: Vec<u32>,
    entries: Entries,
    /// By entry.
    stored: Vec<Stored>,
    /// Entries by code.
    by_code: Vec<u32>,
    page: u32,
    /// Entries of the current page among which are those with the least and the greatest text.
    candidates: Vec<u32>,
    sources: Vec<Known>,
}

/// What is known of an entry.
#[derive(Clone, Copy, Default)]
struct Stored {
    /// Its code + 1, which it gets at the end of the first page that has it.
    next: u32,
    /// The last page that has it; before it has a code, how often the page has it.
    seen: u32,
}

/// What the codes of a source stand for.
#[derive(Default)]
struct Known {
    dictionary: Option<Arc<Dictionary>>,
    /// By code: the entry + 1, or 0 for a text that did not come yet.
    entries: Vec<u32>,
    /// Texts that did not come yet.
    missing: usize,
    /// Codes that are looked up next.
    new: Vec<u32>,
}

/// A text that did not come yet will be looked up.
const WANTED: u32 = u32::MAX;

impl CopiedTexts {
    /// The next codes of a source are of this dictionary, and all in it.
    pub(crate) fn begin(&mut self, source: usize, dictionary: &Arc<Dictionary>) {
        if self.sources.len() <= source {
            self.sources.resize_with(source + 1, Known::default);
        }
        let known = &mut self.sources[source];
        let same = |known: &Arc<Dictionary>| Arc::ptr_eq(known, dictionary);
        if !known.dictionary.as_ref().is_some_and(same) {
            known.entries.clear();
            known.entries.resize(dictionary.len(), 0);
            known.dictionary = Some(dictionary.clone());
            known.missing = dictionary.len();
        }
    }

    /// Notes codes whose texts did not come yet.
    #[inline]
    pub(crate) fn expect(&mut self, source: usize, codes: &[u32]) {
        let known = &mut self.sources[source];
        if known.missing == 0 {
            return;
        }
        for &code in codes {
            let entry = &mut known.entries[code as usize];
            if *entry == 0 {
                *entry = WANTED;
                known.new.push(code);
            }
        }
    }

    /// Looks up the texts that were noted, once each.
    ///
    /// In the order of the dictionary, which is mostly sorted: so is what is new then, and need not be sorted again.
    pub(crate) async fn look_up(&mut self, pause: &mut Pacer) {
        for known in &mut self.sources {
            let mut new = std::mem::take(&mut known.new);
            let Some(Dictionary::Bytes(texts)) = known.dictionary.as_deref() else {
                continue;
            };
            if new.is_empty() {
                continue;
            }
            known.missing -= new.len();
            sorted::once_each(&mut new, |code| known.entries[code as usize] == WANTED);
            pause.now().await;
            self.entries.reserve(new.len(), pause).await;
            let text = |code: &u32| BytesDictionary::get(texts, *code).unwrap_or_default();
            for codes in new.chunks(FOUND_AT_ONCE) {
                let found = self.entries.numbers(codes.iter().map(text));
                for (code, entry) in codes.iter().zip(found) {
                    known.entries[*code as usize] = entry + 1;
                }
                pause.now().await;
            }
        }
        self.stored.resize(self.entries.len(), Stored::default());
    }

    /// Texts of a source that were expected.
    #[inline]
    pub(crate) fn extend(&mut self, source: usize, codes: &[u32]) {
        let known = &self.sources[source].entries;
        if let [code] = codes {
            self.values.push(known[*code as usize] - 1);
            return;
        }
        let entries = codes.iter().map(|code| known[*code as usize] - 1);
        self.values.extend(entries);
    }

    /// Texts of a source without a dictionary.
    pub(crate) fn extend_plain(&mut self, texts: &ByteArrays, range: Range<usize>) {
        self.entries.reserve_now(range.len());
        for index in range {
            let text = texts.get(index).unwrap_or_default();
            // Most such leaves are nearly always empty.
            let entry = match self.values.last() {
                Some(last) if self.entries.get(*last) == text => *last,
                _ => self.entries.number(text),
            };
            self.values.push(entry);
        }
        self.stored.resize(self.entries.len(), Stored::default());
    }

    /// The entries that `extend` adds go to `all` instead of the page. One that never goes to a page is not in the dictionary.
    pub(crate) fn list_with(&mut self, all: &mut Vec<u32>, extend: impl FnOnce(&mut Self)) {
        std::mem::swap(&mut self.values, all);
        extend(self);
        std::mem::swap(&mut self.values, all);
    }

    /// Entries that were listed.
    pub(crate) fn extend_listed(&mut self, entries: impl Iterator<Item = u32>) {
        self.values.extend(entries);
    }

    /// Gives the next code to an entry.
    fn store(&mut self, entry: u32) {
        self.by_code.push(entry);
        self.stored[entry as usize] = Stored {
            next: self.by_code.len() as u32,
            seen: self.page,
        };
    }
}

impl Values for CopiedTexts {
    const ORDER: Order = Order::Bytes;

    fn len(&self) -> usize {
        self.values.len()
    }

    /// Gives codes to the entries that are new in this page: first to those that come often, then to the others, sorted.
    async fn prepare(&mut self, _: &Pool<'_>, pause: &mut Pacer) {
        let mut new = Vec::new();
        for &entry in &self.values {
            let stored = &mut self.stored[entry as usize];
            if stored.next == 0 {
                if stored.seen == 0 {
                    new.push(entry);
                }
                stored.seen += 1;
            } else if stored.seen != self.page {
                stored.seen = self.page;
                self.candidates.push(entry);
            }
        }
        pause.now().await;
        let is_new = |entry| {
            let Stored { next, seen } = self.stored[entry as usize];
            next == 0 && seen > 0
        };
        sorted::once_each(&mut new, is_new);
        let count = |entry: &u32| self.stored[*entry as usize].seen;
        let (mut often, mut others): (Vec<u32>, Vec<u32>) =
            new.into_iter().partition(|entry| count(entry) >= OFTEN);
        often.sort_by_key(|entry| std::cmp::Reverse(count(entry)));
        for entry in often {
            self.store(entry);
            self.candidates.push(entry);
        }
        for few in others.chunks_mut(SORTED_IN_RUNS) {
            sorted::in_runs(few, |entry| self.entries.get(entry));
            few.iter().for_each(|entry| self.store(*entry));
            self.candidates
                .extend(few.first().into_iter().chain(few.last()));
            pause.now().await;
        }
    }

    fn encode(&mut self, _: &Pool<'_>, out: &mut Vec<u8>) -> Encoding {
        for value in &mut self.values {
            *value = self.stored[*value as usize].next - 1;
        }
        let max = (self.by_code.len() as u32).saturating_sub(1);
        let codes = &self.values;
        encode::codes(&Codes { codes, max }, out);
        Encoding::RLE_DICTIONARY
    }

    fn bounds(&mut self, _: &Pool<'_>) -> Option<(Bound, Bound)> {
        let (least, greatest) = self.entries.ends_of(&self.candidates)?;
        Some((Bound::lower(least), Bound::upper(greatest)))
    }

    fn kept_bytes(&self) -> usize {
        self.entries.bytes()
    }

    fn clear(&mut self) {
        empty(&mut self.values);
        self.candidates.clear();
        self.page += 1;
    }

    async fn take_dictionary(
        &mut self,
        _: &Pool<'_>,
        out: &mut Vec<u8>,
        pause: &mut Pacer,
    ) -> Option<u32> {
        let count = self.by_code.len() as u32;
        out.reserve(self.entries.bytes() + self.by_code.len() * size_of::<u32>());
        for entries in self.by_code.chunks(STORED_AT_ONCE) {
            for entry in entries {
                encode::dictionary_entry(self.entries.get(*entry), out);
            }
            pause.now().await;
        }
        *self = Self::default();
        Some(count)
    }
}
