//! The parser of durations as Go writes them, for queries, configuration and sampling policies.

const NANOS_PER: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Why a text is no duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    #[error("not a duration such as 30s, 5m0s or 1h30m")]
    Malformed,
    #[error("a duration needs a unit: ns, us, ms, s, m or h")]
    NoUnit,
    #[error("exceeds the maximum duration, about 292 years")]
    TooLong,
}

/// The nanoseconds of `1h30m`, `-1.5s` or `0`: a sign, then decimal numbers with units, in any order and with repeats.
pub fn parse_go_duration(text: &str) -> Result<i64, DurationError> {
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Ok(0);
    }
    if rest.is_empty() {
        return Err(DurationError::Malformed);
    }
    let is_of_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut total: i128 = 0;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c| !is_of_number(c)).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
        total += term(number, unit)?;
        if total > 1 << 63 {
            return Err(DurationError::TooLong);
        }
        rest = after;
    }
    let total = if text.starts_with('-') { -total } else { total };
    i64::try_from(total).map_err(|_| DurationError::TooLong)
}

/// `number` × `unit` in nanoseconds. `number` has only digits and points.
fn term(number: &str, unit: &str) -> Result<i128, DurationError> {
    if number.is_empty() {
        return Err(DurationError::Malformed);
    }
    if unit.is_empty() {
        return Err(DurationError::NoUnit);
    }
    let known = NANOS_PER.iter().find(|(name, _)| *name == unit);
    let &(_, unit) = known.ok_or(DurationError::Malformed)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
        return Err(DurationError::Malformed);
    }
    let whole: u64 = match whole {
        "" => 0,
        digits => digits.parse().map_err(|_| DurationError::TooLong)?,
    };
    Ok(i128::from(whole) * i128::from(unit) + i128::from(fraction_of(fraction, unit)))
}

/// Digits behind a point, in units; cut to nanoseconds.
fn fraction_of(digits: &str, unit: u64) -> u64 {
    // 18 digits fit an integer, and the largest unit has 13.
    let digits = digits.get(..18).unwrap_or(digits);
    let Ok(number) = digits.parse::<u64>() else {
        return 0;
    };
    let scale = 10f64.powi(digits.len() as i32);
    (number as f64 * (unit as f64 / scale)) as u64
}
