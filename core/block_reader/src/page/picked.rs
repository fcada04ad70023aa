//! Some texts of a large dictionary, without the memory for all of them.

use std::io::{self, BufReader, Read as _};

use bytes::Bytes;
use zstd::stream::read::Decoder;

use super::codec::broken;
use super::header::Header;
use super::raw::dictionary_body;
use crate::thrift::Decoded;
use crate::values::{BytesDictionary, Dictionary};

/// The zstd page of texts whose header `bytes` begin with, up to the highest of `codes`. The texts of other codes are empty.
pub(crate) fn picked_entries(header: Header, bytes: &Bytes, codes: &[u32]) -> Decoded<Dictionary> {
    let body = dictionary_body(bytes, &header)?;
    let mut codes = codes.to_vec();
    codes.sort_unstable();
    codes.dedup();
    let count = codes.last().map_or(0, |code| *code as usize + 1);
    let count = count.min(header.values);
    let page = pick(&body, header.uncompressed, count, &codes).map_err(broken)?;
    BytesDictionary::parse(page.into(), count).map(Dictionary::Bytes)
}

/// The first `count` entries of a page of `len` bytes. `codes` ascend.
fn pick(body: &[u8], len: usize, count: usize, codes: &[u32]) -> io::Result<Vec<u8>> {
    let mut page = BufReader::new(Decoder::with_buffer(body)?.take(len as u64));
    let (mut codes, mut out) = (codes.iter().peekable(), Vec::new());
    for code in 0..count {
        let mut prefix = [0; 4];
        page.read_exact(&mut prefix)?;
        let length = u64::from(u32::from_le_bytes(prefix));
        let mut text = page.by_ref().take(length);
        let read = if codes.next_if(|next| **next as usize == code).is_some() {
            out.extend(prefix);
            text.read_to_end(&mut out)? as u64
        } else {
            out.extend([0; 4]);
            io::copy(&mut text, &mut io::sink())?
        };
        if read != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn only_the_texts_of_the_codes_are_kept(
            texts in vec(vec(any::<u8>(), 0..40), 20),
            codes in btree_set(0..20_u32, 0..6),
            damage in any::<(usize, u8)>(),
        ) {
            let whole: BytesDictionary = texts.iter().collect();
            let mut page = whole.concatenated().0.to_vec();
            let codes = Vec::from_iter(codes);
            let picked = |page: &[u8], len| pick(&zstd::bulk::compress(page, 1)?, len, 20, &codes);
            let found = BytesDictionary::parse(picked(&page, page.len())?.into(), 20)?;
            for (code, text) in (0..).zip(&texts) {
                let expected = if codes.contains(&code) { &text[..] } else { &[] };
                prop_assert_eq!(found.get(code), Some(expected));
            }
            prop_assert!(picked(&page, page.len() - 1).is_err());
            let at = damage.0 % page.len();
            page[at] = damage.1;
            prop_assert!(picked(&page, page.len()).map_or(0, |out| out.len()) <= page.len());
        }
    }
}
