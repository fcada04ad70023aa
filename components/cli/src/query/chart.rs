//! Samples as block characters.

use crate::time::{self, SECOND};

const EIGHTHS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const ROWS: usize = 8;
/// Of the labels left of a chart, with the axis.
pub const MARGIN: usize = 10;

/// The times that all series of a response share, in Unix milliseconds.
#[derive(Clone, Copy)]
pub struct Axis {
    pub first: i64,
    pub last: i64,
    pub step: i64,
}

impl Axis {
    /// A column shows the largest of its samples, so that no spike is lost. `None`: it has no finite sample.
    pub fn columns(self, samples: &[(i64, f64)], columns: usize) -> Vec<Option<f64>> {
        let slots = (self.last.abs_diff(self.first) / self.step.unsigned_abs()) as u128 + 1;
        let column = |slot: u128| (slot * columns as u128 / slots) as usize;
        let mut values = vec![None::<f64>; columns];
        for (time, value) in samples.iter().filter(|(_, value)| value.is_finite()) {
            let slot = u128::from(time.abs_diff(self.first) / self.step.unsigned_abs());
            let (from, to) = (column(slot), column(slot + 1));
            for cell in values.iter_mut().take(to.max(from + 1)).skip(from) {
                *cell = Some(cell.map_or(*value, |other| other.max(*value)));
            }
        }
        values
    }

    /// The first, middle and last time, in `columns`.
    fn labels(self, columns: usize) -> String {
        let pattern = if self.last.abs_diff(self.first) >= 86_400_000 {
            "%m-%d %R"
        } else {
            "%T"
        };
        let label = |millis: i64| {
            time::format(
                (millis.max(0) as u64).saturating_mul(SECOND / 1_000),
                pattern,
            )
        };
        let (first, last) = (label(self.first), label(self.last) + " UTC");
        let room = columns.saturating_sub(first.len() + last.len());
        let middle = if room > 30 {
            label(self.first.midpoint(self.last))
        } else {
            String::new()
        };
        format!("{first}{middle:^room$}{last}")
    }
}

/// From zero, or from the lowest value if that is negative, to the highest.
fn scale(values: &[Option<f64>]) -> (f64, f64) {
    let (low, high) = values
        .iter()
        .flatten()
        .fold((0f64, 0f64), |(low, high), value| {
            (low.min(*value), high.max(*value))
        });
    (low, if high > low { high } else { 1.0 })
}

/// Anything above the bottom is visible.
fn height(value: f64, (low, high): (f64, f64), levels: usize) -> usize {
    (((value - low) / (high - low) * levels as f64).round() as usize)
        .clamp(usize::from(value > low), levels)
}

/// A blank is a gap, and the lowest block the bottom of the scale.
pub fn sparkline(values: &[Option<f64>]) -> String {
    let scale = scale(values);
    values
        .iter()
        .map(|value| value.map_or(' ', |value| EIGHTHS[1 + height(value, scale, 7)]))
        .collect()
}

/// Each line as its margin and its blocks.
pub fn chart(values: &[Option<f64>], axis: Axis) -> Vec<(String, String)> {
    let (low, high) = scale(values);
    let row = |row: usize| {
        let margin = match row + 1 {
            ROWS => format!("{:>8} ┤", number(high)),
            top if top == ROWS / 2 => format!("{:>8} ┤", number(low.midpoint(high))),
            _ => format!("{:>8} │", ""),
        };
        let cell = |value: f64| {
            EIGHTHS[height(value, (low, high), ROWS * 8)
                .saturating_sub(row * 8)
                .min(8)]
        };
        let blocks: String = values.iter().map(|value| value.map_or(' ', cell)).collect();
        (margin, blocks.trim_end().to_owned())
    };
    let base: String = values
        .iter()
        .map(|value| if value.is_some() { '─' } else { '┄' })
        .collect();
    let bottom = [
        format!("{:>8} └{base}", number(low)),
        format!("{:MARGIN$}{}", "", axis.labels(values.len())),
    ];
    (0..ROWS)
        .rev()
        .map(row)
        .chain(bottom.map(|line| (line, String::new())))
        .collect()
}

/// About three significant digits, in at most 8 columns for all but extreme values.
pub fn number(value: f64) -> String {
    let (scaled, unit) = match value.abs() {
        0.0 => return "0".to_owned(),
        size if !size.is_finite() => return value.to_string(),
        size if !(1e-3..1e12).contains(&size) => return format!("{value:.2e}"),
        1e9.. => (value / 1e9, "G"),
        1e6.. => (value / 1e6, "M"),
        1e4.. => (value / 1e3, "k"),
        _ => (value, ""),
    };
    let decimals = (2 - scaled.abs().log10().floor() as i32).max(0) as usize;
    let text = format!("{scaled:.decimals$}");
    let text = if decimals > 0 {
        text.trim_end_matches('0').trim_end_matches('.')
    } else {
        &text
    };
    format!("{text}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spike_survives_and_a_gap_stays_blank() {
        let axis = Axis {
            first: 0,
            last: 999,
            step: 1,
        };
        let mut samples: Vec<_> = (0..1_000)
            .filter(|time| !(600..800).contains(time))
            .map(|time| (time, 0.0))
            .collect();
        (samples[1].1, samples[333].1, samples[799].1) = (f64::NAN, 70.0, 0.001);
        assert_eq!(sparkline(&axis.columns(&samples, 5)), "▁█▁ ▂");
        let few = Axis {
            first: 10,
            last: 20,
            step: 10,
        };
        assert_eq!(sparkline(&few.columns(&[(10, -1.0), (20, 1.0)], 4)), "▁▁██");
    }

    #[test]
    fn a_chart_is_as_high_as_its_values() {
        let lines = chart(
            &[Some(8.0), Some(4.0), Some(0.5), Some(0.0), None],
            Axis {
                first: 0,
                last: 4,
                step: 1,
            },
        );
        let blocks: Vec<_> = lines.iter().map(|(_, blocks)| blocks.as_str()).collect();
        assert_eq!(blocks[..8], ["█", "█", "█", "█", "██", "██", "██", "██▄"]);
        assert_eq!(
            [lines[0].0.trim(), lines[4].0.trim(), lines[8].0.trim()],
            ["8 ┤", "4 ┤", "0 └────┄"]
        );
    }

    #[test]
    fn numbers_are_short() {
        let shown = [
            0.0,
            0.30000000000000004,
            -12.345,
            100.0,
            1234.0,
            56_789.0,
            2e9,
            1e-7,
            f64::NAN,
        ]
        .map(number);
        assert_eq!(
            shown,
            [
                "0", "0.3", "-12.3", "100", "1234", "56.8k", "2G", "1.00e-7", "NaN"
            ]
        );
    }
}
