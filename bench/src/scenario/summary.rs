//! Medians and spread.

use serde::Serialize;

use super::options::Scenario;

/// Bytes of a MiB.
pub const MIB: f64 = 1_048_576.0;

/// What a figure has to be.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub enum Target {
    /// This or less.
    AtMost(f64),
    /// This or more.
    AtLeast(f64),
}

impl Target {
    /// Whether this value reaches it.
    pub fn is_reached(self, value: f64) -> bool {
        match self {
            Self::AtMost(most) => value <= most,
            Self::AtLeast(least) => value >= least,
        }
    }
}

/// One figure of one run.
#[derive(Debug, Clone, PartialEq)]
pub struct Measured {
    name: String,
    unit: &'static str,
    value: f64,
    target: Option<Target>,
}

impl Measured {
    /// Without a target.
    pub fn new(name: impl Into<String>, unit: &'static str, value: f64) -> Self {
        Self {
            name: name.into(),
            unit,
            value,
            target: None,
        }
    }

    /// With this target.
    pub fn target(self, target: Option<Target>) -> Self {
        Self { target, ..self }
    }
}

/// What a figure should be, where there may be a baseline.
#[derive(Debug, Clone, Copy)]
pub enum Aim {
    /// This or less.
    AtMost(f64),
    /// At most this many times the baseline's.
    Ratio(f64),
}

/// The figures of the first run, with the aims of those that `aims` names. If there is a second run, the baseline's, each is followed by
/// the baseline's figure and their ratio, unless the two are equal and the ratio has no aim.
pub fn beside_baseline(runs: Vec<Vec<Measured>>, aims: &[(&str, Aim)]) -> Vec<Measured> {
    let mut runs = runs.into_iter();
    let own = runs.next().unwrap_or_default();
    let baseline = runs.next().unwrap_or_default();
    let mut all = Vec::new();
    for figure in own {
        let (name, value) = (figure.name.clone(), figure.value);
        let (most, ratio) = match aims.iter().find(|(of, _)| *of == name) {
            Some((_, Aim::AtMost(most))) => (Some(Target::AtMost(*most)), None),
            Some((_, Aim::Ratio(most))) => (None, Some(Target::AtMost(*most))),
            None => (None, None),
        };
        all.push(figure.target(most));
        let other = baseline.iter().find(|other| other.name == name);
        if let Some(other) = other.filter(|other| other.value != value || ratio.is_some()) {
            let (theirs, relative) = (format!("{name}, baseline"), format!("{name}, ratio"));
            all.push(Measured::new(theirs, other.unit, other.value));
            all.push(Measured::new(relative, "", value / other.value).target(ratio));
        }
    }
    all
}

/// One figure of all runs.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Row {
    /// What it is.
    pub name: String,
    /// Its unit; empty for counts.
    pub unit: &'static str,
    /// The middle run.
    pub median: f64,
    /// The lowest run.
    pub low: f64,
    /// The highest run.
    pub high: f64,
    /// What it has to be.
    pub target: Option<Target>,
}

impl Row {
    /// Whether the median reaches the target; `None` without one.
    pub fn reached(&self) -> Option<bool> {
        self.target.map(|target| target.is_reached(self.median))
    }
}

/// Figures that have several columns.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Table {
    /// The name's column, those of the values, that of the note.
    pub columns: Vec<&'static str>,
    /// One for each thing that was measured.
    pub rows: Vec<TableRow>,
}

impl Table {
    /// The first table, with the median of all in each cell.
    fn medians(runs: &[&Self]) -> Option<Self> {
        let mut table = (*runs.first()?).clone();
        for row in &mut table.rows {
            let same = runs.iter().flat_map(|run| &run.rows);
            let same: Vec<_> = same.filter(|other| other.name == row.name).collect();
            for (at, value) in row.values.iter_mut().enumerate() {
                let values = same.iter().filter_map(|other| *other.values.get(at)?);
                *value = value.map(|_| median(&Vec::from_iter(values)));
            }
        }
        Some(table)
    }
}

/// One line of a table.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct TableRow {
    /// What was measured.
    pub name: String,
    /// Its figures; `None` where there is none.
    pub values: Vec<Option<f64>>,
    /// Code or a remark.
    pub note: String,
}

/// One scenario.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Summary {
    /// Its name.
    pub scenario: String,
    /// How often it ran.
    pub runs: usize,
    /// Its figures.
    pub rows: Vec<Row>,
    /// More of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<Table>,
}

impl Summary {
    /// From its runs. Figures are those of the first run; one that a run lacks is left out of that run.
    pub fn new(scenario: Scenario, runs: &[Vec<Measured>]) -> Self {
        Self::of_runs(scenario.name(), runs)
    }

    /// From several runs that each made a summary of each name.
    pub fn across(runs: Vec<Vec<Self>>) -> Vec<Self> {
        let figures = |summary: &Self| -> Vec<Measured> {
            let rows = summary.rows.iter();
            rows.map(|row| Measured::new(&row.name, row.unit, row.median).target(row.target))
                .collect()
        };
        let merged = runs.iter().take(1).flatten().map(|first| {
            let same = runs.iter().flatten();
            let same = same.filter(|summary| summary.scenario == first.scenario);
            Self {
                table: Table::medians(&Vec::from_iter(
                    same.clone().filter_map(|one| one.table.as_ref()),
                )),
                ..Self::of_runs(
                    first.scenario.clone(),
                    &same.map(figures).collect::<Vec<_>>(),
                )
            }
        });
        merged.collect()
    }

    fn of_runs(scenario: String, runs: &[Vec<Measured>]) -> Self {
        let names = runs.first().map_or(&[][..], Vec::as_slice);
        let rows = names.iter().map(|first| {
            let values = runs.iter().filter_map(|run| {
                run.iter()
                    .find(|measured| measured.name == first.name && measured.unit == first.unit)
                    .map(|measured| measured.value)
            });
            let values = sorted(&values.collect::<Vec<_>>());
            Row {
                name: first.name.clone(),
                unit: first.unit,
                median: median(&values),
                low: values.first().copied().unwrap_or(f64::NAN),
                high: values.last().copied().unwrap_or(f64::NAN),
                target: first.target,
            }
        });
        Self {
            scenario,
            runs: runs.len(),
            rows: rows.collect(),
            table: None,
        }
    }

    /// Under another name: one scenario over different data.
    pub fn named(self, name: &str) -> Self {
        Self {
            scenario: name.to_owned(),
            ..self
        }
    }

    /// With a table.
    pub fn with_table(self, table: Table) -> Self {
        Self {
            table: Some(table),
            ..self
        }
    }

    /// For the screen.
    pub fn text(&self) -> String {
        let rows = self.rows.iter().map(|row| {
            let mark = match row.reached() {
                None => "",
                Some(true) => "  reached",
                Some(false) => "  MISSED",
            };
            format!(
                "  {:52} {:>10} {:8} ({} to {}){mark}\n",
                row.name,
                number(row.median),
                row.unit,
                number(row.low),
                number(row.high)
            )
        });
        let mut text: String = rows.collect();
        if let Some(table) = &self.table {
            text.push_str(&format!(
                "  {}: {}\n",
                self.scenario,
                table.columns.join(" | ")
            ));
        }
        for row in self.table.iter().flat_map(|table| &table.rows) {
            let values = row.values.iter().map(|value| cell(*value));
            let values: String = values.map(|value| format!("{value:>10}")).collect();
            text.push_str(&format!("  {:36}{values}\n", row.name));
        }
        text
    }
}

/// A value of a table.
pub fn cell(value: Option<f64>) -> String {
    value.map_or_else(String::new, number)
}

fn sorted(values: &[f64]) -> Vec<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted
}

/// The middle value, or the mean of the two in the middle.
pub fn median(values: &[f64]) -> f64 {
    let sorted = sorted(values);
    match sorted.len() {
        0 => f64::NAN,
        n if n % 2 == 1 => sorted[n / 2],
        n => f64::midpoint(sorted[n / 2 - 1], sorted[n / 2]),
    }
}

/// The smallest value that at least this share does not exceed.
pub fn quantile(values: &[f64], share: f64) -> f64 {
    let sorted = sorted(values);
    let at = (share * sorted.len() as f64).ceil() as usize;
    let value = sorted.get(at.saturating_sub(1));
    value.copied().unwrap_or(f64::NAN)
}

/// Of positive values; NaN if there are none.
pub fn geometric_mean(values: impl Iterator<Item = f64>) -> f64 {
    let (mut sum, mut count) = (0.0, 0.0);
    for value in values {
        sum += value.ln();
        count += 1.0;
    }
    (sum / count).exp()
}

/// Three or so digits that say something.
pub fn number(value: f64) -> String {
    match value.abs() {
        v if v >= 100.0 || value.fract() == 0.0 => format!("{value:.0}"),
        v if v >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians_and_spread() {
        let run = |a: f64, b: f64| {
            vec![
                Measured::new("a", "ms", a).target(Some(Target::AtMost(3.0))),
                Measured::new("b", "", b),
            ]
        };
        let summary = Summary::new(
            Scenario::Start,
            &[run(9.0, 1.0), run(1.0, 2.0), run(3.0, 5.0), vec![]],
        );
        assert_eq!((summary.scenario.as_str(), summary.runs), ("start", 4));
        let a = &summary.rows[0];
        assert_eq!(
            (a.median, a.low, a.high, a.reached()),
            (3.0, 1.0, 9.0, Some(true))
        );
        assert_eq!(summary.rows[1].reached(), None);
        let even = Summary::new(Scenario::Start, &[run(4.0, 1.0), run(3.0, 2.0)]);
        assert_eq!(
            (even.rows[0].median, even.rows[0].reached()),
            (3.5, Some(false))
        );
        assert!(even.text().contains("MISSED"));
        assert!(Summary::new(Scenario::Start, &[]).rows.is_empty());
    }

    #[test]
    fn repeated_runs_are_merged_by_name() {
        let run = |cpu: f64| {
            let layout = |name, cpu| {
                Summary::new(Scenario::Steady, &[vec![Measured::new("CPU", "us", cpu)]]).named(name)
            };
            vec![layout("process", cpu), layout("cluster", 10.0 * cpu)]
        };
        let merged = Summary::across(vec![run(2.0), run(7.0), run(1.0)]);
        let merged = merged.iter().map(|summary| {
            let (name, row) = (summary.scenario.as_str(), &summary.rows[0]);
            (name, summary.runs, [row.low, row.median, row.high])
        });
        assert_eq!(
            merged.collect::<Vec<_>>(),
            [
                ("process", 3, [1.0, 2.0, 7.0]),
                ("cluster", 3, [10.0, 20.0, 70.0])
            ]
        );
    }

    #[test]
    fn repeated_tables_have_medians() {
        let table = |ms| Table {
            columns: vec!["query", "ms", "requests"],
            rows: vec![TableRow {
                name: "rate".into(),
                values: vec![Some(ms), None],
                note: String::new(),
            }],
        };
        assert_eq!(
            Table::medians(&[&table(9.0), &table(1.0), &table(2.0)]),
            Some(table(2.0))
        );
    }

    #[test]
    fn aims_apply_to_figures_or_to_their_ratios() {
        let run = |cpu: f64, rss: f64| {
            vec![
                Measured::new("spans", "", 9.0),
                Measured::new("CPU", "us", cpu),
                Measured::new("RSS", "MiB", rss),
            ]
        };
        let aims = [("CPU", Aim::Ratio(0.5)), ("RSS", Aim::AtMost(3.0))];
        let rows = |runs: Vec<Vec<Measured>>| {
            let summary = Summary::new(Scenario::Steady, &[beside_baseline(runs, &aims)]);
            let row = |row: &Row| format!("{} {} {:?}", row.name, row.median, row.reached());
            summary.rows.iter().map(row).collect::<Vec<_>>()
        };
        let alone = ["spans 9 None", "CPU 2 None", "RSS 4 Some(false)"];
        assert_eq!(rows(vec![run(2.0, 4.0)]), alone);
        let both = [
            "spans 9 None",
            "CPU 2 None",
            "CPU, baseline 8 None",
            "CPU, ratio 0.25 Some(true)",
            "RSS 4 Some(false)",
            "RSS, baseline 2 None",
            "RSS, ratio 2 None",
        ];
        assert_eq!(rows(vec![run(2.0, 4.0), run(8.0, 2.0)]), both);
    }

    #[test]
    fn quantiles_and_means() {
        let values: Vec<f64> = (1..=100).rev().map(f64::from).collect();
        assert_eq!(
            (quantile(&values, 0.5), quantile(&values, 0.99)),
            (50.0, 99.0)
        );
        assert_eq!(quantile(&[7.0], 0.5), 7.0);
        assert!(quantile(&[], 0.5).is_nan());
        let mean = geometric_mean([1.0, 100.0].into_iter());
        assert!((mean - 10.0).abs() < 1e-9);
        assert!(geometric_mean(std::iter::empty()).is_nan());
    }

    #[test]
    fn numbers_are_short() {
        for (value, text) in [
            (0.0, "0"),
            (1.234, "1.23"),
            (45.67, "45.7"),
            (324_182.4, "324182"),
        ] {
            assert_eq!(number(value), text);
        }
    }
}
