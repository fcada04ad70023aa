//! The results as Markdown tables.

use std::fmt::{self, Display, Formatter};

use clap::ValueEnum as _;

use crate::episodes::{Episode, Outcome, is_error_target, is_latency_target};
use crate::kept::Share;
use crate::run::{Results, Scored};
use crate::workload::{Kind, OPERATIONS, PER_DAY, service_name};

type Measure = (&'static str, fn(&Scored) -> String);

const MEASURES: [Measure; 20] = [
    ("traces kept, %", |one| percent(one.quality.traces)),
    ("in the fullest hour, %", |one| {
        format!("{:.2}", 100.0 * one.quality.worst_hour)
    }),
    ("spans kept, without huge traces, %", |one| {
        percent(one.quality.spans)
    }),
    ("huge traces kept", |one| count(one.quality.huge)),
    ("error traces kept, %", |one| percent(one.quality.errors)),
    ("slowest 1 % of traces kept, %", |one| {
        percent(one.quality.slow)
    }),
    ("latency faults detected in 5 min", |one| {
        count(one.detection.in_time(is_latency_target))
    }),
    ("error faults detected in 5 min", |one| {
        count(one.detection.in_time(is_error_target))
    }),
    ("latency faults with 20 traces kept", |one| {
        count(with_examples(one, is_latency_target))
    }),
    ("error faults with 20 traces kept", |one| {
        count(with_examples(one, is_error_target))
    }),
    ("false episodes", |one| {
        one.detection.false_episodes.len().to_string()
    }),
    ("shapes of an hour kept, %", |one| {
        percent(one.quality.shapes)
    }),
    ("shapes of 15 min kept, %", |one| percent(one.quality.quota)),
    ("weighted counts: mean bias, %", |one| {
        let counts = one.quality.counts;
        format!(
            "{:+.2} ± {:.2}",
            100.0 * counts.bias,
            100.0 * counts.standard_error
        )
    }),
    ("the same against the control run, %", |one| {
        one.controlled_bias.map_or_else(String::new, |bias| {
            let (mean, error) = (100.0 * bias.mean, 100.0 * bias.standard_error);
            format!("{mean:+.3} ± {error:.3}")
        })
    }),
    ("weighted counts: RMS error, %", |one| {
        format!("{:.1}", 100.0 * one.quality.counts.spread)
    }),
    ("weighted counts within 4 s.e.", |one| {
        count(one.quality.counts.plausible)
    }),
    ("weighted p95 within 10 %, %", |one| {
        percent(one.quality.p95)
    }),
    ("kept traces that are whole, %", |one| {
        percent(one.quality.complete)
    }),
    ("CPU, ns a span", |one| format!("{:.0}", one.cpu_nanos)),
];

fn percent(share: Share) -> String {
    format!("{:.2}", 100.0 * share.ratio())
}

fn count(share: Share) -> String {
    format!("{}/{}", share.hits, share.all)
}

fn with_examples(scored: &Scored, is_wanted: fn(Kind) -> bool) -> Share {
    scored
        .detection
        .of(is_wanted)
        .map(|one| one.kept.hits >= 20)
        .collect()
}

fn median(values: impl Iterator<Item = u64>) -> String {
    let mut values: Vec<u64> = values.collect();
    values.sort_unstable();
    values
        .get(values.len() / 2)
        .map_or(String::new(), u64::to_string)
}

fn name(scored: &Scored) -> String {
    let value = scored.variant.to_possible_value();
    value
        .map(|value| value.get_name().to_owned())
        .unwrap_or_default()
}

fn describe(kind: Kind) -> String {
    match kind {
        Kind::Latency(factor) => format!("latency x{factor}"),
        Kind::Errors(rate) => format!("errors {:.1} %", 100.0 * rate),
        Kind::Tail => "p99 x4".into(),
        Kind::SlowDependency => "slow dependency".into(),
        Kind::NewOperation => "new operation".into(),
        Kind::NewEdge => "new edge".into(),
        Kind::NewException => "new exception type".into(),
        Kind::Drift => "drift x2 in 6 h".into(),
        Kind::Deploy => "deploy x1.6".into(),
    }
}

impl Results {
    fn row(
        &self,
        out: &mut Formatter<'_>,
        first: &str,
        cell: impl Fn(&Scored) -> String,
    ) -> fmt::Result {
        let cells: Vec<String> = self.variants.iter().map(cell).collect();
        writeln!(out, "| {first} | {} |", cells.join(" | "))
    }

    fn head(&self, out: &mut Formatter<'_>, first: &str) -> fmt::Result {
        self.row(out, first, name)?;
        writeln!(out, "|{}", "---|".repeat(self.variants.len() + 1))
    }

    /// The missed faults and the false episodes of the first variant.
    pub fn details(&self) -> Vec<String> {
        let topology = &self.workload.topology;
        let missed = |Outcome { fault, delay, .. }: &Outcome| {
            let operation = &topology.operations[fault.operation];
            format!(
                "missed: {} of {} {} ({:?}, median {:.1} ms, sigma {:.2}, {:.0} calls/min) at second {}; delay {delay:?}",
                describe(fault.kind),
                service_name(operation.service),
                operation.word,
                operation.role,
                1000.0 * operation.median,
                operation.sigma,
                fault.calls_per_minute,
                fault.seconds.start,
            )
        };
        let wrong = |episode: &Episode| {
            let share = episode.operation.and_then(|at| topology.calls.get(at));
            let calls = share.unwrap_or(&0.0) * f64::from(60 * self.workload.options.rate);
            let is_chronic = episode
                .operation
                .is_some_and(|at| self.workload.chronic.contains(&at));
            let chronic = if is_chronic { ", chronic errors" } else { "" };
            let Episode {
                description,
                listed,
                ..
            } = episode;
            format!(
                "false: {description}; listed at second {listed}; {calls:.1} calls/min{chronic}"
            )
        };
        let detection = &self.variants[0].detection;
        let late = detection.outcomes.iter().filter(|one| !one.is_in_time());
        late.map(missed)
            .chain(detection.false_episodes.iter().map(wrong))
            .collect()
    }
}

impl Display for Results {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let (first, calls) = (&self.variants[0], &self.workload.topology.calls);
        writeln!(
            out,
            "Measured: {} traces, {} spans, {} faults; {} of {OPERATIONS} operations have traffic. Slow is above {} ms.\n",
            first.quality.traces.all,
            first.quality.spans.all,
            self.workload.faults.len(),
            calls.iter().filter(|calls| **calls > 0.0).count(),
            self.pilot.slow_millis,
        )?;
        self.head(out, "measure")?;
        for (measure, cell) in MEASURES {
            self.row(out, measure, cell)?;
        }
        writeln!(
            out,
            "\n| fault | detected in 5 min | at all | median delay, s | episodes |\n|---|---|---|---|---|"
        )?;
        let kinds = PER_DAY.map(|(kind, _)| kind).into_iter();
        let kinds: Vec<Kind> = kinds
            .filter(|kind| self.workload.faults.iter().any(|one| one.kind == *kind))
            .collect();
        for &kind in &kinds {
            let outcomes = || first.detection.of(move |other| other == kind);
            writeln!(
                out,
                "| {} | {} | {} | {} | {} |",
                describe(kind),
                count(outcomes().map(Outcome::is_in_time).collect()),
                outcomes().filter(|one| one.delay.is_some()).count(),
                median(outcomes().filter_map(|one| one.delay.map(u64::from))),
                outcomes().map(|one| one.episodes).sum::<usize>(),
            )?;
        }
        writeln!(
            out,
            "\n{} episodes in all, {} of them in rare callers. A fault would explain one in {} % of the minutes of operations.\n",
            first.detection.episodes,
            first.detection.in_rare_callers,
            percent(first.detection.excused),
        )?;
        self.head(out, "traces kept of a fault, median")?;
        for &kind in kinds.iter().filter(|kind| !kind.is_permanent()) {
            self.row(out, &describe(kind), |one| {
                median(
                    one.detection
                        .of(|other| other == kind)
                        .map(|one| one.kept.hits),
                )
            })?;
        }
        writeln!(out)?;
        for one in &self.variants {
            let part = |(policy, hits): &(String, u64)| {
                format!(
                    "{policy} {} %",
                    percent(Share {
                        hits: *hits,
                        ..one.quality.traces
                    })
                )
            };
            let parts: Vec<String> = one.quality.by_policy.iter().map(part).collect();
            writeln!(out, "- Kept by {}: {}", name(one), parts.join(", "))?;
        }
        Ok(())
    }
}
