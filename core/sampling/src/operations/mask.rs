//! Replaces the IDs in a name by `*`.

use xxhash_rust::xxh64::xxh64;

use crate::operations::name::MAX_NAME_BYTES;
use crate::operations::random::looks_random;

const UUID_BYTES: usize = 36;
const MIN_DIGITS: usize = 4;
const MIN_HEX_BYTES: usize = 8;
const MIN_TOKEN_BYTES: usize = 20;

/// Of the masked name, which has at most `MAX_NAME_BYTES`.
pub(crate) fn hash(name: &str) -> u64 {
    if !name
        .bytes()
        .fold(false, |any, one| any | one.is_ascii_digit())
    {
        return xxh64(name.as_bytes(), 0);
    }
    // Masking makes no name longer.
    let (mut masked, mut length) = ([0; MAX_NAME_BYTES], 0);
    pieces(name, |piece| {
        masked[length..length + piece.len()].copy_from_slice(piece.as_bytes());
        length += piece.len();
    });
    xxh64(&masked[..length], 0)
}

/// Sets `masked` to a name with `*` for each ID in it. It finds more IDs than the keys of operations do, which are stored and cannot change.
pub fn mask_ids(name: &str, masked: &mut String) {
    masked.clear();
    pieces_with(name, looks_random, |piece| masked.push_str(piece));
}

/// Gives the masked name piece by piece. Every ID has a digit.
pub(crate) fn pieces(name: &str, emit: impl FnMut(&str)) {
    pieces_with(name, |_| false, emit);
}

fn pieces_with(name: &str, is_id: impl Fn(&[u8]) -> bool, mut emit: impl FnMut(&str)) {
    let bytes = name.as_bytes();
    let (mut emitted, mut at) = (0, 0);
    let mut mask = |start: usize, end: usize| {
        emit(&name[emitted..start]);
        emit("*");
        emitted = end;
    };
    while at < bytes.len() {
        let word = run(&bytes[at..], u8::is_ascii_alphanumeric);
        let end = at + word.len();
        if word.len() == 8 && is_uuid(&bytes[at..]) {
            mask(at, at + UUID_BYTES);
            at += UUID_BYTES;
            continue;
        }
        let digits = word.iter().filter(|one| one.is_ascii_digit()).count();
        let is_segment =
            || bytes[..at].ends_with(b"/") && matches!(bytes.get(end), None | Some(b'/' | b'?'));
        if digits > 0
            && (digits == word.len() && is_segment()
                || word.len() >= MIN_HEX_BYTES && word.iter().all(u8::is_ascii_hexdigit)
                || word.len() >= MIN_TOKEN_BYTES && digits >= 2)
            || is_id(word)
        {
            mask(at, end);
        } else if digits >= MIN_DIGITS {
            while at < end {
                let number = run(&bytes[at..], u8::is_ascii_digit).len();
                if number >= MIN_DIGITS {
                    mask(at, at + number);
                }
                at += number + 1;
            }
        }
        at = end + 1;
    }
    emit(&name[emitted..]);
}

fn run(bytes: &[u8], belongs: impl Fn(&u8) -> bool) -> &[u8] {
    &bytes[..bytes.iter().take_while(|one| belongs(one)).count()]
}

fn is_uuid(bytes: &[u8]) -> bool {
    let fits = |(at, byte): (usize, &u8)| match at {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    bytes
        .get(..UUID_BYTES)
        .is_some_and(|id| id.iter().enumerate().all(fits) && id.iter().any(u8::is_ascii_digit))
}
