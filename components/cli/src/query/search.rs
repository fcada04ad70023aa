//! The tables of a search.

use std::io::{self, Write};

use vivace_protocol::tempopb::TraceSearchMetadata;

use super::values::pairs;
use crate::table;
use crate::table::Column::{Number, Text, Whole};
use crate::text::Screen;
use crate::time;

/// Below this width some columns are left out, to leave room for names.
const WIDE: usize = 110;
/// Below this width a trace has only its ID, name and duration.
const NARROW: usize = 72;

fn is_wide(screen: Screen) -> bool {
    screen.columns.is_none_or(|columns| columns >= WIDE)
}

fn start(time: u64, screen: Screen) -> String {
    time::format(time, if is_wide(screen) { "%F %T" } else { "%m-%d %R" })
}

pub fn write_traces(
    traces: &[TraceSearchMetadata],
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    let columns = [
        Whole("TRACE ID"),
        Whole("START (UTC)"),
        Text("SERVICE"),
        Text("NAME"),
        Number("DURATION"),
        Number("SPANS"),
        Number("ERRORS"),
    ];
    let shown: &[usize] = match screen.columns {
        Some(..NARROW) => &[0, 3, 4],
        Some(NARROW..WIDE) => &[0, 1, 2, 3, 4],
        _ => &[0, 1, 2, 3, 4, 5, 6],
    };
    let rows = traces.iter().map(|trace| {
        let stats = trace.service_stats.values();
        let row = [
            format!("{:0>32}", trace.trace_id),
            start(trace.start_time_unix_nano, screen),
            trace.root_service_name.clone(),
            trace.root_trace_name.clone(),
            match trace.duration_ms {
                0 => "<1ms".to_owned(),
                millis @ 1..1_000 => format!("{millis}ms"),
                millis => time::duration(u64::from(millis) * 1_000_000),
            },
            stats
                .clone()
                .map(|one| u64::from(one.span_count))
                .sum::<u64>()
                .to_string(),
            stats
                .map(|one| u64::from(one.error_count))
                .sum::<u64>()
                .to_string(),
        ];
        shown.iter().map(|at| row[*at].clone()).collect()
    });
    let columns: Vec<_> = shown.iter().map(|at| columns[*at]).collect();
    table::write(&columns, rows, screen, out)
}

pub fn write_spans(
    traces: &[TraceSearchMetadata],
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    const START: usize = 2;
    let mut rows = Vec::new();
    for trace in traces {
        for set in &trace.span_sets {
            let trace_id = format!("{:0>32}", trace.trace_id);
            for span in &set.spans {
                let name = if span.name.is_empty() {
                    String::new()
                } else {
                    format!("name={} ", span.name)
                };
                rows.push(vec![
                    trace_id.clone(),
                    span.span_id.clone(),
                    start(span.start_time_unix_nano, screen),
                    time::duration(span.duration_nanos),
                    name + &pairs(set.attributes.iter().chain(&span.attributes)),
                ]);
            }
            if let more @ 1.. = (set.matched as usize).saturating_sub(set.spans.len()) {
                rows.push(vec![trace_id, format!("({more} more)")]);
            }
        }
    }
    let columns = [
        Whole("TRACE ID"),
        Whole("SPAN ID"),
        Whole("START (UTC)"),
        Number("DURATION"),
        Text("ATTRIBUTES"),
    ];
    let mut columns = Vec::from(columns);
    if !is_wide(screen) {
        columns.remove(START);
        for row in rows.iter_mut().filter(|row| row.len() > START) {
            row.remove(START);
        }
    }
    table::write(&columns, rows, screen, out)
}
