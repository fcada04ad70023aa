//! The report as tables.

use std::io::{self, Write};

use vivace_cli_files::text::{Side, Table};
use vivace_sampling::Mode;

use crate::sampling::decisions::{Count, PolicyReport, Report, TraceReport};

const LEGEND: &str = "\
Counts are traces (spans). MATCHED: the policy voted for the trace, before probabilities and limits.
WON: it kept the trace with the highest vote, or dropped it. ONLY: the decision would differ without
the policy, or with it if it is in shadow mode.";

pub fn write(report: &Report, out: &mut dyn Write) -> io::Result<()> {
    if let Some(traces) = &report.traces {
        let head = ["TRACE ID", "DECISION", "POLICY", "PROBABILITY", "SPANS"];
        table(out, head, 3, traces.iter().map(trace_row))?;
    }
    if !report.policies.is_empty() {
        let head = ["POLICY", "TYPE", "ACTION", "MATCHED", "WON", "ONLY"];
        table(out, head, 3, report.policies.iter().map(policy_row))?;
    }
    let mut totals = vec![
        ("read", report.read),
        ("kept", report.kept),
        ("dropped", report.dropped),
    ];
    if report.dropped_by_head.traces > 0 {
        totals.push(("  by head sampling", report.dropped_by_head));
    }
    let share = |part: u64, all: u64| format!("{:.2}", 100.0 * part as f64 / all.max(1) as f64);
    let totals = totals.iter().map(|(name, count)| {
        [
            (*name).to_owned(),
            count.traces.to_string(),
            share(count.traces, report.read.traces),
            count.spans.to_string(),
            share(count.spans, report.read.spans),
        ]
    });
    table(out, ["TOTAL", "TRACES", "%", "SPANS", "%"], 1, totals)?;
    if !report.limits.is_empty() {
        let limits = report.limits.iter().map(|limit| {
            let steps = format!("{} of {}", limit.limited_steps, report.steps);
            [
                one_line(&limit.name),
                steps,
                probability(limit.lowest_factor),
            ]
        });
        table(out, ["LIMIT", "STEPS LIMITED", "LOWEST FACTOR"], 1, limits)?;
        writeln!(
            out,
            "Limits were applied in steps of one second of the traces' end times, as if these files were all traffic."
        )?;
    }
    writeln!(out, "{LEGEND}")
}

fn trace_row(trace: &TraceReport) -> [String; 5] {
    [
        trace.trace_id.clone(),
        trace.decision.to_owned(),
        one_line(trace.policy.as_deref().unwrap_or("-")),
        trace.probability.map_or("-".to_owned(), probability),
        trace.spans.to_string(),
    ]
}

fn policy_row(policy: &PolicyReport) -> [String; 6] {
    let count = |count: Count| format!("{} ({})", count.traces, count.spans);
    let action = policy.action.unwrap_or("-");
    [
        one_line(&policy.name),
        policy.kind.clone(),
        match policy.mode {
            Mode::Enforce => action.to_owned(),
            Mode::Shadow => format!("{action} (shadow)"),
            Mode::Off => "off".to_owned(),
        },
        count(policy.matched),
        count(policy.won),
        count(policy.only),
    ]
}

fn probability(value: f64) -> String {
    match value {
        _ if value > 0.0 && value < 0.001 => format!("{value:.1e}"),
        _ => format!("{value:.4}"),
    }
}

fn one_line(name: &str) -> String {
    name.replace(char::is_control, " ")
}

/// The first `text_columns` are aligned left, the others right. An empty line follows.
fn table<const N: usize>(
    out: &mut dyn Write,
    head: [&str; N],
    text_columns: usize,
    rows: impl Iterator<Item = [String; N]>,
) -> io::Result<()> {
    let mut columns = head.map(|heading| (heading, Side::Right));
    for (_, side) in &mut columns[..text_columns] {
        *side = Side::Left;
    }
    let mut table = Table::new(&columns);
    rows.for_each(|row| table.row(row.into()));
    table.print(out)?;
    writeln!(out)
}
