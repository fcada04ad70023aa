//! The series of a metrics query as charts and tables.

use std::io::{self, Write};

use console::Style;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use vivace_sort::ColdSort;

use super::arguments::{Range, View};
use super::chart::{self, Axis, MARGIN, number};
use crate::table;
use crate::table::Column::{self, Number, Text, Whole};
use crate::text::{Screen, clean};
use crate::time;

const NAME: &str = "__name__";
const MOST_CHARTS: usize = 3;
const MOST_LABEL_COLUMNS: usize = 3;
const PIPED_COLUMNS: usize = 100;

/// Of a range query or an instant query, which are answered in JSON only.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Response {
    pub series: Vec<Series>,
    pub status: String,
    pub message: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Series {
    labels: Vec<Label>,
    samples: Vec<Sample>,
    /// Of an instant query.
    #[serde(deserialize_with = "float")]
    pub value: f64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Label {
    key: String,
    value: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Sample {
    #[serde(deserialize_with = "float")]
    timestamp_ms: f64,
    #[serde(deserialize_with = "float")]
    value: f64,
}

/// 64-bit integers, NaN and the infinities are strings.
fn float<'d, D: Deserializer<'d>>(input: D) -> Result<f64, D::Error> {
    let value = Value::deserialize(input)?;
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    number.ok_or_else(|| serde::de::Error::custom("expected a number"))
}

/// An `AnyValue`, whose only member names its type.
fn label_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Object(members) => members.values().next().map_or("nil".to_owned(), label_text),
        Value::Array(items) => format!(
            "[{}]",
            items.iter().map(label_text).collect::<Vec<_>>().join(", ")
        ),
        other => other.to_string(),
    }
}

impl Series {
    fn name(&self) -> String {
        let label = |label: &Label| match &*label.key {
            NAME => label_text(&label.value),
            key => format!("{key}={}", label_text(&label.value)),
        };
        self.labels.iter().map(label).collect::<Vec<_>>().join(" ")
    }

    fn points(&self) -> Vec<(i64, f64)> {
        self.samples
            .iter()
            .map(|sample| (sample.timestamp_ms as i64, sample.value))
            .collect()
    }

    /// Minimum, average, maximum and last value.
    fn statistics(&self) -> [f64; 4] {
        let values = self
            .samples
            .iter()
            .map(|sample| sample.value)
            .filter(|value| !value.is_nan());
        [
            values.clone().fold(f64::NAN, f64::min),
            values.clone().sum::<f64>() / values.clone().count() as f64,
            values.clone().fold(f64::NAN, f64::max),
            values.clone().next_back().unwrap_or(f64::NAN),
        ]
    }
}

/// The first columns of a table: one for each label, or one for the whole name if there are many.
struct Labels<'s>(Vec<&'s str>);

impl<'s> Labels<'s> {
    fn of(series: &'s [Series]) -> Self {
        let mut keys = Vec::new();
        for label in series.iter().flat_map(|one| &one.labels) {
            if !keys.contains(&&*label.key) {
                keys.push(&*label.key);
            }
            if keys.len() > MOST_LABEL_COLUMNS {
                return Self(Vec::new());
            }
        }
        Self(keys)
    }

    fn columns(&self, others: &[Column<'s>]) -> Vec<Column<'s>> {
        let keys = if self.0.is_empty() {
            &[NAME][..]
        } else {
            &self.0
        };
        let heading = |key: &&'s str| Text(if *key == NAME { "SERIES" } else { key });
        keys.iter()
            .map(heading)
            .chain(others.iter().copied())
            .collect()
    }

    fn row(&self, series: &Series, others: impl IntoIterator<Item = String>) -> Vec<String> {
        let value = |key: &&str| {
            let label = series.labels.iter().find(|label| label.key == *key);
            label
                .map(|label| label_text(&label.value))
                .unwrap_or_default()
        };
        let name = self.0.is_empty().then(|| series.name());
        self.0.iter().map(value).chain(name).chain(others).collect()
    }
}

/// Largest first, NaN last.
fn sorted(series: &[Series], size: impl Fn(&Series) -> f64) -> Vec<(String, &Series)> {
    let mut all: Vec<_> = series
        .iter()
        .map(|one| (size(one).max(f64::NEG_INFINITY), one.name(), one))
        .collect();
    all.cold_sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
    all.into_iter().map(|(_, name, one)| (name, one)).collect()
}

/// Covers the whole range: some functions leave out the steps in which they have no value.
fn axis(series: &[Series], range: Range) -> Axis {
    let mut times: Vec<i64> = series
        .iter()
        .flat_map(Series::points)
        .map(|(time, _)| time)
        .collect();
    times.cold_sort();
    times.dedup();
    let [start, end] = [range.start, range.end].map(|seconds| seconds as i64 * 1_000);
    let step = times
        .windows(2)
        .map(|pair| pair[1].saturating_sub(pair[0]))
        .min()
        .unwrap_or(1);
    let (first, last) = (
        times.first().copied().unwrap_or(start),
        times.last().copied().unwrap_or(end),
    );
    let steps = |from: i64, to: i64| to.saturating_sub(from).max(0) / step * step;
    Axis {
        first: first - steps(start + 1, first),
        last: last.saturating_add(steps(last, end)),
        step,
    }
}

pub fn write_range(
    series: &[Series],
    view: Option<View>,
    range: Range,
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    let (axis, columns) = (axis(series, range), screen.columns.unwrap_or(PIPED_COLUMNS));
    let labels = Labels::of(series);
    let series = sorted(series, |one| one.statistics()[1]);
    let default = if series.len() <= MOST_CHARTS {
        View::Charts
    } else {
        View::Sparklines
    };
    match view.unwrap_or(default) {
        View::Charts => {
            for (index, (name, one)) in series.iter().enumerate() {
                let [min, average, max, last] = one.statistics().map(number);
                let gap = if index > 0 { "\n" } else { "" };
                writeln!(
                    out,
                    "{gap}{}",
                    screen.paint(Style::new().bold(), &screen.line(&clean(name)))
                )?;
                writeln!(
                    out,
                    "{}",
                    screen.line(&format!("min {min}  avg {average}  max {max}  last {last}"))
                )?;
                for (margin, blocks) in
                    chart::chart(&axis.columns(&one.points(), columns - MARGIN), axis)
                {
                    writeln!(
                        out,
                        "{margin}{}",
                        screen.paint(Screen::color_of(name), &blocks)
                    )?;
                }
            }
            Ok(())
        }
        View::Sparklines => {
            let rows = series.iter().map(|(_, one)| {
                let line = chart::sparkline(&axis.columns(&one.points(), columns / 4));
                labels.row(one, [line].into_iter().chain(one.statistics().map(number)))
            });
            let columns = [
                Whole("TREND"),
                Number("MIN"),
                Number("AVG"),
                Number("MAX"),
                Number("LAST"),
            ];
            table::write(&labels.columns(&columns), rows, screen, out)
        }
        View::Samples => {
            let time = |millis: i64| {
                time::format((millis.max(0) as u64).saturating_mul(1_000_000), "%F %T%.f")
            };
            let rows = series.iter().flat_map(|(_, one)| {
                one.points()
                    .into_iter()
                    .map(|(at, value)| labels.row(one, [time(at), value.to_string()]))
            });
            table::write(
                &labels.columns(&[Whole("TIME (UTC)"), Number("VALUE")]),
                rows,
                screen,
                out,
            )
        }
    }
}

pub fn write_instant(series: &[Series], screen: Screen, out: &mut dyn Write) -> io::Result<()> {
    let finite = series
        .iter()
        .map(|one| one.value)
        .filter(|value| value.is_finite());
    let (largest, labels) = (finite.fold(0.0, f64::max), Labels::of(series));
    let cells = (screen.columns.unwrap_or(PIPED_COLUMNS) / 4) as f64;
    let rows = sorted(series, |one| one.value).into_iter().map(|(_, one)| {
        // Counts are shown in full.
        let is_count = one.value.fract() == 0.0 && one.value.abs() < 1e15;
        let value = if is_count {
            one.value.to_string()
        } else {
            number(one.value)
        };
        let bar = (one.value / largest * cells).clamp(0.0, cells).round() as usize;
        labels.row(one, [value, "█".repeat(bar)])
    });
    table::write(
        &labels.columns(&[Number("VALUE"), Whole("")]),
        rows,
        screen,
        out,
    )
}
