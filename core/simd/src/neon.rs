//! The loops for little-endian arm64, where every CPU has NEON.
//!
//! NEON has no instruction that takes one bit from each lane. So each loop narrows its results to one byte a value, and [`bitmap`]
//! adds up the weights of those bytes.

use std::arch::aarch64::*;
use std::array::from_fn;

/// `matches` gives a byte of all ones or all zeros for each of 16 values.
#[inline]
#[target_feature(enable = "neon")]
fn bitmap<T: Copy + Default>(values: &[T], matches: impl Fn(&[T; 16]) -> uint8x16_t) -> Vec<u64> {
    let weights = vreinterpretq_u8_u64(vdupq_n_u64(0x8040_2010_0804_0201));
    let mut words = Vec::with_capacity(values.len().div_ceil(64));
    let (whole, rest) = values.as_chunks::<64>();
    let mut padded = [T::default(); 64];
    padded[..rest.len()].copy_from_slice(rest);
    // One call of `matches` in the source lets the compiler inline it.
    for values in whole.iter().chain((!rest.is_empty()).then_some(&padded)) {
        let mut bits = [weights; 4];
        for (bits, values) in bits.iter_mut().zip(values.as_chunks::<16>().0) {
            *bits = vandq_u8(*bits, matches(values));
        }
        let nibbles = vpaddq_u8(vpaddq_u8(bits[0], bits[1]), vpaddq_u8(bits[2], bits[3]));
        let bytes = vpaddq_u8(nibbles, nibbles);
        words.push(vgetq_lane_u64::<0>(vreinterpretq_u64_u8(bytes)));
    }
    if let Some(last) = words.get_mut(whole.len()) {
        *last &= (1 << rest.len()) - 1;
    }
    words
}

/// Returns the lowest byte of each lane.
#[inline]
#[target_feature(enable = "neon")]
fn low_bytes(lanes: [uint32x4_t; 4]) -> uint8x16_t {
    let [a, b, c, d] = lanes.map(|lanes| vreinterpretq_u16_u32(lanes));
    let (first, second) = (vuzp1q_u16(a, b), vuzp1q_u16(c, d));
    vuzp1q_u8(vreinterpretq_u8_u16(first), vreinterpretq_u8_u16(second))
}

#[inline]
fn load(numbers: &[u32; 16]) -> [uint32x4_t; 4] {
    // SAFETY: both types are 64 bytes of integers, for which any bits are valid.
    unsafe { std::mem::transmute(*numbers) }
}

#[target_feature(enable = "neon")]
pub fn between(values: &[u64], first: u64, more: u64) -> Vec<u64> {
    let (first, more) = (vdupq_n_u64(first), vdupq_n_u64(more));
    let within = |pair| vreinterpretq_u32_u64(vcleq_u64(vsubq_u64(pair, first), more));
    bitmap(values, |values| {
        // SAFETY: both types are 128 bytes of integers, for which any bits are valid.
        let pairs: [uint64x2_t; 8] = unsafe { std::mem::transmute(*values) };
        let four = |at: usize| vuzp1q_u32(within(pairs[2 * at]), within(pairs[2 * at + 1]));
        low_bytes(from_fn(four))
    })
}

#[target_feature(enable = "neon")]
pub fn equal(values: &[u8], wanted: u8) -> Vec<u64> {
    let wanted = vdupq_n_u8(wanted);
    bitmap(values, |values| {
        // SAFETY: the array is as large as a vector, and the load needs no alignment.
        vceqq_u8(unsafe { vld1q_u8(values.as_ptr()) }, wanted)
    })
}

#[target_feature(enable = "neon")]
pub fn equal_codes(codes: &[u32], wanted: u32) -> Vec<u64> {
    let wanted = vdupq_n_u32(wanted);
    bitmap(codes, |codes| {
        low_bytes(load(codes).map(|codes| vceqq_u32(codes, wanted)))
    })
}

/// NEON cannot gather from memory, but looks bytes up in a table of registers. So only a set that fits there gets vector instructions.
#[target_feature(enable = "neon")]
pub fn look_up(numbers: &[u32], set: &[u64]) -> Vec<u64> {
    let mut table = [0_u64; 32];
    // The last word stays zero: the offsets of all larger numbers saturate to its last byte.
    if set.len() >= table.len() {
        return crate::portable::look_up(numbers, set);
    }
    table[..set.len()].copy_from_slice(set);
    // SAFETY: both types are 256 bytes of integers, for which any bits are valid.
    let quarters: [uint8x16x4_t; 4] = unsafe { std::mem::transmute(table) };
    bitmap(numbers, |numbers| {
        let numbers @ [a, b, c, d] = load(numbers);
        let first = vqshrn_high_n_u32::<3>(vqshrn_n_u32::<3>(a), b);
        let second = vqshrn_high_n_u32::<3>(vqshrn_n_u32::<3>(c), d);
        let mut offsets = vqmovn_high_u16(vqmovn_u16(first), second);
        let mut found = vdupq_n_u8(0);
        for quarter in quarters {
            // An offset beyond the quarter leaves its lane as it is.
            found = vqtbx4q_u8(found, quarter, offsets);
            offsets = vsubq_u8(offsets, vdupq_n_u8(64));
        }
        let shifts = vreinterpretq_s8_u8(vandq_u8(low_bytes(numbers), vdupq_n_u8(7)));
        vtstq_u8(found, vshlq_u8(vdupq_n_u8(1), shifts))
    })
}

/// All code is compiled with NEON already.
#[inline]
#[target_feature(enable = "neon")]
pub fn wide<T>(work: impl FnOnce() -> T) -> T {
    work()
}
