//! Reads leaves of the rows.

use std::collections::HashMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use vivace_block_reader::{
    Budget, ColumnPage, Corrupt, Dictionary, Fetched, Leaf, OpenBlock, PageAt, Ranges, ReadError,
    RowGroup, Values, Wanted,
};
use vivace_pause::Pause;

use super::error::LoadError;
use super::limits::{BYTES_PER_SLOT, OVERSIZED_CHUNK_BYTES, SLOTS_PER_PAUSE};
use super::parts::LeafRows;
use super::room::Room;
use crate::strings::Strings;

const NO_DICTIONARY: &str = "dictionary-encoded page without a dictionary";
const UNKNOWN_CODE: &str = "dictionary index out of range";

/// The rows of a chunk, and what is held of them.
pub(super) struct Source<'r> {
    pub block: Arc<OpenBlock>,
    file: Arc<str>,
    group: usize,
    pub rows: Range<u32>,
    ranges: &'r dyn Ranges,
    pub pause: Pause,
    fetched: Fetched,
    /// What was looked at, whether it was fetched or another query had left it decoded. A leaf may be there several times.
    looked_at: Vec<LeafRows>,
    /// What the next fetch reads as well, to save a round trip.
    pub ahead: Vec<LeafRows>,
    limit: usize,
    room: Rc<dyn Room>,
    /// Taken from `room` for what is being decoded; given back by `settle`.
    passing: usize,
    /// Bytes of what was decoded and is kept, dictionaries included.
    pub held: usize,
    dictionaries: HashMap<usize, Arc<Dictionary>>,
    slots: usize,
}

/// What was read of a leaf. Values are codes only where the dictionary has strings, and then all are in it.
pub(super) struct LeafData {
    pub page: ColumnPage,
    pub dictionary: Option<Arc<Dictionary>>,
}

impl<'r> Source<'r> {
    pub fn new(
        block: Arc<OpenBlock>,
        group: usize,
        rows: Range<u32>,
        ranges: &'r dyn Ranges,
        (limit, room): (usize, Rc<dyn Room>),
        pause: Pause,
    ) -> Result<Self, LoadError> {
        // Fewer rows would not make such a dictionary smaller: whether it fits is for the room to say.
        let chunks = block.row_groups().get(group).map(|group| &group.chunks);
        let oversized = chunks.into_iter().flatten().map(oversized_bytes);
        let limit = oversized.fold(limit, |limit, bytes| limit.saturating_add(2 * bytes));
        let source = Self {
            file: block.file().into(),
            block,
            group,
            rows,
            ranges,
            pause,
            fetched: Fetched::default(),
            looked_at: Vec::new(),
            ahead: Vec::new(),
            limit,
            room,
            passing: 0,
            held: 0,
            dictionaries: HashMap::new(),
            slots: 0,
        };
        let fits = |group: &RowGroup| {
            source.rows.start <= source.rows.end && source.rows.end <= group.rows
        };
        match source.block.row_groups().get(group).is_some_and(fits) {
            true => Ok(source),
            false => Err(source.no_rows()),
        }
    }

    fn no_rows(&self) -> LoadError {
        let groups = self.block.row_groups();
        LoadError::NoRows {
            file: self.file.clone(),
            group: self.group,
            groups: groups.len(),
            start: self.rows.start,
            end: self.rows.end,
            rows: groups.get(self.group).map_or(0, |group| group.rows),
        }
    }

    pub fn version3(&self) -> LoadError {
        LoadError::Version3 {
            file: self.file.clone(),
        }
    }

    pub fn too_much(&self, leaf: usize) -> LoadError {
        LoadError::TooMuch {
            file: self.file.clone(),
            group: self.group,
            start: self.rows.start,
            end: self.rows.end,
            column: self.leaf(leaf).map_or("", |leaf| &leaf.path).into(),
            limit: self.limit,
        }
    }

    /// A leaf that is not as its neighbours say.
    pub fn corrupt(&self, leaf: usize, reason: &'static str) -> LoadError {
        let group = self.block.row_groups().get(self.group);
        let chunk = group.and_then(|group| group.chunks.get(leaf));
        let corrupt = Corrupt {
            column: self.leaf(leaf).map(|leaf| leaf.path.as_str().into()),
            offset: chunk.map_or(0, |chunk| chunk.start),
            reason: reason.into(),
        };
        self.corrupt_at(corrupt)
    }

    fn corrupt_at(&self, corrupt: Corrupt) -> LoadError {
        LoadError::Read(ReadError::Corrupt {
            file: self.file.clone(),
            corrupt,
        })
    }

    pub fn leaf(&self, leaf: usize) -> Option<&Leaf> {
        self.block.leaves().get(leaf)
    }

    /// Level slots of a leaf in the whole row group.
    pub fn slots_of(&self, leaf: usize) -> u64 {
        let group = self.block.row_groups().get(self.group);
        let chunk = group.and_then(|group| group.chunks.get(leaf));
        chunk.map_or(0, |chunk| chunk.slots)
    }

    /// Data pages of a leaf in the whole row group; none without an offset index.
    pub fn pages(&self, leaf: usize) -> &[PageAt] {
        let group = self.block.row_groups().get(self.group);
        let pages = group.and_then(|group| Some(group.pages(group.chunks.get(leaf)?)));
        pages.unwrap_or_default()
    }

    /// Those of them without a value, if the file says so.
    pub fn nulls_of(&self, leaf: usize) -> Option<u64> {
        let group = self.block.row_groups().get(self.group)?;
        group.chunks.get(leaf)?.nulls
    }

    /// Whether the file says that a leaf of booleans has no true one in the row group.
    pub fn is_all_false(&self, leaf: usize) -> bool {
        let group = self.block.row_groups().get(self.group);
        group
            .and_then(|group| group.chunks.get(leaf))
            .is_some_and(|chunk| chunk.is_all_false)
    }

    /// Stored bytes of all that was looked at.
    pub fn bytes_looked_at(&self) -> u64 {
        let mut leaves: HashMap<usize, Range<u32>> = HashMap::new();
        for (leaf, rows) in &self.looked_at {
            let known = leaves.entry(*leaf).or_insert_with(|| rows.clone());
            if Range::is_empty(known) {
                *known = rows.clone();
            } else if !rows.is_empty() {
                *known = known.start.min(rows.start)..known.end.max(rows.end);
            }
        }
        let group = self.block.row_groups().get(self.group);
        group.map_or(0, |group| self.block.bytes_of_parts(group, leaves.iter()))
    }

    /// How much was looked at so far, for `looked_at_since`.
    pub fn mark(&self) -> usize {
        self.looked_at.len()
    }

    pub fn looked_at_since(&self, mark: usize) -> Arc<[LeafRows]> {
        self.looked_at.get(mark..).unwrap_or_default().into()
    }

    pub fn look_at(&mut self, parts: &[LeafRows]) {
        self.looked_at.extend_from_slice(parts);
    }

    /// Fetched bytes and what was decoded.
    pub fn memory_bytes(&self) -> usize {
        let fetched = usize::try_from(self.fetched.cost().0).unwrap_or(usize::MAX);
        self.held.saturating_add(fetched)
    }

    /// Bytes that may still be taken.
    pub fn left(&self) -> usize {
        self.limit.saturating_sub(self.memory_bytes())
    }

    /// Counts what is kept from now on, `leaf` being what it was made of.
    pub fn hold(&mut self, leaf: usize, bytes: usize) -> Result<(), LoadError> {
        if bytes > self.left() {
            return Err(self.too_much(leaf));
        }
        self.take(leaf, bytes)?;
        self.held += bytes;
        Ok(())
    }

    fn take(&self, leaf: usize, bytes: usize) -> Result<(), LoadError> {
        match self.room.take(bytes) {
            true => Ok(()),
            false => Err(LoadError::NoRoom {
                file: self.file.clone(),
                column: self.leaf(leaf).map_or("", |leaf| &leaf.path).into(),
                bytes,
            }),
        }
    }

    /// What was held is there no more.
    pub fn release(&mut self, bytes: usize) {
        self.held -= bytes;
        self.room.give_back(bytes);
    }

    /// Counts what another query has decoded and this one keeps from being dropped.
    pub fn share(&self, leaf: usize, bytes: usize) -> Result<(), LoadError> {
        self.take(leaf, bytes)
    }

    /// What was decoded has become what is held.
    pub fn settle(&mut self) {
        self.room.give_back(std::mem::take(&mut self.passing));
    }

    /// Takes what decoding some rows of a leaf needs for the moment, about.
    fn pass(&mut self, leaf: usize, rows: &Range<u32>) -> Result<(), LoadError> {
        let group = self.block.row_groups().get(self.group);
        let chunk = group.and_then(|group| Some((group, group.chunks.get(leaf)?)));
        let Some((group, chunk)) = chunk else {
            return Ok(());
        };
        let all = u128::from(chunk.slots) * BYTES_PER_SLOT as u128;
        let share = all * (rows.len() as u128) / u128::from(group.rows.max(1));
        let bytes = usize::try_from(share).unwrap_or(usize::MAX);
        self.take(leaf, bytes)?;
        self.passing += bytes;
        Ok(())
    }

    /// Fails before an oversized dictionary is decompressed, unless there is room for it.
    fn admit_dictionary(&self, leaf: usize) -> Result<(), LoadError> {
        let group = self.block.row_groups().get(self.group);
        let chunk = group.and_then(|group| group.chunks.get(leaf));
        let bytes = chunk.map_or(0, oversized_bytes);
        if bytes > 0 {
            self.take(leaf, bytes)?;
            self.room.give_back(bytes);
        }
        Ok(())
    }

    /// After work on so many slots.
    pub async fn worked(&mut self, slots: usize) {
        self.slots += slots;
        if self.slots >= SLOTS_PER_PAUSE {
            self.slots = 0;
            (self.pause)().await;
        }
    }

    /// Reads what is not there yet of rows of some leaves, in as few requests as possible.
    pub async fn fetch(&mut self, leaves: &[usize], rows: Range<u32>) -> Result<(), LoadError> {
        let parts: Vec<_> = leaves.iter().map(|&leaf| (leaf, rows.clone())).collect();
        self.fetch_parts(&parts).await
    }

    /// The same with rows of their own for each leaf; no rows stand for the dictionary alone.
    pub async fn fetch_parts(&mut self, parts: &[(usize, Range<u32>)]) -> Result<(), LoadError> {
        let block = self.block.clone();
        let group = block.row_groups().get(self.group);
        let group = group.ok_or_else(|| self.no_rows())?;
        self.look_at(parts);
        let mut all = std::mem::take(&mut self.ahead);
        all.extend_from_slice(parts);
        let parts = &all[..];
        // Known before reading, though not exactly.
        let mut wanted = 0_u64;
        for (leaf, rows) in parts {
            let bytes = group.chunks.get(*leaf).map_or(0, |chunk| chunk.bytes);
            let share = u128::from(bytes) * (rows.len() as u128) / u128::from(group.rows.max(1));
            wanted = wanted.saturating_add(share as u64);
            if wanted > self.left() as u64 {
                return Err(self.too_much(*leaf));
            }
        }
        let fetched = &mut self.fetched;
        block
            .fetch_parts(group, parts, self.ranges, fetched)
            .await?;
        match (parts.last(), self.memory_bytes() > self.limit) {
            (Some((leaf, _)), true) => Err(self.too_much(*leaf)),
            _ => Ok(()),
        }
    }

    /// Decodes rows of a leaf that were fetched.
    pub async fn read(
        &mut self,
        leaf: usize,
        rows: Range<u32>,
        wanted: Wanted,
    ) -> Result<LeafData, LoadError> {
        self.decode(leaf, rows, wanted, true).await
    }

    /// The same for a leaf of strings, but a dictionary that can be read later is left to `strings_of`.
    pub async fn read_codes(
        &mut self,
        leaf: usize,
        rows: Range<u32>,
        wanted: Wanted,
    ) -> Result<LeafData, LoadError> {
        let needs_dictionary = self.unread_dictionaries(&[leaf]).is_empty();
        self.decode(leaf, rows, wanted, needs_dictionary).await
    }

    /// What the codes of `read_codes` stand for.
    pub fn strings_of(&mut self, leaf: usize, codes: &[u32]) -> Result<Strings, LoadError> {
        self.read_dictionaries(&self.unread_dictionaries(&[leaf]))?;
        let known = self.dictionaries.get(&leaf);
        let known = known.ok_or_else(|| self.corrupt(leaf, NO_DICTIONARY))?;
        match has_all(known, codes) {
            true => Ok(Strings::of_dictionary(known.clone())),
            false => Err(self.corrupt(leaf, UNKNOWN_CODE)),
        }
    }

    async fn decode(
        &mut self,
        leaf: usize,
        rows: Range<u32>,
        wanted: Wanted,
        needs_dictionary: bool,
    ) -> Result<LeafData, LoadError> {
        self.pass(leaf, &rows)?;
        let block = self.block.clone();
        let group = block.row_groups().get(self.group);
        let group = group.ok_or_else(|| self.no_rows())?;
        let column = block.column(group, leaf, &self.fetched);
        let column =
            column.ok_or_else(|| self.corrupt(leaf, "column is missing from the row group"))?;
        let mut budget = Budget::new(self.left());
        let read = column
            .read_wanted(rows, wanted, &mut budget, self.pause)
            .await;
        let mut page = match read {
            Ok(page) => page,
            Err(_) if budget.is_exceeded() => return Err(self.too_much(leaf)),
            Err(corrupt) => return Err(self.corrupt_at(corrupt)),
        };
        let mut dictionary = None;
        if needs_dictionary && let Values::Codes(codes) = &page.values {
            let known = match self.dictionaries.get(&leaf) {
                Some(known) => known.clone(),
                None => {
                    self.admit_dictionary(leaf)?;
                    let read = column.dictionary();
                    let read = read.map_err(|corrupt| self.corrupt_at(corrupt))?;
                    let read = read.ok_or_else(|| self.corrupt(leaf, NO_DICTIONARY))?;
                    self.keep_dictionary(leaf, &read)?;
                    read
                }
            };
            match &*known {
                Dictionary::Bytes(_) => {
                    if !has_all(&known, codes) {
                        return Err(self.corrupt(leaf, UNKNOWN_CODE));
                    }
                    dictionary = Some(known);
                }
                Dictionary::Numbers(_) => {
                    let values = known.resolve(codes);
                    page.values = values.ok_or_else(|| self.corrupt(leaf, UNKNOWN_CODE))?;
                }
            }
        }
        let slots = page.slots;
        self.worked(slots % SLOTS_PER_PAUSE).await;
        Ok(LeafData { page, dictionary })
    }

    fn keep_dictionary(
        &mut self,
        leaf: usize,
        dictionary: &Arc<Dictionary>,
    ) -> Result<(), LoadError> {
        self.hold(leaf, dictionary.memory_bytes())?;
        self.dictionaries.insert(leaf, dictionary.clone());
        self.fetched.leave_pages(self.ranges);
        Ok(())
    }

    /// A dictionary that was read before.
    pub fn known_dictionary(&self, leaf: usize) -> Option<&Arc<Dictionary>> {
        self.dictionaries.get(&leaf)
    }

    /// Those of some leaves that have a dictionary which was not read yet, and that can be read alone.
    pub fn unread_dictionaries(&self, leaves: &[usize]) -> Vec<usize> {
        let group = self.block.row_groups().get(self.group);
        let is_unread = |leaf: &usize| {
            let group = group.filter(|_| !self.dictionaries.contains_key(leaf));
            let chunk = group.and_then(|group| Some((group, group.chunks.get(*leaf)?)));
            chunk.is_some_and(|(group, chunk)| {
                let first = group.pages(chunk).first();
                first.is_some_and(|page| chunk.start < page.offset)
            })
        };
        leaves.iter().copied().filter(is_unread).collect()
    }

    /// Decodes dictionaries that were fetched.
    pub fn read_dictionaries(&mut self, leaves: &[usize]) -> Result<(), LoadError> {
        let block = self.block.clone();
        let group = block.row_groups().get(self.group);
        let group = group.ok_or_else(|| self.no_rows())?;
        for &leaf in leaves {
            self.admit_dictionary(leaf)?;
            let column = block.column(group, leaf, &self.fetched);
            let read = column.map_or(Ok(None), |column| column.dictionary());
            let read = read.map_err(|corrupt| self.corrupt_at(corrupt))?;
            if let Some(read) = read {
                self.keep_dictionary(leaf, &read)?;
            }
        }
        Ok(())
    }

    /// The dictionaries of leaves, read if they are not there yet; one request, or few. None where a leaf has none, or where only
    /// reading the values would tell.
    pub async fn dictionaries(
        &mut self,
        leaves: &[usize],
    ) -> Result<Vec<Option<Arc<Dictionary>>>, LoadError> {
        let unread = self.unread_dictionaries(leaves);
        let start = self.rows.start;
        // No rows: nothing but the dictionaries.
        self.fetch(&unread, start..start).await?;
        self.read_dictionaries(&unread)?;
        let known = |leaf| self.dictionaries.get(leaf).cloned();
        Ok(leaves.iter().map(known).collect())
    }
}

fn has_all(dictionary: &Dictionary, codes: &[u32]) -> bool {
    let highest = vivace_simd::wide(
        #[inline(always)]
        || {
            let mut highest = 0;
            for &code in codes {
                highest = highest.max(code);
            }
            highest
        },
    );
    codes.is_empty() || (highest as usize) < dictionary.len()
}

/// A column chunk as stored and as decompressed, if it is oversized; else 0.
fn oversized_bytes(chunk: &vivace_block_reader::Chunk) -> usize {
    match chunk.uncompressed > OVERSIZED_CHUNK_BYTES {
        true => chunk.uncompressed as usize + chunk.bytes.min(u32::MAX.into()) as usize,
        false => 0,
    }
}

impl Drop for Source<'_> {
    fn drop(&mut self) {
        self.room.give_back(self.passing);
    }
}
