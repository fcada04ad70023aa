//! Blocks in memory, and what tests compare.
#![allow(dead_code, reason = "each test uses some of it")]

pub mod canonical;
pub mod conformance;
pub mod load;
pub mod random;
pub mod rewrite;
pub mod written;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use vivace_block_reader::{KeptPage, KeptPages, Ranges};

/// A file in memory, which counts what is asked of it.
pub struct Memory {
    pub bytes: Bytes,
    pub requests: Cell<u32>,
    /// Times that something was asked for, however many requests at once.
    pub steps: Cell<u32>,
    pub bytes_read: Cell<u64>,
}

impl Memory {
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self {
            bytes: bytes.into(),
            requests: Cell::new(0),
            steps: Cell::new(0),
            bytes_read: Cell::new(0),
        }
    }
}

impl Memory {
    fn slice(&self, range: Range<u64>) -> Bytes {
        self.requests.set(self.requests.get() + 1);
        let len = self.bytes.len() as u64;
        let (start, end) = (range.start.min(len), range.end.min(len));
        self.bytes_read.set(self.bytes_read.get() + end - start);
        self.bytes.slice(start as usize..end as usize)
    }
}

#[async_trait(?Send)]
impl Ranges for Memory {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        self.steps.set(self.steps.get() + 1);
        Ok(self.slice(range))
    }

    async fn read_many(&self, ranges: &[Range<u64>]) -> io::Result<Vec<Bytes>> {
        self.steps.set(self.steps.get() + 1);
        Ok(ranges
            .iter()
            .map(|range| self.slice(range.clone()))
            .collect())
    }
}

/// A file of which decompressed pages are kept.
pub struct Keeping<'m> {
    pub file: &'m Memory,
    pages: RefCell<HashMap<u64, KeptPage>>,
}

impl<'m> Keeping<'m> {
    pub fn new(file: &'m Memory) -> Self {
        let pages = RefCell::default();
        Self { file, pages }
    }
}

impl KeptPages for Keeping<'_> {
    fn get(&self, offset: u64) -> Option<KeptPage> {
        self.pages.borrow().get(&offset).cloned()
    }

    fn most_bytes(&self) -> usize {
        32 << 20
    }

    fn put(&self, offset: u64, page: KeptPage) {
        self.pages.borrow_mut().insert(offset, page);
    }
}

#[async_trait(?Send)]
impl Ranges for Keeping<'_> {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        self.file.read(range).await
    }

    /// As of files of this machine.
    fn request_bytes(&self) -> u64 {
        16 << 10
    }

    fn kept_pages(&self) -> Option<&dyn KeptPages> {
        Some(self)
    }
}
