//! What the tests share.

use fastrand::Rng;

/// A few random edits, with bytes that matter to the parsers.
pub fn mutated(rng: &mut Rng, original: &[u8]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..rng.usize(1..4) {
        let at = rng.usize(..=bytes.len());
        let byte = match rng.bool() {
            true => rng.u8(..),
            false => rng.choice(*b".:_=- \"{}[],e09Aa\n").unwrap(),
        };
        match rng.u8(..8) {
            0 => bytes.truncate(at),
            1 | 2 if at < bytes.len() => drop(bytes.remove(at)),
            3..=5 if at < bytes.len() => bytes[at] = byte,
            _ => bytes.insert(at, byte),
        }
    }
    bytes
}
