//! Compression of pages.

use bytes::Bytes;
use vivace_pause::Pause;
use zstd::stream::raw::{Decoder, InBuffer, Operation as _, OutBuffer};

use crate::error::Malformed;
use crate::limits::{MAX_PAGE_BYTES, TRUSTED_PAGE_BYTES};
use crate::thrift::Decoded;

/// How the pages of a chunk are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Codec {
    None,
    Snappy,
    Zstd,
}

/// Pages of at most this size are decompressed at once; of larger ones that much between two looks.
const WHOLE_BYTES: usize = 128 << 10;

/// Three bytes of Snappy make at most 64: what claims more is not worth memory.
const SNAPPY_MOST: usize = 22;

impl Codec {
    /// Exactly `len` bytes.
    pub(crate) fn decompress(self, bytes: &Bytes, len: usize) -> Decoded<Bytes> {
        if len > MAX_PAGE_BYTES {
            return Err(Malformed::new(format!(
                "page of {len} bytes exceeds the limit of {MAX_PAGE_BYTES} bytes"
            )));
        }
        let out = match self {
            Self::None => bytes.clone(),
            Self::Snappy => {
                if snap::raw::decompress_len(bytes).ok() != Some(len)
                    || len > bytes.len().saturating_mul(SNAPPY_MOST)
                {
                    return Err(Malformed::new("SNAPPY page size does not match its header"));
                }
                let mut out = vec![0; len];
                snap::raw::Decoder::new()
                    .decompress(bytes, &mut out)
                    .map_err(|error| Malformed::new(format!("corrupt SNAPPY page: {error}")))?;
                out.into()
            }
            Self::Zstd if len > TRUSTED_PAGE_BYTES => {
                return self.decompress_until(bytes, len, |_| false);
            }
            Self::Zstd => {
                let mut out = Vec::with_capacity(len);
                super::frames::decompress(bytes, &mut out)
                    .map_err(|error| Malformed::new(format!("corrupt ZSTD page: {error}")))?;
                out.into()
            }
        };
        if out.len() != len {
            return Err(Malformed::new(format!(
                "page has {} bytes, but its header says {len}",
                out.len()
            )));
        }
        Ok(out)
    }
}

impl Codec {
    /// The beginning of what `decompress` gives, up to some bytes after which `is_enough` is satisfied; or all of it.
    pub(crate) fn decompress_until(
        self,
        bytes: &Bytes,
        len: usize,
        mut is_enough: impl FnMut(&[u8]) -> bool,
    ) -> Decoded<Bytes> {
        if self != Self::Zstd || len <= WHOLE_BYTES || len > MAX_PAGE_BYTES {
            return self.decompress(bytes, len);
        }
        let mut unpacking = Unpacking::new(bytes, len)?;
        while unpacking.step()? {
            if is_enough(&unpacking.out) {
                return Ok(unpacking.out.into());
            }
        }
        unpacking.finish()
    }

    /// What `decompress` gives; `pause` is awaited after some of it each time.
    pub(crate) async fn decompress_with_pauses(
        self,
        bytes: &Bytes,
        len: usize,
        pause: Pause,
    ) -> Decoded<Bytes> {
        if self != Self::Zstd || len <= WHOLE_BYTES || len > MAX_PAGE_BYTES {
            return self.decompress(bytes, len);
        }
        let mut unpacking = Unpacking::new(bytes, len)?;
        unpacking.out.reserve_exact(len.min(TRUSTED_PAGE_BYTES));
        while unpacking.step()? {
            pause().await;
        }
        unpacking.finish()
    }
}

/// A zstd page that is decompressed bit by bit.
struct Unpacking<'b> {
    decoder: Decoder<'static>,
    input: InBuffer<'b>,
    /// What came in the last step.
    part: Vec<u8>,
    out: Vec<u8>,
    /// Bytes that there should be.
    len: usize,
}

pub(super) fn broken(error: std::io::Error) -> Malformed {
    Malformed::new(format!("corrupt ZSTD page: {error}"))
}

impl<'b> Unpacking<'b> {
    fn new(bytes: &'b [u8], len: usize) -> Decoded<Self> {
        Ok(Self {
            decoder: Decoder::new().map_err(broken)?,
            input: InBuffer::around(bytes),
            part: Vec::with_capacity(WHOLE_BYTES),
            out: Vec::new(),
            len,
        })
    }

    /// Makes some bytes more. False: there are no more.
    fn step(&mut self) -> Decoded<bool> {
        self.part.clear();
        let mut output = OutBuffer::around(&mut self.part);
        let hint = self.decoder.run(&mut self.input, &mut output);
        let hint = hint.map_err(broken)?;
        self.out.extend_from_slice(&self.part);
        if self.out.len() > self.len {
            return Err(Malformed::new(format!(
                "page is larger than the {} bytes declared in its header",
                self.len
            )));
        }
        let is_read = self.input.pos == self.input.src.len();
        Ok(!is_read || (hint > 0 && !self.part.is_empty()))
    }

    fn finish(self) -> Decoded<Bytes> {
        if self.out.len() != self.len {
            return Err(Malformed::new(format!(
                "page has {} bytes, but its header says {}",
                self.out.len(),
                self.len
            )));
        }
        Ok(self.out.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bytes that don't repeat much.
    fn body(len: usize) -> Vec<u8> {
        let mut state = 1_u32;
        let next = |_| {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (state >> 28) as u8
        };
        (0..len).map(next).collect()
    }

    #[test]
    fn the_beginning_of_a_large_page() {
        let body = body(3_000_000);
        let pressed = Bytes::from(zstd::bulk::compress(&body, 3).unwrap());
        for wanted in [0, 1, 200_000, 2_999_999] {
            let enough = |out: &[u8]| out.len() >= wanted;
            let out = Codec::Zstd
                .decompress_until(&pressed, body.len(), enough)
                .unwrap();
            assert!(out.len() >= wanted && out.len() <= wanted + 2 * WHOLE_BYTES);
            assert_eq!(out, body[..out.len()]);
        }
        let whole = Codec::Zstd.decompress_until(&pressed, body.len(), |_| false);
        assert_eq!(whole.unwrap(), body);
        // Not as long as the header says, cut off, and no zstd at all.
        for (bytes, len) in [
            (pressed.clone(), body.len() + 1),
            (pressed.clone(), body.len() - 1),
            (pressed.slice(..pressed.len() - 9), body.len()),
            (Bytes::from(body.clone()), body.len()),
        ] {
            assert!(
                Codec::Zstd
                    .decompress_until(&bytes, len, |_| false)
                    .is_err()
            );
        }
    }

    #[test]
    fn pages_beyond_the_trusted_size_are_read_if_their_bytes_are_there() {
        let frame = zstd::bulk::compress(&vec![7; 1 << 20], 1).unwrap();
        let len = TRUSTED_PAGE_BYTES + (1 << 20);
        let page = Codec::Zstd.decompress(&frame.repeat(len >> 20).into(), len);
        let page = page.unwrap();
        assert_eq!((page.len(), page.last()), (len, Some(&7)));
        let claimed = Codec::Zstd.decompress(&frame.into(), MAX_PAGE_BYTES);
        assert!(claimed.is_err());
    }

    /// Several frames are one page.
    #[test]
    fn frames_one_after_the_other() {
        let body = body(1_000_000);
        let mut pressed = zstd::bulk::compress(&body[..300_000], 3).unwrap();
        pressed.extend(zstd::bulk::compress(&body[300_000..], 3).unwrap());
        let pressed = Bytes::from(pressed);
        let out = Codec::Zstd.decompress_until(&pressed, body.len(), |out| out.len() > 600_000);
        let out = out.unwrap();
        assert_eq!(out, body[..out.len()]);
        let whole = Codec::Zstd.decompress_until(&pressed, body.len(), |_| false);
        assert_eq!(whole.unwrap(), body);
    }
}
