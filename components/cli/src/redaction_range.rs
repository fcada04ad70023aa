//! The time range of `vivace backend redact`.

use std::time::Duration;

use clap::Args;

use crate::time;

/// Limits a redaction by query. A bound that is not given is open.
#[derive(Debug, Args)]
#[group(multiple = true, conflicts_with = "trace_ids")]
pub struct RedactionRange {
    /// The length of the query's time range, such as 6h or 2d (default: all time).
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, conflicts_with = "start")]
    since: Option<Duration>,
    /// The start of the range: now-2h, 2h ago, 2025-03-01 14:30 (UTC), RFC 3339 or a Unix time.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    start: Option<u64>,
    /// The end of the range.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    end: Option<u64>,
}

fn parse_time(text: &str) -> Result<u64, String> {
    time::parse(text, time::now())
}

impl RedactionRange {
    /// Returns the first and the last Unix nanosecond, or None for all time. The error is a message for the user.
    pub fn window(&self) -> Result<Option<(i64, i64)>, String> {
        let before_end = |since: Duration| {
            self.end
                .unwrap_or_else(time::now)
                .saturating_sub(time::nanos(since))
        };
        // A request takes 0 for no bound at all.
        let signed = |nanos: u64| i64::try_from(nanos).unwrap_or(i64::MAX).max(1);
        match (self.start.or(self.since.map(before_end)), self.end) {
            (None, None) => Ok(None),
            (Some(start), Some(end)) if start >= end => Err(format!(
                "the start {} is not before the end {}",
                time::rfc3339(start),
                time::rfc3339(end)
            )),
            (start, end) => Ok(Some((
                start.map_or(1, signed),
                end.map_or(i64::MAX, signed),
            ))),
        }
    }
}
