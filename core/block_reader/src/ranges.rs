//! Where bytes come from.

use std::io;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::try_join_all;

use crate::kept::KeptPages;
use crate::limits::REQUEST_BYTES;

/// Reads of `data.parquet` of one block.
#[async_trait(?Send)]
pub trait Ranges {
    /// What a request costs, in bytes that could be read in its place: ranges with less between them are read as one.
    fn request_bytes(&self) -> u64 {
        REQUEST_BYTES
    }

    /// Where decompressed pages are kept for whoever reads them next.
    fn kept_pages(&self) -> Option<&dyn KeptPages> {
        None
    }

    /// The bytes of a range, all of them: a shorter answer is taken for a truncated file.
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes>;

    /// Several ranges, in order. Unless implemented otherwise, all are under way at the same time.
    async fn read_many(&self, ranges: &[Range<u64>]) -> io::Result<Vec<Bytes>> {
        try_join_all(ranges.iter().map(|range| self.read(range.clone()))).await
    }
}

/// A file in memory.
#[async_trait(?Send)]
impl Ranges for Bytes {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let len = self.len();
        let at = |offset: u64| usize::try_from(offset).unwrap_or(len).min(len);
        Ok(self.slice(at(range.start)..at(range.end).max(at(range.start))))
    }
}
