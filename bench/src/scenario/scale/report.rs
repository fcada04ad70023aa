//! From measurements to the figures that have targets, and to tables. A figure is left out unless all that it needs was measured.

use super::ingest::Ingested;
use super::list::{FIVE, Kind, LIMITED, NEEDLES, NEWEST, ROLLED_UP, SCANNED, STANDARD, TAGS};
use super::measure::{Cost, Line};
use crate::scenario::summary::{MIB, geometric_mean};
use crate::scenario::{Measured, Scenario, Summary, Table, TableRow, Target};

/// What was measured at one size. Lists of targets begin with this binary.
#[derive(Debug, Default)]
pub struct Size {
    pub name: String,
    pub spans: f64,
    pub ingested: Vec<Option<Ingested>>,
    pub warm: Vec<Line>,
    pub cold: Vec<Line>,
    pub remote_cold: Vec<Line>,
    pub remote_warm: Vec<Line>,
    pub clickhouse: Vec<Line>,
}

type Figure = fn(&Cost) -> f64;
const TIME: Figure = |cost| cost.ms;
const CPU: Figure = |cost| cost.cpu_ms;
const REQUESTS: Figure = |cost| cost.requests;
const BYTES: Figure = |cost| cost.kib;

/// One figure of each of these queries, on one target.
fn values(lines: &[Line], names: &[&str], target: usize, figure: Figure) -> Option<Vec<f64>> {
    let values = names.iter().map(|name| {
        let line = lines.iter().find(|line| line.query.name == *name)?;
        line.costs.get(target)?.as_ref().map(figure)
    });
    values.collect()
}

fn ratios(above: Option<Vec<f64>>, below: Option<Vec<f64>>) -> Option<Vec<f64>> {
    Some(above?.iter().zip(below?).map(|(a, b)| a / b).collect())
}

/// This binary's figures in percent of the other target's.
fn percents(lines: &[Line], names: &[&str], figure: Figure) -> Option<Vec<f64>> {
    let [own, other] = [0, 1].map(|target| values(lines, names, target, figure));
    Some(
        ratios(own, other)?
            .iter()
            .map(|ratio| ratio * 100.0)
            .collect(),
    )
}

fn mean(values: Option<Vec<f64>>) -> Option<f64> {
    Some(geometric_mean(values?.into_iter()))
}

fn worst(values: Option<Vec<f64>>) -> Option<f64> {
    values?.into_iter().reduce(f64::max)
}

#[derive(Default)]
struct Figures(Vec<Measured>);

impl Figures {
    fn add(&mut self, name: &str, unit: &'static str, value: Option<f64>, most: Option<f64>) {
        let measured = value.map(|value| Measured::new(name, unit, value));
        (self.0).extend(measured.map(|measured| measured.target(most.map(Target::AtMost))));
    }

    #[rustfmt::skip]
    fn add_queries(&mut self, size: &Size) {
        const BASELINE: &str = "% of baseline";
        let standard = STANDARD.each_ref().map(|query| query.name);
        let times = |lines| percents(lines, &standard, TIME);
        let in_sql = super::clickhouse::QUERIES.map(|(name, _)| name);
        let clickhouse = |names| percents(&size.clickhouse, names, CPU);
        let scan = mean(values(&size.warm, &["rate, 15 s"], 0, CPU));
        for (name, unit, value, most) in [
            ("31 queries", "ms", mean(values(&size.warm, &standard, 0, TIME)), None),
            ("31 queries", BASELINE, mean(times(&size.warm)), Some(100.0 / 6.0)),
            ("the worst of them", BASELINE, worst(times(&size.warm)), Some(50.0)),
            ("31 queries, cold", BASELINE, mean(times(&size.cold)), None),
            ("31 queries, cold, object store", BASELINE, mean(times(&size.remote_cold)), None),
            ("metrics without rollups, CPU", BASELINE, mean(percents(&size.warm, SCANNED, CPU)), Some(25.0)),
            ("`rate()` without rollups, CPU", "ns/span", scan.map(|ms| ms * 1e6 / size.spans), Some(12.0)),
            ("five queries, CPU", "% of ClickHouse", mean(clickhouse(FIVE)), Some(50.0)),
            ("the worst of them", "% of ClickHouse", worst(clickhouse(FIVE)), Some(100.0)),
            ("the worst of all in SQL", "% of ClickHouse", worst(clickhouse(&in_sql)), Some(100.0)),
        ] {
            self.add(&format!("{}: {name}", size.name), unit, value, most);
        }
    }

    fn add_growth(&mut self, small: &Size, main: &Size) {
        for (name, names) in [
            ("searches with a limit", LIMITED),
            ("tags", TAGS),
            ("`order=newest`", NEWEST),
            ("metrics with rollups", ROLLED_UP),
        ] {
            let [above, below] = [main, small].map(|size| values(&size.warm, names, 0, TIME));
            let name = format!("{} to {}: {name}", main.name, small.name);
            self.add(
                &name,
                "worst time ratio",
                worst(ratios(above, below)),
                Some(2.0),
            );
        }
    }

    fn add_needles(&mut self, size: &Size) {
        let name = format!("{}: cold needles, bytes read", size.name);
        let percent = worst(percents(&size.remote_cold, NEEDLES, BYTES));
        self.add(&name, "worst % of baseline", percent, Some(2.0));
    }

    #[rustfmt::skip]
    fn add_ingest(&mut self, size: &Size) {
        let of = |target: usize| size.ingested.get(target)?.as_ref();
        let Some(own) = of(0) else { return };
        let percent = |figure: fn(&Ingested) -> f64| Some(100.0 * figure(own) / figure(of(1)?));
        for (name, unit, value, most) in [
            ("ingest CPU", "us/span", Some(own.cpu_seconds * 1e6 / size.spans), None),
            ("ingest CPU", "% of baseline", percent(|one| one.cpu_seconds), Some(50.0)),
            ("peak RSS", "MiB", Some(own.peak_rss as f64 / MIB), Some(400.0)),
            ("bucket size", "% of baseline", percent(|one| one.bytes as f64), Some(108.0)),
        ] {
            self.add(&format!("{}: {name}", size.name), unit, value, most);
        }
    }
}

/// `main` is the index of the size that most targets are for.
pub fn summaries(sizes: &[Size], main: usize) -> Vec<Summary> {
    let mut figures = Figures::default();
    if let (Some(main_size), Some(largest)) = (sizes.get(main), sizes.last()) {
        figures.add_queries(main_size);
        (sizes[..main].iter()).for_each(|small| figures.add_growth(small, main_size));
        figures.add_needles(largest);
        (sizes[main..].iter()).for_each(|size| figures.add_ingest(size));
    }
    let mut tables = vec![("ingest".to_owned(), ingest_table(sizes))];
    for size in sizes {
        for (name, table) in [
            ("warm, local disk", cost_table(&size.warm)),
            ("cold, local disk", cost_table(&size.cold)),
            ("cold, object store", cost_table(&size.remote_cold)),
            ("warm, object store", cost_table(&size.remote_warm)),
            (
                "warm, beside ClickHouse",
                clickhouse_table(&size.clickhouse),
            ),
        ] {
            tables.push((format!("{} spans, {name}", size.name), table));
        }
    }
    tables.retain(|(_, table)| !table.rows.is_empty());
    let details = tables.into_iter().map(|(name, table)| {
        let summary = Summary::new(Scenario::Scale, &[Vec::new()]);
        summary.named(&format!("scale: {name}")).with_table(table)
    });
    let mut summaries: Vec<Summary> = details.collect();
    summaries.push(Summary::new(Scenario::Scale, &[figures.0]));
    summaries
}

fn ingest_table(sizes: &[Size]) -> Table {
    let rows = sizes.iter().flat_map(|size| {
        let all = size.ingested.iter().zip(["", ", baseline"]);
        all.filter_map(|(one, suffix)| {
            let one = one.as_ref()?;
            let values = [
                one.seconds,
                one.cpu_seconds * 1e6 / size.spans,
                one.peak_rss as f64 / MIB,
                one.blocks as f64,
                one.bytes as f64 / size.spans,
                one.data_bytes as f64 / size.spans,
                one.bytes_written as f64 / one.bytes as f64,
            ];
            Some(TableRow {
                name: format!("{}{suffix}", size.name),
                values: values.map(Some).into(),
                note: String::new(),
            })
        })
    });
    Table {
        columns: vec![
            "spans",
            "seconds",
            "CPU us/span",
            "peak MiB",
            "blocks",
            "B/span",
            "Parquet B/span",
            "write amplification",
        ],
        rows: rows.collect(),
    }
}

fn cost_table(lines: &[Line]) -> Table {
    let figures = [
        ("ms", TIME),
        ("CPU ms", CPU),
        ("requests", REQUESTS),
        ("KiB", BYTES),
    ];
    table(lines, &figures, "baseline")
}

fn clickhouse_table(lines: &[Line]) -> Table {
    table(lines, &[("ms", TIME), ("CPU ms", CPU)], "ClickHouse")
}

/// Each figure, followed by the other target's.
fn table(lines: &[Line], figures: &[(&'static str, Figure)], other: &'static str) -> Table {
    let rows = lines.iter().map(|line| {
        let cost = |target: usize| line.costs.get(target)?.as_ref();
        let pairs = (figures.iter()).map(|(_, figure)| [cost(0).map(figure), cost(1).map(figure)]);
        TableRow {
            name: line.query.name.to_owned(),
            values: pairs.flatten().collect(),
            note: match line.query.kind {
                Kind::Tags => String::new(),
                _ => line.query.text.to_owned(),
            },
        }
    });
    let columns = figures.iter().flat_map(|(name, _)| [*name, other]);
    Table {
        columns: std::iter::once("query").chain(columns).collect(),
        rows: rows.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::list;
    use super::*;
    use crate::scenario::results::tests::page_with;

    /// Each query costs `own`, and 100 on the other target; but the regex costs 60.
    fn size(name: &str, own: f64) -> Size {
        let cost = |value| {
            Some(Cost {
                ms: value,
                cpu_ms: value,
                requests: value,
                kib: value,
            })
        };
        let lines = list::all().map(|query| Line {
            query,
            costs: vec![
                cost(if query.name == "regex" { 60.0 } else { own }),
                cost(100.0),
            ],
        });
        let lines: Vec<Line> = lines.collect();
        let ingested = r#"{"program":1,"seconds":9,"cpu_seconds":12,"peak_rss":1048576,"blocks":3,"bytes":9,"data_bytes":8,"bytes_written":18}"#;
        Size {
            name: name.into(),
            spans: 6e6,
            ingested: vec![serde_json::from_str(ingested).ok(); 2],
            warm: lines.clone(),
            cold: lines.clone(),
            remote_cold: lines.clone(),
            remote_warm: lines.clone(),
            clickhouse: lines,
        }
    }

    #[test]
    fn every_figure_without_a_baseline_reaches_the_page() {
        let all = summaries(&[size("283k", 4.0), size("6M", 10.0), size("60M", 1.0)], 1);
        let (page, details) = page_with(&all);
        let figures = all.last().map_or(&[][..], |summary| &summary.rows[..]);
        let own = figures.iter().filter(|row| !row.unit.contains("baseline"));
        let rows = page
            .lines()
            .filter(|line| line.contains("M: ") || line.contains("k: "));
        assert_eq!((rows.count(), figures.len()), (own.count(), 23), "{page}");
        for (name, unit, median, reached) in [
            ("6M: the worst of them", "% of baseline", 60.0, Some(false)),
            ("6M to 283k: tags", "worst time ratio", 2.5, Some(false)),
            (
                "60M: cold needles, bytes read",
                "worst % of baseline",
                1.0,
                Some(true),
            ),
            ("6M: ingest CPU", "us/span", 2.0, None),
            ("6M: ingest CPU", "% of baseline", 100.0, Some(false)),
        ] {
            let row = figures
                .iter()
                .find(|row| row.name == name && row.unit == unit);
            let found = row.map(|row| ((row.median - median).abs() < 1e-6, row.reached()));
            assert_eq!(found, Some((true, reached)), "{name}, {unit}");
        }
        assert!(page.contains("| 6M: ingest CPU, us/span | 2 |"), "{page}");
        assert!(details.contains("## 6M spans, warm, beside ClickHouse\n"));
        assert!(
            details.contains("| regex | 60 | 100 | 60 | 100 |\n"),
            "{details}"
        );
    }

    #[test]
    fn a_mean_of_some_queries_is_not_reported() {
        let mut main = size("6M", 10.0);
        main.warm.remove(0);
        let all = summaries(&[main], 0);
        let names: Vec<&str> = all
            .iter()
            .flat_map(|one| &one.rows)
            .map(|row| &row.name[..])
            .collect();
        assert!(names.contains(&"6M: 31 queries, cold") && !names.contains(&"6M: 31 queries"));
    }
}
