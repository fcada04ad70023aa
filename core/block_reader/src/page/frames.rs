//! Decompresses the zstd frames of a page.
//!
//! Vivace compresses levels as frames of their own, which up to 30 sibling columns share. Each thread caches the latest of them.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, Cursor};

use zstd::bulk::Decompressor;
use zstd::zstd_safe::find_frame_compressed_size;

use crate::limits::{CACHED_FRAME_BYTES, CACHED_FRAMES};

thread_local! {
    /// Creating a decompressor takes longer than decompressing a small page, and a trace takes some 70 pages.
    static DECODER: RefCell<Option<FrameDecoder>> = const { RefCell::new(None) };
}

struct FrameDecoder {
    decompressor: Decompressor<'static>,
    /// The least recently used is first.
    cache: VecDeque<Frame>,
    cached_bytes: usize,
}

/// A frame's compressed bytes, followed by its content.
struct Frame {
    bytes: Vec<u8>,
    compressed_len: usize,
}

/// Appends the content of one or several frames, up to the capacity of `out`.
pub(super) fn decompress(mut bytes: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    DECODER.with_borrow_mut(|kept| {
        let mut decoder = match kept.take() {
            Some(decoder) => decoder,
            None => FrameDecoder {
                decompressor: Decompressor::new()?,
                cache: VecDeque::new(),
                cached_bytes: 0,
            },
        };
        // The first frame has the repetition levels, unless it is the only one.
        if let Ok(len) = find_frame_compressed_size(bytes)
            && len < bytes.len()
        {
            decoder.append_cached(&bytes[..len], out)?;
            bytes = &bytes[len..];
        }
        decoder.append(bytes, out)?;
        // After an error the decoder is dropped.
        *kept = Some(decoder);
        Ok(())
    })
}

impl FrameDecoder {
    fn append(&mut self, frames: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        let end = out.len() as u64;
        let mut cursor = Cursor::new(out);
        cursor.set_position(end);
        self.decompressor
            .decompress_to_buffer(frames, &mut cursor)
            .map(drop)
    }

    fn append_cached(&mut self, compressed: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        let (start, compressed_len) = (out.len(), compressed.len());
        let found = self
            .cache
            .iter()
            .rposition(|frame| frame.bytes[..frame.compressed_len] == *compressed);
        if let Some(frame) = found.and_then(|at| self.cache.remove(at)) {
            out.extend_from_slice(&frame.bytes[compressed_len..]);
            self.cache.push_back(frame);
            return Ok(());
        }
        self.append(compressed, out)?;
        let len = compressed_len + out.len() - start;
        if len <= CACHED_FRAME_BYTES / 8 {
            self.cached_bytes += len;
            self.cache.push_back(Frame {
                bytes: [compressed, &out[start..]].concat(),
                compressed_len,
            });
        }
        while (self.cached_bytes > CACHED_FRAME_BYTES || self.cache.len() > CACHED_FRAMES)
            && let Some(oldest) = self.cache.pop_front()
        {
            self.cached_bytes -= oldest.bytes.len();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_that_share_a_frame_keep_their_content_and_the_cache_its_limits() {
        for round in 0..2000_usize {
            // Frames of equal length and different content recur, in turn before and after their eviction.
            let number = round * round % 211;
            let levels = vec![number as u8; [10, 20_000, CACHED_FRAME_BYTES][number % 3]];
            let parts = [&levels[..], &round.to_le_bytes()];
            let page = parts
                .map(|part| zstd::bulk::compress(part, 1).unwrap())
                .concat();
            let mut out = Vec::with_capacity(levels.len() + 8);
            decompress(&page, &mut out).unwrap();
            assert!(out == parts.concat(), "{round}");
            DECODER.with_borrow(|decoder| {
                let cache = &decoder.as_ref().unwrap().cache;
                let bytes: usize = cache.iter().map(|frame| frame.bytes.len()).sum();
                assert!(bytes <= CACHED_FRAME_BYTES && (1..=CACHED_FRAMES).contains(&cache.len()));
            });
        }
    }
}
