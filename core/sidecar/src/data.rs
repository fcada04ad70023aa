//! Reads `data.parquet` for the build pass, which needs most columns of one row group after the other.

use std::cell::{Cell, RefCell};
use std::io;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use foldhash::HashMap;
use vivace_block_reader::{KeptPage, KeptPages, Ranges};

use crate::limits::{DICTIONARY_BYTES, PREFETCH_BYTES};

/// One row group: read in a single request unless it is large, with each dictionary decompressed once for all of its chunks.
pub(crate) struct RowGroupData<'d> {
    data: &'d dyn Ranges,
    /// Its offset and its bytes.
    prefetched: Option<(u64, Bytes)>,
    dictionaries: RefCell<HashMap<u64, KeptPage>>,
    dictionary_bytes: Cell<usize>,
}

impl<'d> RowGroupData<'d> {
    pub async fn open(data: &'d dyn Ranges, range: Range<u64>) -> io::Result<Self> {
        let prefetched = match range.end.saturating_sub(range.start) {
            1..=PREFETCH_BYTES => Some((range.start, data.read(range).await?)),
            _ => None,
        };
        Ok(Self {
            data,
            prefetched,
            dictionaries: RefCell::default(),
            dictionary_bytes: Cell::new(0),
        })
    }

    pub fn memory_bytes(&self) -> usize {
        let prefetched = self.prefetched.as_ref().map_or(0, |(_, bytes)| bytes.len());
        prefetched + self.dictionary_bytes.get()
    }
}

#[async_trait(?Send)]
impl Ranges for RowGroupData<'_> {
    fn request_bytes(&self) -> u64 {
        match self.prefetched {
            Some(_) => 0,
            None => self.data.request_bytes(),
        }
    }

    fn kept_pages(&self) -> Option<&dyn KeptPages> {
        Some(self)
    }

    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        if let Some((start, bytes)) = &self.prefetched
            && let Some(from) = range.start.checked_sub(*start)
            && let Some(to) = range.end.checked_sub(*start)
            && from <= to
            && to <= bytes.len() as u64
        {
            return Ok(bytes.slice(from as usize..to as usize));
        }
        self.data.read(range).await
    }
}

impl KeptPages for RowGroupData<'_> {
    fn get(&self, offset: u64) -> Option<KeptPage> {
        self.dictionaries.borrow().get(&offset).cloned()
    }

    fn put(&self, offset: u64, page: KeptPage) {
        let bytes = self.dictionary_bytes.get() + page.memory_bytes();
        let mut dictionaries = self.dictionaries.borrow_mut();
        if bytes <= DICTIONARY_BYTES && dictionaries.insert(offset, page).is_none() {
            self.dictionary_bytes.set(bytes);
        }
    }

    fn most_bytes(&self) -> usize {
        DICTIONARY_BYTES
    }
}
