//! OpenTelemetry's rejection threshold: a probability in 56 bits.

use std::fmt;

/// Thresholds and randomness are below this.
pub(crate) const WHOLE: u64 = 1 << 56;

/// Hex digits of a threshold or of randomness.
pub(crate) const DIGITS: usize = 14;

/// A trace is kept if its randomness is at least the threshold: a *higher* threshold is a *lower* probability. `Display` gives
/// the text of `th`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Threshold(u64);

impl Threshold {
    /// Probability 1, `th:0`.
    pub const ALWAYS: Self = Self(0);

    /// None for probability 0. Rounded to four hex digits, or to three after the leading `f`s if that is more.
    pub fn from_probability(probability: f64) -> Option<Self> {
        if probability >= 1.0 {
            return Some(Self::ALWAYS);
        }
        if probability.is_nan() || probability <= 0.0 {
            return None;
        }
        let exact = WHOLE - ((probability * WHOLE as f64).round() as u64).clamp(1, WHOLE);
        let leading = (exact << 8).leading_ones() as usize / 4;
        let unit = 1 << (4 * (DIGITS - (leading + 3).clamp(4, DIGITS)));
        Some(Self((exact + unit / 2) / unit * unit))
    }

    /// None from 2^56 on.
    pub fn from_u64(value: u64) -> Option<Self> {
        (value < WHOLE).then_some(Self(value))
    }

    pub fn to_u64(self) -> u64 {
        self.0
    }

    /// The text of `th`: 1 to 14 hex digits, padded with zeros on the right.
    pub fn parse(text: &str) -> Option<Self> {
        if !(1..=DIGITS).contains(&text.len()) {
            return None;
        }
        let add = |number: u64, digit: char| Some(number << 4 | u64::from(digit.to_digit(16)?));
        let number = text.chars().try_fold(0, add)?;
        Some(Self(number << (4 * (DIGITS - text.len()))))
    }

    pub fn probability(self) -> f64 {
        (WHOLE - self.0) as f64 / WHOLE as f64
    }

    /// How many spans a kept span stands for.
    pub fn weight(self) -> f64 {
        WHOLE as f64 / (WHOLE - self.0) as f64
    }

    /// The coin.
    pub fn keeps(self, randomness: u64) -> bool {
        randomness >= self.0
    }
}

impl fmt::Display for Threshold {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let zeros = (self.0.trailing_zeros() as usize / 4).min(DIGITS - 1);
        let digits = DIGITS - zeros;
        write!(out, "{:0digits$x}", self.0 >> (4 * zeros))
    }
}
