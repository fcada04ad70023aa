//! The ranked causes as text.

use std::io::{self, Write};

use console::Style;
use serde::Deserialize;
use vivace_causes::{Cause, ChangeReport, CriticalTime, Finding, Report, service_name};

use crate::table::{self, Column};
use crate::text::{Screen, clean};
use crate::time;

/// Of the critical path.
const ROWS: usize = 10;

#[derive(Deserialize)]
pub struct Response {
    #[serde(flatten)]
    pub report: Report,
    #[serde(default)]
    pub changes: Vec<ChangeReport>,
    /// What could not be read.
    pub partial: Option<String>,
}

fn duration(seconds: f64) -> String {
    time::duration((seconds * 1e9).round() as u64)
}

fn row(one: &CriticalTime) -> Vec<String> {
    let sign = if one.observed < one.baseline {
        '-'
    } else {
        '+'
    };
    vec![
        service_name(&one.service).to_owned(),
        match &one.competing_endpoint {
            Some(endpoint) => format!("{} (in {})", one.operation, endpoint.operation),
            None => one.operation.clone(),
        },
        one.peer.clone(),
        duration(one.baseline),
        duration(one.observed),
        format!("{sign}{}", duration((one.observed - one.baseline).abs())),
    ]
}

/// A cause with the findings that no earlier one has, and the later causes that have no others.
struct Listed<'r> {
    cause: &'r Cause,
    findings: Vec<&'r Finding>,
    others: Vec<&'r str>,
}

/// A slow call is a finding of both of its parties.
fn each_finding_once(causes: &[Cause]) -> Vec<Listed<'_>> {
    let mut listed: Vec<Listed<'_>> = Vec::new();
    for cause in causes {
        let place = |finding: &Finding| {
            let is_same = |other: &&Finding| {
                (other.r#type, &other.query, &other.peer)
                    == (finding.r#type, &finding.query, &finding.peer)
            };
            listed
                .iter()
                .position(|one| one.findings.iter().any(is_same))
        };
        let findings: Vec<_> = cause
            .findings
            .iter()
            .filter(|one| place(one).is_none())
            .collect();
        match cause.findings.first().and_then(place) {
            Some(earlier) if findings.is_empty() => {
                listed[earlier].others.push(service_name(&cause.service))
            }
            _ => listed.push(Listed {
                cause,
                findings,
                others: Vec::new(),
            }),
        }
    }
    listed
}

fn write_details(finding: &Finding, out: &mut dyn Write) -> io::Result<()> {
    if let Some(endpoint) = &finding.endpoint {
        let name = format!(
            "{}: {}",
            service_name(&endpoint.service),
            endpoint.operation
        );
        writeln!(
            out,
            "     endpoint: {}, {} in the baseline, {} observed",
            clean(&name),
            duration(endpoint.baseline),
            duration(endpoint.observed)
        )?;
    }
    if let Some(statement) = &finding.statement {
        writeln!(
            out,
            "     runs:     {}",
            clean(&Vec::from_iter(statement.split_whitespace()).join(" "))
        )?;
    }
    for value in &finding.attributes {
        let label = if value.symptom {
            "symptom:"
        } else {
            "affects:"
        };
        let [share, others] = [value.share, value.baseline_share].map(|share| 100.0 * share);
        writeln!(
            out,
            "     {label}  {} ({share:.0}% of these traces, {others:.0}% of the others)",
            clean(&value.condition)
        )?;
    }
    Ok(())
}

/// Sentences and queries are never cut.
pub fn write(
    Response {
        report, changes, ..
    }: &Response,
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(out, "{}", clean(&report.message))?;
    for (
        place,
        Listed {
            cause,
            findings,
            others,
        },
    ) in (1..).zip(each_finding_once(&report.causes))
    {
        let service = screen.paint(Style::new().bold(), &clean(service_name(&cause.service)));
        write!(out, "\n{place}. {service} (score {:.2})", cause.score)?;
        match others.is_empty() {
            true => writeln!(out)?,
            false => writeln!(out, ", with {}", clean(&others.join(", ")))?,
        }
        for finding in findings {
            writeln!(out, "   {}", clean(&finding.message))?;
            writeln!(out, "     query:    {}", clean(&finding.query))?;
            writeln!(out, "     examples: {}", clean(&finding.examples.join(" ")))?;
            write_details(finding, out)?;
        }
    }
    if let [_, others @ ..] = &changes[..]
        && !others.is_empty()
    {
        writeln!(out, "\nOther changes:")?;
        for change in others {
            writeln!(out, "   {}", clean(&change.message))?;
            writeln!(
                out,
                "     its causes: --baseline auto --change {}",
                change.changed_at
            )?;
        }
    }
    if report.traces == 0 || report.baseline_traces == 0 {
        return Ok(());
    }
    let (before, after) = (
        duration(report.baseline_duration),
        duration(report.duration),
    );
    writeln!(
        out,
        "\nCritical time per request: {before} in the baseline, {after} observed"
    )?;
    let columns = [
        Column::Text("SERVICE"),
        Column::Text("OPERATION"),
        Column::Text("CALLS"),
        Column::Number("BASELINE"),
        Column::Number("OBSERVED"),
        Column::Number("CHANGE"),
    ];
    table::write(
        &columns,
        report.critical_path.iter().take(ROWS).map(row),
        screen,
        out,
    )
}
