//! OpenTelemetry's adjusted count: how many spans a sampled span stands for. Span metrics and TraceQL metrics both use it.

use crate::limits::MAX_TRACE_STATE_BYTES;

/// Bits and hex digits of the threshold `th` and the randomness `rv`.
const THRESHOLD_BITS: u32 = 56;
const THRESHOLD_DIGITS: usize = 14;

/// The adjusted count of a span with this W3C trace state: `ot=th:c` is 4. None without a valid threshold. With `rv` it is a
/// whole number, whose mean over all sampled spans is the exact count.
///
/// `vivace=w:0` is 0 whatever the threshold: the sampler stored the span to make its trace whole, and other spans stand for it.
pub fn adjusted_count(trace_state: &[u8]) -> Option<f64> {
    let text = trace_state.get(..MAX_TRACE_STATE_BYTES);
    let mut value = None;
    for member in text.unwrap_or(trace_state).split(|&byte| byte == b',') {
        let member = member.trim_ascii();
        value = value.or(member.strip_prefix(b"ot="));
        if let Some(own) = member.strip_prefix(b"vivace=")
            && own.split(|&byte| byte == b';').any(|field| field == b"w:0")
        {
            return Some(0.0);
        }
    }
    let value = value?;
    let field = |name: &[u8; 3]| {
        let mut fields = value.split(|&byte| byte == b';');
        fields.find_map(|field| field.strip_prefix(name))
    };
    let threshold = hex(field(b"th:")?)?;
    let whole = 1u64 << THRESHOLD_BITS;
    let above = whole - threshold;
    let exact = whole as f64 / above as f64;
    let random = field(b"rv:").filter(|digits| digits.len() == THRESHOLD_DIGITS);
    let rest = random
        .and_then(hex)
        .and_then(|rv| rv.checked_sub(threshold));
    Some(match rest {
        // The randomness of sampled spans is uniform from the threshold on, not from zero.
        Some(rest) => exact.floor() + f64::from((rest as f64 / above as f64) < exact.fract()),
        None => exact,
    })
}

/// Up to 14 hex digits, padded with zeros on the right.
fn hex(digits: &[u8]) -> Option<u64> {
    if !(1..=THRESHOLD_DIGITS).contains(&digits.len()) {
        return None;
    }
    let number = digits.iter().try_fold(0, |number, &digit| {
        Some(number << 4 | u64::from(char::from(digit).to_digit(16)?))
    })?;
    Some(number << (4 * (THRESHOLD_DIGITS - digits.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_give_counts() {
        for (state, count) in [
            ("ot=th:8", 2.0),
            ("ot=th:0", 1.0),
            ("ot=th:c", 4.0),
            ("vendor=x, ot=p:1;th:c;x:y", 4.0),
            ("a=b, ot=rv:1;th:c ,c=d", 4.0),
            ("ot=th:ffffffffffffff", (1u64 << 56) as f64),
            // 1.5 spans: the lower half of the randomness counts as 2.
            ("ot=th:55555555555555;rv:60000000000000", 2.0),
            ("ot=th:55555555555555;rv:f0000000000000", 1.0),
            ("ot=th:8;rv:80000000000000", 2.0),
            // Randomness that is malformed, or below the threshold, does not round.
            ("ot=th:4;rv:6", 4.0 / 3.0),
            ("ot=th:4;rv:00000000000000", 4.0 / 3.0),
        ] {
            assert_eq!(adjusted_count(state.as_bytes()), Some(count), "{state}");
        }
        let hundred = adjusted_count(b"ot=th:fd70a4").unwrap();
        assert!((hundred - 100.0).abs() < 0.001, "{hundred}");
    }

    #[test]
    fn weight_zero_overrides_the_threshold() {
        for (state, count) in [
            ("vivace=w:0", Some(0.0)),
            ("ot=th:8,vivace=w:0", Some(0.0)),
            ("a=b, vivace=x:1;w:0 ,ot=th:8", Some(0.0)),
            ("ot=th:8,vivace=w:01", Some(2.0)),
            ("ot=th:8;w:0", Some(2.0)),
            ("notvivace=w:0", None),
        ] {
            assert_eq!(adjusted_count(state.as_bytes()), count, "{state}");
        }
    }

    #[test]
    fn invalid_thresholds_give_none() {
        for state in [
            &b""[..],
            b"ot=",
            b"ot=th:",
            b"ot=th:g",
            b"ot=th:+8",
            b"ot=th:800000000000000",
            b"not=th:8",
            b"th:8",
            b"ot=th:\xff",
        ] {
            assert_eq!(adjusted_count(state), None, "{state:?}");
        }
    }

    #[test]
    fn rounding_has_no_bias() {
        let (whole, steps) = (1u64 << 56, 1000);
        for probability in [0.3, 0.4, 2.0 / 3.0, 0.75] {
            let threshold = ((1.0 - probability) * whole as f64) as u64;
            let counts = (0..steps).map(|step| {
                let random = threshold + (whole - threshold) / steps * step;
                let state = format!("ot=th:{threshold:014x};rv:{random:014x}");
                adjusted_count(state.as_bytes()).unwrap()
            });
            let mean = counts.sum::<f64>() / steps as f64;
            assert!((mean - 1.0 / probability).abs() < 0.01, "{probability}");
        }
    }
}
