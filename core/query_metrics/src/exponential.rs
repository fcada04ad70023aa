//! Where a number lies on a logarithmic scale, for exponential histograms.

use crate::limits::MAX_SCALE;

/// Steps of an octave: two for each bucket of the highest scale.
const STEPS: i32 = 1 << Step::BITS;
const MANTISSA_BITS: u32 = 52;
const MANTISSA: u64 = (1 << MANTISSA_BITS) - 1;
/// The biased exponent of 1.
const BIAS: i32 = 1023;
/// Leading bits of a mantissa. At most one step begins among the numbers that share them.
const INDEX_BITS: u32 = 6;

/// 2^(n/32), by multiplication, so that every machine has the same bounds.
const POWERS: [f64; STEPS as usize + 1] = {
    let (mut powers, mut step) = ([1.0; STEPS as usize + 1], 1);
    while step < STEPS as usize {
        powers[step] = powers[step - 1] * 1.021_897_148_654_116_6;
        step += 1;
    }
    powers[step] = 2.0;
    powers
};

/// By the leading bits of a mantissa: a number that, added to it, leaves its step in the bits above it.
const CARRIES: [u64; 1 << INDEX_BITS] = {
    let (mut carries, mut index, mut step) = ([0; 1 << INDEX_BITS], 0, 0);
    while index < carries.len() {
        let next = POWERS[step + 1].to_bits() - 1f64.to_bits();
        if next <= (index as u64) << (MANTISSA_BITS - INDEX_BITS) {
            step += 1;
            continue;
        }
        carries[index] = ((step as u64 + 1) << MANTISSA_BITS) - next;
        index += 1;
    }
    carries
};

/// The numbers above one bound and up to the next, which is 2^(1/32) times as large. Steps are ordered like their numbers.
///
/// Octave `n` has the 32 steps above 2^(n-1) and up to 2^n. Below the octaves of positive numbers comes one for 0, and then those of
/// negative numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step(i32);

impl Step {
    pub(crate) const BITS: u32 = MAX_SCALE as u32 + 1;
    pub(crate) const LAST_PLACE: u8 = STEPS as u8 - 1;
    const ZERO_OCTAVE: i16 = -BIAS as i16;
    pub(crate) const ZERO: Self = Self::new(Self::ZERO_OCTAVE, Self::LAST_PLACE);

    pub(crate) const fn new(octave: i16, place: u8) -> Self {
        Self(octave as i32 * STEPS + place as i32)
    }

    /// Of a number that is not NaN. Subnormal numbers count as 0.
    #[inline(always)]
    pub(crate) fn of(value: f64) -> Self {
        let of_magnitude = |bits: u64| {
            let mantissa = bits & MANTISSA;
            let carry = CARRIES[(mantissa >> (MANTISSA_BITS - INDEX_BITS)) as usize];
            (bits >> MANTISSA_BITS) as i32 * STEPS + ((mantissa + carry) >> MANTISSA_BITS) as i32
        };
        if value > f64::MIN_POSITIVE {
            Self(of_magnitude(value.to_bits() - 1) - (BIAS - 1) * STEPS)
        } else if value < -f64::MIN_POSITIVE {
            Self(!of_magnitude((-value).min(f64::MAX).to_bits()) - BIAS * STEPS)
        } else {
            Self::ZERO
        }
    }

    #[inline(always)]
    pub(crate) fn octave(self) -> i16 {
        (self.0 >> Self::BITS) as i16
    }

    /// Within its octave.
    #[inline(always)]
    pub(crate) fn place(self) -> u8 {
        self.0 as u8 & Self::LAST_PLACE
    }

    /// Whether some number is in this octave.
    pub(crate) fn is_octave(octave: i16) -> bool {
        (Self::of(f64::MIN).octave()..=Self::of(f64::MAX).octave()).contains(&octave)
    }

    /// Below all of its numbers, unless they are 0.
    pub(crate) fn lower(self) -> f64 {
        self.bound(usize::from(self.place()))
    }

    pub(crate) fn upper(self) -> f64 {
        self.bound(usize::from(self.place()) + 1)
    }

    fn bound(self, place: usize) -> f64 {
        let power = |biased: i32| f64::from_bits((biased as u64) << MANTISSA_BITS);
        let bound = match i32::from(self.octave()) + BIAS {
            0 => 0.0,
            above @ 1.. => POWERS[place] * power(above - 1),
            below => -POWERS[STEPS as usize - place] * power(!below),
        };
        bound.clamp(f64::MIN, f64::MAX)
    }
}

/// The bucket of a duration below 2^63 ns at the highest scale, and whether it lies in the upper half of it. Bucket `n` has the durations
/// up to 2^(n/16) ns. In bucket 0, the lower half is 0 ns.
#[inline]
pub fn fine_bucket(nanos: u64) -> (usize, bool) {
    if nanos == 0 {
        return (0, false);
    }
    let step = Step::of(nanos.cast_signed() as f64).0 - i32::from(Step::LAST_PLACE - 1);
    (step as usize / 2, step % 2 == 1)
}

/// The step that `fine_bucket` has described.
pub(crate) fn step_of_bucket(bucket: usize, is_upper: bool) -> Step {
    match (bucket, is_upper) {
        (0, false) => Step::ZERO,
        _ => Step(bucket as i32 * 2 + i32::from(is_upper) + i32::from(Step::LAST_PLACE - 1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_within(value: f64) {
        let step = Step::of(value);
        let (lower, upper) = (step.lower(), step.upper());
        assert!(lower < value && value <= upper, "{lower} {value} {upper}");
        assert!(((upper / lower).log2().abs() - 1.0 / 32.0).abs() < 1e-12);
        assert!(Step::is_octave(step.octave()));
    }

    proptest::proptest! {
        #[test]
        fn a_number_lies_within_its_step(value in proptest::num::f64::NORMAL, other in proptest::num::f64::NORMAL) {
            proptest::prop_assume!(value.abs() < 1e308);
            assert_within(value);
            proptest::prop_assert!(value > other || Step::of(value) <= Step::of(other));
        }
    }

    #[test]
    fn bounds_belong_to_the_step_below() {
        for bound in POWERS.into_iter().flat_map(|power| [power, -power]) {
            for value in [bound.next_down(), bound, bound.next_up()] {
                assert_within(value);
                assert_within(value * 2f64.powi(-300));
            }
        }
        assert_eq!(Step::of(1024.0), Step::new(10, 31));
        for zero in [0.0, -0.0, 1e-310] {
            assert_eq!((Step::of(zero).lower(), Step::of(zero).upper()), (0.0, 0.0));
        }
        assert!(Step::of(-1e-307) < Step::ZERO && Step::ZERO < Step::of(1e-307));
        assert_eq!(Step::of(f64::INFINITY).upper(), f64::MAX);
        assert_eq!(Step::of(f64::NEG_INFINITY).lower(), f64::MIN);
    }

    #[test]
    fn buckets_of_rollups_tell_the_step() {
        for nanos in (0..5000).chain([1 << 40, (1 << 40) + 1, i64::MAX as u64]) {
            let (bucket, is_upper) = fine_bucket(nanos);
            assert_eq!(step_of_bucket(bucket, is_upper), Step::of(nanos as f64));
        }
        assert_eq!([1, 2, 1024].map(|nanos| fine_bucket(nanos).0), [0, 16, 160]);
        assert_eq!(fine_bucket(i64::MAX as u64).0, 63 * 16);
    }
}
