//! Hot loops with vector instructions; see README.md. Bitmaps have bit `n % 64` of word `n / 64` for value `n`, and zeros behind the last.

#![allow(unsafe_code, reason = "instructions that not every CPU has")]

#[cfg(target_arch = "x86_64")]
mod avx2;
#[cfg(all(target_arch = "aarch64", target_endian = "little"))]
mod neon;
mod portable;

/// Calls the loop of a name that suits the CPU.
macro_rules! chosen {
    ($name:ident($($argument:expr),*)) => {{
        #[cfg(target_arch = "x86_64")]
        if avx2::is_there() {
            // SAFETY: the CPU has all features that the functions of this module are compiled with; they ask for nothing else.
            return unsafe { avx2::$name($($argument),*) };
        }
        #[cfg(all(target_arch = "aarch64", target_endian = "little"))]
        if std::arch::is_aarch64_feature_detected!("neon") {
            // SAFETY: the functions of this module ask for nothing but NEON.
            return unsafe { neon::$name($($argument),*) };
        }
        portable::$name($($argument),*)
    }};
}

/// Which values are `first` or one of the `more` numbers after it. Counting wraps, so it serves numbers with a sign as well.
pub fn between(values: &[u64], first: u64, more: u64) -> Vec<u64> {
    chosen!(between(values, first, more))
}

/// Which bytes are equal to one.
pub fn equal(values: &[u8], wanted: u8) -> Vec<u64> {
    chosen!(equal(values, wanted))
}

/// Which dictionary codes are equal to one.
pub fn equal_codes(codes: &[u32], wanted: u32) -> Vec<u64> {
    chosen!(equal_codes(codes, wanted))
}

/// Which numbers are in a bitmap.
pub fn look_up(numbers: &[u32], set: &[u64]) -> Vec<u64> {
    chosen!(look_up(numbers, set))
}

/// Does some work with all instructions that the loops here use, as far as it is inlined.
#[inline]
pub fn wide<T>(work: impl FnOnce() -> T) -> T {
    chosen!(wide(work))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Mostly near the places where numbers wrap.
    fn number() -> impl Strategy<Value = u64> {
        let near = |middle: u64| {
            (0..8_u64).prop_map(move |step| middle.wrapping_add(step).wrapping_sub(4))
        };
        prop_oneof![near(0), near(1 << 63), any::<u64>()]
    }

    #[test]
    fn bits_stand_in_order() {
        assert_eq!(between(&[u64::MAX, 0, 1, 2], u64::MAX, 2), [0b0111]);
        assert_eq!(equal(&[7; 65], 7), [u64::MAX, 1]);
        assert_eq!(look_up(&[0, 65, 1, 999], &[1, 2]), [0b0011]);
    }

    proptest! {
        #[test]
        fn ranges(values in vec(number(), 0..300), first in number(), more in number()) {
            prop_assert_eq!(between(&values, first, more), portable::between(&values, first, more));
        }

        #[test]
        fn bytes(values in vec(126..130_u8, 0..300), wanted in 126..130_u8) {
            prop_assert_eq!(equal(&values, wanted), portable::equal(&values, wanted));
        }

        #[test]
        fn sets(numbers in vec(prop_oneof![0..400_u32, 0..2400_u32, any::<u32>()], 0..300), set in vec(any::<u64>(), 0..36)) {
            prop_assert_eq!(look_up(&numbers, &set), portable::look_up(&numbers, &set));
            let wanted = numbers.last().copied().unwrap_or(0);
            prop_assert_eq!(equal_codes(&numbers, wanted), portable::equal_codes(&numbers, wanted));
        }
    }
}
