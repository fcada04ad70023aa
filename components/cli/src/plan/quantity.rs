//! Numbers, shares and durations as people type and read them.

use std::time::Duration;

use vivace_config::types::Size;

/// Beyond any deployment, and small enough that no product overflows.
const MOST: f64 = 1e12;

/// A number of 0 or more, such as `50000`, `50,000`, `50k`, `1.5M` or `1e6`.
pub fn number(text: &str) -> Result<f64, String> {
    let text = text.trim().to_ascii_lowercase().replace('_', "");
    let units = [("k", 1e3), ("m", 1e6)];
    let scaled = units
        .iter()
        .find_map(|(unit, factor)| Some((text.strip_suffix(unit)?, *factor)));
    let (digits, factor) = scaled.unwrap_or((&text, 1.0));
    // `1,5` is one and a half to some, and must not become 15.
    let is_grouped = digits.split(',').skip(1).all(|group| group.len() == 3);
    let value = digits
        .replace(',', "")
        .trim()
        .parse::<f64>()
        .ok()
        .filter(|_| is_grouped);
    let value = value
        .map(|value| value * factor)
        .filter(|value| (0.0..=MOST).contains(value));
    value.ok_or_else(|| {
        "expected a number from 0 to 1e12, such as 50000, 50k, 1.5M or 1e6".to_owned()
    })
}

/// A number of 1 or more.
pub fn count(text: &str) -> Result<f64, String> {
    let value = number(text)?;
    (value >= 1.0)
        .then_some(value)
        .ok_or_else(|| "must be at least 1".to_owned())
}

/// `25%` or `0.25`.
pub fn share(text: &str) -> Result<f64, String> {
    let value = match text.trim().strip_suffix('%') {
        Some(percent) => number(percent)
            .ok()
            .map(|value| value / 100.0)
            .filter(|value| *value <= 10.0),
        None => number(text).ok().filter(|value| *value <= 1.0),
    };
    value.ok_or_else(|| {
        "expected a percentage up to 1000%, such as 25%, or a fraction up to 1, such as 0.25"
            .to_owned()
    })
}

/// A share above nothing, and at most all.
pub fn part(text: &str) -> Result<f64, String> {
    let value = share(text)
        .ok()
        .filter(|value| *value > 0.0 && *value <= 1.0);
    value.ok_or_else(|| "must be above 0% and at most 100%, such as 25% or 0.25".to_owned())
}

/// Whole CPUs of `48`, `7.5` or `7500m`.
pub fn cpus(text: &str) -> Result<u64, String> {
    let value = match text.trim().strip_suffix('m') {
        Some(thousandths) => number(thousandths).map(|value| value / 1000.0),
        None => number(text),
    };
    let value = value.ok().filter(|value| (1.0..=4096.0).contains(value));
    let cpus = value.map(|value| value as u64);
    cpus.ok_or_else(|| "expected 1 to 4096 CPUs, such as 48, 7.5 or 7500m".to_owned())
}

/// Whole GiB of a size such as `128GiB`, `128Gi` or `1.5TB`.
pub fn gibibytes(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let size = text.parse::<Size>().or_else(|_| format!("{text}B").parse());
    let gib = size.ok().map(|size| size.0 >> 30).filter(|gib| *gib > 0);
    gib.ok_or_else(|| "expected a size of at least 1GiB, with a unit, such as 128GiB".to_owned())
}

/// Such as `90m`, `336h`, `14d` or `2w`.
pub fn duration(text: &str) -> Result<Duration, String> {
    const LONGEST: Duration = Duration::from_secs(100 * 366 * 86_400);
    let value = humantime::parse_duration(text.trim()).ok();
    let value = value.filter(|value| (Duration::from_secs(1)..=LONGEST).contains(value));
    value.ok_or_else(|| {
        "expected a duration with a unit, from 1s to 100y, such as 336h, 14d or 2w".to_owned()
    })
}

/// A duration of an hour or more.
pub fn retention(text: &str) -> Result<Duration, String> {
    let value = duration(text)?;
    (value.as_secs() >= 3600)
        .then_some(value)
        .ok_or_else(|| "must be at least 1h; `m` means minutes, and a month is 30d".to_owned())
}

/// With a comma between thousands.
pub fn grouped(value: f64) -> String {
    let mut text = format!("{value:.0}");
    for at in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(at, ',');
    }
    text
}

/// In powers of 1,000, as buckets are billed.
pub fn bytes(mut value: f64) -> String {
    let mut units = &["B", "kB", "MB", "GB", "TB", "PB"][..];
    while value >= 999.5 && units.len() > 1 {
        (value, units) = (value / 1000.0, &units[1..]);
    }
    format!("{value:.*} {}", usize::from(value < 99.95), units[0])
}

/// In the largest unit that it is a multiple of.
pub fn time(value: Duration) -> String {
    let seconds = value.as_secs();
    let units = [(86_400, 'd'), (3600, 'h'), (60, 'm')];
    let unit = units
        .into_iter()
        .find(|(length, _)| seconds.is_multiple_of(*length));
    let (length, letter) = unit.unwrap_or((1, 's'));
    format!("{}{letter}", seconds / length)
}

/// Without the noise of binary fractions.
pub fn percent(share: f64) -> String {
    format!("{}%", (share * 1e8).round() / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_people_type() {
        for text in ["50000", "50,000", "50_000", "50k", "50 K", "0.05M", "5e4"] {
            assert_eq!(number(text), Ok(50_000.0), "{text}");
        }
        for text in ["", "k", "-1", "1,5k", "NaN", "inf", "1e13", "50kk", "５"] {
            assert!(number(text).is_err(), "{text}");
        }
        for text in ["2w", "14d", "336h", "1w 7d", "14 days"] {
            assert_eq!(retention(text).map(time).as_deref(), Ok("14d"), "{text}");
        }
        assert!(
            ["14", "3m", "0d", "-1d", "1000y"]
                .iter()
                .all(|text| retention(text).is_err())
        );
        assert_eq!((part("7%"), part("0.07")), (Ok(0.07), Ok(0.07)));
        assert!(["7", "0", "101%"].iter().all(|text| part(text).is_err()));
    }

    #[test]
    fn as_people_read() {
        assert_eq!(
            [1.0, 999.0, 1000.0, 1234567.0].map(grouped),
            ["1", "999", "1,000", "1,234,567"]
        );
        assert_eq!(
            [80.0, 999_999.0, 310e6, 97.13e12].map(bytes),
            ["80.0 B", "1.0 MB", "310 MB", "97.1 TB"]
        );
        assert_eq!(percent(0.07), "7%");
    }
}
