//! Buckets of powers of two, and quantiles of them (traceql.md §7.5).
//!
//! | bucket number | upper bound |
//! |---|---|
//! | 0 | 0 |
//! | 1 to 63 | 2^1 to 2^63; durations have only these |
//! | 64 to 127 | 2^-63 to 2^0 |
//! | 129 to 255 | the negated bound of the number less 128 |

/// Nanoseconds of the second that bounds of durations are told in.
const NANOS: f64 = 1e9;

/// The exponent of the smallest power of two that is not below the value; None: below 2.
#[inline]
pub(crate) fn exponent(value: i64) -> Option<u8> {
    if value < 2 {
        return None;
    }
    let below = value.cast_unsigned() - 1;
    Some((u64::BITS - below.leading_zeros()) as u8)
}

const NEGATIVE: u8 = 128;

/// The bucket of a number that is not NaN: the smallest bound that is not below it. The outermost buckets take what is beyond them.
#[inline]
pub(crate) fn bucket_of(value: f64) -> u8 {
    if value == 0.0 {
        return 0;
    }
    let (bits, is_negative) = (value.abs().to_bits(), value < 0.0);
    let rounds_up = !is_negative && bits << 12 != 0;
    let exponent = ((bits >> 52) as i32 - 1023 + i32::from(rounds_up)).clamp(-63, 63);
    let number = if exponent > 0 {
        exponent
    } else {
        exponent + 127
    };
    number as u8 + if is_negative { NEGATIVE } else { 0 }
}

/// The upper bound of a bucket, included.
pub(crate) fn bound(number: u8, in_seconds: bool) -> f64 {
    let power = match i32::from(number % NEGATIVE) {
        0 => return 0.0,
        exponent @ 1..64 => 2f64.powi(exponent),
        number => 2f64.powi(number - 127),
    };
    let power = if number < NEGATIVE { power } else { -power };
    if in_seconds { power / NANOS } else { power }
}

/// A bucket's upper bound, with the logarithms that interpolation takes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bound {
    pub(crate) value: f64,
    log2: f64,
    log2_of_half: f64,
}

impl Bound {
    pub(crate) fn new(value: f64) -> Self {
        Self {
            value,
            log2: value.log2(),
            log2_of_half: (value / 2.0).log2(),
        }
    }
}

/// The value below which a share of `p` (0 to 1) lies. Buckets are bounds with counts above 0, ascending. 0 if there is nothing.
///
/// Durations are interpolated from the last bucket with spans, as in Tempo. Other values, and self and critical times, stay within their bucket, and so within a
/// factor of 2.
pub(crate) fn quantile(p: f64, buckets: &[(&Bound, f64)], of_durations: bool) -> f64 {
    let all: f64 = buckets.iter().map(|(_, count)| count).sum();
    let need = (p * all).ceil().max(1.0);
    let (mut done, mut previous) = (0.0, None::<&Bound>);
    for &(bound, count) in buckets {
        if done + count > need {
            let share = (need - done) / count;
            if !of_durations {
                return bound.value * ((share - 1.0) * bound.value.signum()).exp2();
            }
            let low = previous.map_or(bound.log2_of_half, |previous| previous.log2);
            return (low + share * (bound.log2 - low)).exp2();
        }
        done += count;
        previous = Some(bound);
        if done == need {
            break;
        }
    }
    // Fractions of sampled counts can leave `need` a little above what there is: that is the last bucket's bound.
    previous.map_or(0.0, |previous| previous.value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quantile(p: f64, buckets: &[(f64, f64)]) -> f64 {
        let bounds: Vec<_> = buckets.iter().map(|one| Bound::new(one.0)).collect();
        let counts = buckets.iter().map(|one| one.1);
        let filled = bounds.iter().zip(counts).filter(|(_, count)| *count > 0.0);
        super::quantile(p, &filled.collect::<Vec<_>>(), true)
    }

    #[test]
    fn exponents() {
        let cases = [
            (i64::MIN, None),
            (0, None),
            (1, None),
            (2, Some(1)),
            (3, Some(2)),
            (4, Some(2)),
            (5, Some(3)),
            (1 << 40, Some(40)),
            ((1 << 40) + 1, Some(41)),
            (i64::MAX, Some(63)),
        ];
        for (value, want) in cases {
            assert_eq!(exponent(value), want, "of {value}");
        }
        assert_eq!(bound(30, true), 1.073741824);
        assert_eq!(bound(63, false), 9_223_372_036_854_775_808.0);
    }

    #[test]
    fn every_number_has_a_bucket() {
        let cases = [
            (0.0, 0.0),
            (-0.0, 0.0),
            (0.2, 0.25),
            (1.0, 1.0),
            (1.5, 2.0),
            (5.0, 8.0),
            (-0.3, -0.25),
            (-4.0, -4.0),
            (-5.0, -4.0),
            (1e-300, 2f64.powi(-63)),
            (f64::INFINITY, 2f64.powi(63)),
            (f64::NEG_INFINITY, -(2f64.powi(63))),
        ];
        for (value, want) in cases {
            assert_eq!(bound(bucket_of(value), false), want, "of {value}");
        }
    }

    /// Of a real server: counts of a histogram, and its quantiles of the same spans.
    #[test]
    fn interpolation_is_on_a_logarithmic_scale() {
        let counts = [3.0, 1.0, 4.0, 7.0, 11.0, 18.0, 16.0, 8.0, 4.0];
        let buckets: Vec<_> = (20u8..)
            .zip(counts)
            .map(|(exponent, count)| (bound(exponent, true), count))
            .collect();
        let close = |p: f64, want: f64| {
            let found = quantile(p, &buckets);
            assert!((found - want).abs() < 1e-12, "{p}: {found}, not {want}");
        };
        close(0.5, 0.024658053039558054);
        close(0.9, 0.10349601654162925);
    }

    #[test]
    fn whole_buckets_give_their_bound() {
        let buckets = [(2.0, 2.0), (4.0, 0.0), (8.0, 2.0)];
        assert_eq!(quantile(0.5, &buckets), 2.0);
        assert_eq!(quantile(1.0, &buckets), 8.0);
        // The bound of the last bucket with spans, not that of the empty one.
        assert_eq!(quantile(0.75, &buckets), 4.0);
        // At least one span: half of the first bucket, from half its bound.
        assert!((quantile(0.0, &buckets) - 2f64.sqrt()).abs() < 1e-12);
        assert_eq!(quantile(0.5, &[]), 0.0);
        assert_eq!(quantile(0.5, &[(2.0, 0.0)]), 0.0);
    }
}
