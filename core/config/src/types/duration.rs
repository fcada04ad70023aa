//! Durations as Go writes them: `5m0s`, `1h30m`, `-5m`, `100ms`; a bare number is nanoseconds.

use std::fmt;
use std::str::FromStr;

use vivace_traceql::text::{DurationError, go_duration, parse_go_duration};

use super::PromDuration;
use crate::field::{Field, Reader, Secrets};
use crate::yaml::{Node, Style, Value, scalar};

/// A signed duration in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Duration(i64);

/// Whoever writes fewer nanoseconds means a longer unit.
const LEAST_MEANT: u64 = 1_000_000;

/// So many milliseconds.
pub const fn millis(n: i64) -> Duration {
    Duration(n.saturating_mul(1_000_000))
}

/// So many seconds.
pub const fn secs(n: i64) -> Duration {
    millis(n.saturating_mul(1000))
}

/// So many minutes.
pub const fn mins(n: i64) -> Duration {
    secs(n.saturating_mul(60))
}

/// So many hours.
pub const fn hours(n: i64) -> Duration {
    mins(n.saturating_mul(60))
}

impl Duration {
    pub const ZERO: Duration = Duration(0);
    /// Go's "infinity" of keep-alive settings: the longest duration there is.
    pub const MAX: Duration = Duration(i64::MAX);

    pub const fn from_nanos(nanos: i64) -> Duration {
        Duration(nanos)
    }

    pub const fn as_nanos(self) -> i64 {
        self.0
    }

    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// For timers: a negative duration is none at all.
    pub const fn as_std(self) -> std::time::Duration {
        std::time::Duration::from_nanos(if self.0 < 0 { 0 } else { self.0 as u64 })
    }

    /// Twice, three times … as long, at most the longest there is.
    pub const fn times(self, n: i64) -> Duration {
        Duration(self.0.saturating_mul(n))
    }

    /// What a text with days, weeks or years stands for, which are no units here.
    pub fn in_days(text: &str) -> Option<Duration> {
        match text.parse::<Duration>() {
            Ok(_) => None,
            Err(_) => text
                .parse::<PromDuration>()
                .ok()
                .map(PromDuration::as_duration),
        }
    }

    /// As a person writes it: `336h` instead of `336h0m0s`.
    pub fn short(self) -> String {
        let mut text = self.to_string();
        for rest in ["m0s", "h0m"] {
            if text.ends_with(rest) {
                text.truncate(text.len() - 2);
            }
        }
        text
    }
}

impl FromStr for Duration {
    type Err = DurationError;

    fn from_str(text: &str) -> Result<Self, DurationError> {
        parse_go_duration(text).map(Duration)
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&go_duration(self.0))
    }
}

impl Field for Duration {
    fn read(&mut self, node: &Node, reader: &mut Reader) {
        let Value::Scalar(value) = &node.value else {
            reader.mismatch(node, "a duration such as 30s, 5m0s or 1h30m");
            return;
        };
        // As yaml.v2 reads into a duration: a number without quotes is nanoseconds. A flag always is a text.
        if value.style == Style::Plain
            && let Some(nanos) = scalar::integer(&value.text)
        {
            match i64::try_from(nanos) {
                Ok(nanos) => {
                    *self = Duration(nanos);
                    if (1..LEAST_MEANT).contains(&nanos.unsigned_abs()) {
                        let message = format!(
                            "{nanos} without a unit means nanoseconds; add a unit, such as {nanos}s"
                        );
                        reader.doubt(node.mark, message);
                    }
                }
                Err(_) => reader.problem(node.mark, DurationError::TooLong.to_string()),
            }
            return;
        }
        match value.text.parse() {
            Ok(duration) => *self = duration,
            Err(error) => {
                let message = match Duration::in_days(&value.text) {
                    Some(hours) => format!(
                        "{}: the largest unit for this key is hours; use {}",
                        node.kind(),
                        hours.short()
                    ),
                    None => format!("{}: {error}", node.kind()),
                };
                reader.problem(node.mark, message);
            }
        }
    }

    fn write(&self, _: Secrets) -> Node {
        Node::plain(self)
    }

    fn zero() -> Self {
        Duration::ZERO
    }

    fn kind() -> String {
        "duration".to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_print_as_go_prints_them() {
        let cases = [
            ("0", "0s"),
            ("5m", "5m0s"),
            ("1h30m", "1h30m0s"),
            ("168h", "168h0m0s"),
            ("90s", "1m30s"),
            ("1.5s", "1.5s"),
            ("100ms", "100ms"),
            ("1.25ms", "1.25ms"),
            ("1500us", "1.5ms"),
            ("7ns", "7ns"),
            ("2µs", "2µs"),
            ("-5m", "-5m0s"),
            (".5h", "30m0s"),
            ("1.s", "1s"),
            ("+1h0m1s", "1h0m1s"),
        ];
        for (text, want) in cases {
            let duration: Duration = text.parse().expect(text);
            assert_eq!(duration.to_string(), want, "{text}");
            assert_eq!(want.parse(), Ok(duration), "{want}");
        }
    }

    #[test]
    fn days_are_told_in_hours() {
        for (text, want) in [
            ("14d", Some("336h")),
            ("2w", Some("336h")),
            ("1d12h", Some("36h")),
            ("24h", None),
            ("1x", None),
        ] {
            let hours = Duration::in_days(text).map(Duration::short);
            assert_eq!(hours.as_deref(), want, "{text}");
        }
        for (text, want) in [
            ("90s", "1m30s"),
            ("10m", "10m"),
            ("1h5m", "1h5m"),
            ("0", "0s"),
        ] {
            let duration: Duration = text.parse().expect(text);
            assert_eq!(duration.short(), want);
        }
    }

    #[test]
    fn what_is_no_duration_is_refused() {
        for text in [
            "",
            "-",
            "5",
            "s",
            "5x",
            "1d",
            ".s",
            "1..5s",
            "5 m",
            "1m 2s",
            "99999999999h",
            "9223372037s",
            "1µ",
        ] {
            assert!(text.parse::<Duration>().is_err(), "{text}");
        }
        assert_eq!(
            "9223372036s".parse(),
            Ok(Duration(9_223_372_036_000_000_000))
        );
        assert_eq!("-9223372036854775808ns".parse(), Ok(Duration(i64::MIN)));
        assert_eq!(
            Duration(i64::MIN).to_string().parse(),
            Ok(Duration(i64::MIN))
        );
    }
}
