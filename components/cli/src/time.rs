//! Times as people type and read them. All are Unix nanoseconds, shown in UTC.

use std::time::{Duration, UNIX_EPOCH};

use chrono::{DateTime, NaiveDate, NaiveDateTime};

pub const SECOND: u64 = 1_000_000_000;

pub fn now() -> u64 {
    nanos(UNIX_EPOCH.elapsed().unwrap_or_default())
}

pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// `now`, `now-2h`, `-2h`, `2h`, `2h ago`, a Unix time in any unit, or a date with an optional time and offset.
pub fn parse(text: &str, now: u64) -> Result<u64, String> {
    let text = text.trim();
    let invalid = || {
        "expected now, now-2h, 2h ago, 2025-03-01, 2025-03-01 14:30 (UTC), 2025-03-01T14:30:00+01:00 or a Unix time".to_owned()
    };
    if let Some(time) = unix(text).or_else(|| absolute(text)) {
        return Ok(time);
    }
    let offset = |text: &str| {
        humantime::parse_duration(text.trim())
            .map(nanos)
            .map_err(|_| invalid())
    };
    match text.strip_prefix("now").unwrap_or(text).trim_start() {
        "" if !text.is_empty() => Ok(now),
        rest if let Some(later) = rest.strip_prefix('+') => Ok(now.saturating_add(offset(later)?)),
        rest => {
            let earlier = rest.strip_prefix('-').or(rest.strip_suffix("ago"));
            Ok(now.saturating_sub(offset(earlier.unwrap_or(rest))?))
        }
    }
}

/// The size of the number tells its unit. Fewer than 9 digits are more likely a year, a date or a duration without a unit.
fn unix(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    if !whole
        .bytes()
        .chain(fraction.bytes())
        .all(|byte| byte.is_ascii_digit())
    {
        return None;
    }
    let unit = match whole.len() {
        0..=8 => return None,
        9..=11 => SECOND,
        12..=14 => 1_000_000,
        15..=17 => 1_000,
        _ => 1,
    };
    let fraction = format!("0.{fraction}").parse::<f64>().ok()? * unit as f64;
    whole
        .parse::<u64>()
        .ok()?
        .checked_mul(unit)?
        .checked_add(fraction as u64)
}

fn absolute(text: &str) -> Option<u64> {
    let text = text.trim_end_matches(" UTC").replacen(' ', "T", 1);
    let with_time = |time| {
        let zoned =
            DateTime::parse_from_str(&text, &format!("%FT{time}%#z")).map(|time| time.naive_utc());
        zoned
            .or_else(|_| NaiveDateTime::parse_from_str(&text, &format!("%FT{time}")))
            .ok()
    };
    let date = || {
        NaiveDate::parse_from_str(&text, "%F")
            .ok()?
            .and_hms_opt(0, 0, 0)
    };
    let time = ["%T%.f", "%R"]
        .into_iter()
        .find_map(with_time)
        .or_else(date)?;
    u64::try_from(time.and_utc().timestamp_nanos_opt()?).ok()
}

/// `pattern` is as for `strftime`.
pub fn format(time: u64, pattern: &str) -> String {
    let time = DateTime::from_timestamp((time / SECOND) as i64, (time % SECOND) as u32);
    time.unwrap_or_default().format(pattern).to_string()
}

pub fn rfc3339(time: u64) -> String {
    format(time, "%FT%TZ")
}

/// At most 7 columns wide.
pub fn duration(nanos: u64) -> String {
    let units = [
        (86_400e9, "d"),
        (3_600e9, "h"),
        (60e9, "m"),
        (1e9, "s"),
        (1e6, "ms"),
        (1e3, "µs"),
    ];
    let found = units.into_iter().find(|(size, _)| nanos as f64 >= *size);
    match found.map(|(size, unit)| (nanos as f64 / size, unit)) {
        None => format!("{nanos}ns"),
        Some((value, unit)) if value >= 100.0 => format!("{value:.0}{unit}"),
        Some((value, unit)) if value >= 10.0 => format!("{value:.1}{unit}"),
        Some((value, unit)) => format!("{value:.2}{unit}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_740_830_400 * SECOND;

    #[test]
    fn every_form_of_a_time_gives_the_same_instant() {
        let relative = [
            "now-2h",
            "now - 2h",
            "-2h",
            "2h",
            "2h ago",
            "1h60m",
            "2 hours ago",
        ];
        let numbers = [
            "1740830400",
            "1740830400.0",
            "1740830400000",
            "1740830400000000",
            "1740830400000000000",
        ];
        let dates = [
            "2025-03-01T12:00:00Z",
            "2025-03-01T13:00:00+01:00",
            "2025-03-01 12:00",
            "2025-03-01T12:00Z",
            "2025-03-01 12:00:00.000 UTC",
            "2025-03-01 07:00:00 -0500",
        ];
        for text in [&relative[..], &numbers, &dates].concat() {
            assert_eq!(parse(text, NOON + 7_200 * SECOND), Ok(NOON), "{text}");
        }
        assert_eq!(parse("2025-03-01", 0), Ok(NOON - 43_200 * SECOND));
        assert_eq!(
            (parse("now", 5), parse("now+1s", 5)),
            (Ok(5), Ok(SECOND + 5))
        );
    }

    #[test]
    fn ambiguous_times_are_refused() {
        for text in [
            "",
            "30",
            "20250301",
            "01/03/2025",
            "12:00",
            "2025-02-30",
            "1960-01-01",
            "99999999999999999999",
        ] {
            assert!(parse(text, NOON).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_are_short() {
        let shown = [0, 1_500, 12_340_000, 250_000_000, 90 * SECOND, u64::MAX].map(duration);
        assert_eq!(
            shown,
            ["0ns", "1.50µs", "12.3ms", "250ms", "1.50m", "213504d"]
        );
    }
}
