//! Several parts of one file in one go.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Bytes;

use super::Local;
use crate::error::Error;
use crate::limits::RANGE_BYTES;

static ZEROS: [u8; 4096] = [0; 4096];

impl Local {
    /// Several ranges of a file, each whole, in their order.
    pub(crate) async fn get_ranges(
        &self,
        key: &str,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>, Error> {
        let lens = ranges
            .iter()
            .map(|range| range.end.saturating_sub(range.start));
        let asked = lens.fold(0, u64::saturating_add);
        if asked > RANGE_BYTES {
            return Err(Error::TooLarge {
                store: self.store.clone(),
                key: key.to_owned(),
                bytes: asked,
                limit: RANGE_BYTES,
            });
        }
        // Of the caller, who frees it, too.
        let buffer = Vec::with_capacity(usize::try_from(asked).unwrap_or(0));
        let wanted = ranges.to_vec();
        let read = move |path: &Path| read(path, &wanted, buffer);
        let bytes = self.blocking("read", key, read).await?;
        let got = bytes.len() as u64;
        if got < asked {
            return Err(Error::WrongLength {
                store: self.store.clone(),
                key: key.to_owned(),
                asked,
                got,
            });
        }
        let mut end = 0;
        let parts = ranges.iter().map(|range| {
            let start = end;
            end += (range.end.saturating_sub(range.start)) as usize;
            bytes.slice(start..end)
        });
        Ok(parts.collect())
    }
}

/// Ranges one behind the other, up to the first that is not whole.
fn read(path: &Path, ranges: &[Range<u64>], mut buffer: Vec<u8>) -> io::Result<Bytes> {
    let file = File::open(path)?;
    for range in ranges {
        let start = buffer.len();
        let len = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX);
        // This crate is optimized for size, where `resize` stores one byte at a time.
        for zeroed in (0..len).step_by(ZEROS.len()) {
            buffer.extend_from_slice(&ZEROS[..ZEROS.len().min(len - zeroed)]);
        }
        match file.read_exact_at(&mut buffer[start..], range.start) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                buffer.truncate(start);
                break;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(buffer.into())
}
