//! The loops for x86-64 with AVX2.

use std::arch::x86_64::*;

#[inline]
pub fn is_there() -> bool {
    is_x86_feature_detected!("avx2")
        && is_x86_feature_detected!("bmi1")
        && is_x86_feature_detected!("bmi2")
        && is_x86_feature_detected!("fma")
        && is_x86_feature_detected!("lzcnt")
        && is_x86_feature_detected!("popcnt")
}

/// `bits` gives one for each of the `LANES` integers of a vector.
#[inline]
#[target_feature(enable = "avx2")]
fn bitmap<T: Copy + Default + Into<u64>, const LANES: usize>(
    values: &[T],
    bits: impl Fn(__m256i) -> i32,
) -> Vec<u64> {
    const { assert!(size_of::<[T; LANES]>() == size_of::<__m256i>()) };
    let word = |values: &[T; 64]| {
        let mut word = 0;
        for (number, lanes) in values.as_chunks::<LANES>().0.iter().enumerate() {
            // SAFETY: the array is as large as a vector, and the load needs no alignment.
            let vector = unsafe { _mm256_loadu_si256(lanes.as_ptr().cast()) };
            word |= u64::from(bits(vector).cast_unsigned()) << (number * LANES);
        }
        word
    };
    let (whole, rest) = values.as_chunks::<64>();
    let mut words = Vec::with_capacity(values.len().div_ceil(64));
    for values in whole {
        words.push(word(values));
    }
    if !rest.is_empty() {
        let mut padded = [T::default(); 64];
        padded[..rest.len()].copy_from_slice(rest);
        words.push(word(&padded) & ((1 << rest.len()) - 1));
    }
    words
}

#[target_feature(enable = "avx2")]
pub fn between(values: &[u64], first: u64, more: u64) -> Vec<u64> {
    // Comparisons are signed: both sides are moved by half of all numbers.
    let first = _mm256_set1_epi64x(first.cast_signed() ^ i64::MIN);
    let more = _mm256_set1_epi64x(more.cast_signed() ^ i64::MIN);
    bitmap::<_, 4>(values, |values| {
        let is_beyond = _mm256_cmpgt_epi64(_mm256_sub_epi64(values, first), more);
        _mm256_movemask_pd(_mm256_castsi256_pd(is_beyond)) ^ 0b1111
    })
}

#[target_feature(enable = "avx2")]
pub fn equal(values: &[u8], wanted: u8) -> Vec<u64> {
    let wanted = _mm256_set1_epi8(wanted.cast_signed());
    bitmap::<_, 32>(values, |values| {
        _mm256_movemask_epi8(_mm256_cmpeq_epi8(values, wanted))
    })
}

#[target_feature(enable = "avx2")]
pub fn equal_codes(codes: &[u32], wanted: u32) -> Vec<u64> {
    let wanted = _mm256_set1_epi32(wanted.cast_signed());
    bitmap::<_, 8>(codes, |codes| {
        _mm256_movemask_ps(_mm256_castsi256_ps(_mm256_cmpeq_epi32(codes, wanted)))
    })
}

#[target_feature(enable = "avx2")]
pub fn look_up(numbers: &[u32], set: &[u64]) -> Vec<u64> {
    let halves = _mm256_set1_epi32(i32::try_from(set.len() * 2).unwrap_or(i32::MAX));
    bitmap::<_, 8>(numbers, |numbers| {
        let half = _mm256_srli_epi32::<5>(numbers);
        let is_within = _mm256_cmpgt_epi32(halves, half);
        let (none, base) = (_mm256_setzero_si256(), set.as_ptr().cast());
        // SAFETY: only lanes of the mask are read. Their indexes are below 2^27, so not negative, and below the number of 32-bit halves of `set`.
        let found = unsafe { _mm256_mask_i32gather_epi32::<4>(none, base, half, is_within) };
        let to_sign = _mm256_andnot_si256(numbers, _mm256_set1_epi32(31));
        _mm256_movemask_ps(_mm256_castsi256_ps(_mm256_sllv_epi32(found, to_sign)))
    })
}

#[target_feature(enable = "avx2,bmi1,bmi2,fma,lzcnt,popcnt")]
pub fn wide<T>(work: impl FnOnce() -> T) -> T {
    work()
}
