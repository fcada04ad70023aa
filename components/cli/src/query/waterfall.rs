//! A trace as a tree of names beside bars on a time axis.

use std::collections::BTreeSet;
use std::io::{self, Write};

use console::Style;
use unicode_width::UnicodeWidthStr;
use vivace_protocol::tempopb::{KeyValue, Span, span_kind_name};
use vivace_sort::ColdSort;

use super::arguments::Trace;
use super::tree::{Row, Tree};
use super::values::{pairs, text};
use crate::limits::PIPED_NAME_COLUMNS;
use crate::text::{Screen, clean, count, fit, hex};
use crate::time;

const STATUS_ERROR: i32 = 2;
/// The duration, with the mark of an error and the spaces around them.
const DURATION_COLUMNS: usize = 12;
const PIPED_BAR_COLUMNS: usize = 50;

pub fn write(
    tree: &Tree<'_>,
    options: &Trace,
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    let axis = Axis::of(tree);
    write_summary(tree, &options.id, axis, screen, out)?;
    let rows = || {
        tree.rows
            .iter()
            .filter(|row| options.depth.is_none_or(|depth| row.depth <= depth))
    };
    let room = screen.columns.map(|columns| columns - DURATION_COLUMNS);
    let most = room.map_or(PIPED_NAME_COLUMNS, |room| room * 2 / 3);
    // Guides take at most half of the column.
    let mut guides = Guides::new(most / 4);
    let widest = rows().map(|row| guides.label(row).width()).max();
    let names = widest.unwrap_or(0).clamp("SPAN".len(), most);
    let bars = room.map_or(PIPED_BAR_COLUMNS, |room| room - names);

    let length = time::duration(axis.length);
    let heading = format!(
        "{:<names$}   DURATION 0{length:>rest$}",
        "SPAN",
        rest = bars - 1
    );
    writeln!(out, "{}", screen.paint(Style::new().bold(), &heading))?;
    for row in rows() {
        let (mark, style) = match is_error(row.span) {
            true => ('!', Style::new().red()),
            false => (' ', Screen::color_of(row.service)),
        };
        let name = fit(&guides.label(row), names);
        let name = if is_error(row.span) {
            screen.paint(style.clone(), &name)
        } else {
            name
        };
        let (offset, bar) = axis.bar(row.span, bars);
        let duration = time::duration(duration_of(row.span));
        writeln!(
            out,
            "{name} {mark} {duration:>8} {:offset$}{}",
            "",
            screen.paint(style, &bar)
        )?;
        if options.details {
            let indent = guides.below(row);
            for detail in details(row, axis) {
                for (number, line) in detail.lines().enumerate() {
                    let line = match number {
                        0 => line.to_owned(),
                        // Stack traces of Java and Go indent with tabs.
                        _ => format!("    {}", line.replace('\t', "    ")),
                    };
                    writeln!(
                        out,
                        "{indent}{}",
                        screen.paint(Style::new().dim(), &clean(&line))
                    )?;
                }
            }
        }
    }
    match tree.rows.len() - rows().count() {
        0 => Ok(()),
        hidden => writeln!(out, "({} below --depth)", count(hidden as u64, "span")),
    }
}

fn write_summary(
    tree: &Tree<'_>,
    id: &str,
    axis: Axis,
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    let services: BTreeSet<_> = tree.rows.iter().map(|row| row.service).collect();
    let errors = tree.rows.iter().filter(|row| is_error(row.span)).count();
    let orphans = tree.rows.iter().filter(|row| row.is_orphan).count();
    writeln!(out, "Trace {}", screen.paint(Style::new().bold(), id))?;
    writeln!(
        out,
        "{} UTC, {}",
        time::format(axis.start, "%F %T%.3f"),
        time::duration(axis.length)
    )?;
    write!(
        out,
        "{}, {}",
        count(tree.rows.len() as u64, "span"),
        count(services.len() as u64, "service")
    )?;
    if errors > 0 {
        write!(out, ", {} (!)", count(errors as u64, "error"))?;
    }
    if orphans > 0 {
        write!(
            out,
            "\n{} with a missing parent (?)",
            count(orphans as u64, "span")
        )?;
    }
    writeln!(out, "\n")
}

fn is_error(span: &Span) -> bool {
    span.status
        .as_ref()
        .is_some_and(|status| status.code == STATUS_ERROR)
}

fn duration_of(span: &Span) -> u64 {
    span.end_time_unix_nano
        .saturating_sub(span.start_time_unix_nano)
}

#[derive(Clone, Copy)]
struct Axis {
    start: u64,
    length: u64,
}

impl Axis {
    /// A span without a start time does not stretch it to 1970.
    fn of(tree: &Tree<'_>) -> Self {
        let spans = tree
            .rows
            .iter()
            .map(|row| row.span)
            .filter(|span| span.start_time_unix_nano > 0);
        let start = spans
            .clone()
            .map(|span| span.start_time_unix_nano)
            .min()
            .unwrap_or(0);
        let end = spans
            .map(|span| span.end_time_unix_nano.max(span.start_time_unix_nano))
            .max();
        Self {
            start,
            length: end.unwrap_or(0) - start,
        }
    }

    /// The columns before the bar, and the bar.
    fn bar(self, span: &Span, columns: usize) -> (usize, String) {
        let place = |time: u64| {
            (time.saturating_sub(self.start) as f64 / self.length.max(1) as f64).min(1.0)
                * columns as f64
        };
        let (from, to) = (
            place(span.start_time_unix_nano),
            place(span.end_time_unix_nano),
        );
        let offset = (from.round() as usize).min(columns - 1);
        match (to.round() as usize).saturating_sub(offset) {
            _ if to - from < 0.5 => (offset, "▏".to_owned()),
            cells => (offset, "█".repeat(cells.max(1))),
        }
    }
}

/// The lines of the tree. Rows are given in their order.
struct Guides {
    /// For each level from 1 on, whether more siblings follow.
    open: Vec<bool>,
    /// Deeper spans show their depth as a number.
    levels: usize,
}

impl Guides {
    fn new(levels: usize) -> Self {
        Self {
            open: Vec::new(),
            levels,
        }
    }

    fn label(&mut self, row: &Row<'_>) -> String {
        self.open.truncate(row.depth.saturating_sub(1));
        let guide = match row.depth {
            0 => if row.is_orphan { "? " } else { "" }.to_owned(),
            depth if depth > self.levels => {
                format!("{}[{depth}] ", self.lines(self.levels.saturating_sub(3)))
            }
            depth => self.lines(depth) + if row.is_last_child { "└ " } else { "├ " },
        };
        if row.depth > 0 {
            self.open.push(!row.is_last_child);
        }
        format!("{guide}{}: {}", clean(row.service), clean(&row.span.name))
    }

    /// The indentation of what is written below the last row.
    fn below(&self, row: &Row<'_>) -> String {
        self.lines(row.depth.min(self.levels)) + "│   "
    }

    fn lines(&self, levels: usize) -> String {
        self.open
            .iter()
            .take(levels)
            .map(|is_open| if *is_open { "│ " } else { "  " })
            .collect()
    }
}

fn details(row: &Row<'_>, axis: Axis) -> Vec<String> {
    let span = row.span;
    let at = |time: u64| time::duration(time.saturating_sub(axis.start));
    let kind = span_kind_name(span.kind)
        .unwrap_or("unknown")
        .trim_start_matches("SPAN_KIND_")
        .to_lowercase();
    let mut lines = vec![format!(
        "span {}, {kind}, starts at {}",
        hex(&span.span_id),
        at(span.start_time_unix_nano)
    )];
    if row.is_orphan {
        lines.push(format!("missing parent {}", hex(&span.parent_span_id)));
    }
    lines.extend(
        span.status
            .iter()
            .filter(|status| !status.message.is_empty())
            .map(|status| format!("status: {}", status.message)),
    );
    let mut list = |scope: &str, attributes: &[KeyValue]| {
        let from = lines.len();
        lines.extend(
            attributes
                .iter()
                .map(|one| format!("{scope}.{} = {}", one.key, text(one.value.as_ref()))),
        );
        lines[from..].cold_sort();
    };
    list("span", &span.attributes);
    list("resource", row.resource);
    for event in &span.events {
        let (long, short): (Vec<&KeyValue>, Vec<&KeyValue>) =
            (event.attributes.iter()).partition(|one| text(one.value.as_ref()).contains('\n'));
        lines.push(format!(
            "event at {}: {} {}",
            at(event.time_unix_nano),
            event.name,
            pairs(short)
        ));
        lines.extend(
            long.iter()
                .map(|one| format!("  {}=\n{}", one.key, text(one.value.as_ref()))),
        );
    }
    for link in &span.links {
        lines.push(format!(
            "link to trace {}, span {} {}",
            hex(&link.trace_id),
            hex(&link.span_id),
            pairs(&link.attributes)
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::super::tree::tests::trace;
    use super::*;

    fn drawn(trace: &vivace_protocol::tempopb::Trace, columns: usize) -> String {
        let options = Trace {
            id: "1".to_owned(),
            details: false,
            depth: None,
            steps: Box::default(),
        };
        let (mut out, screen) = (
            Vec::new(),
            Screen {
                columns: Some(columns),
                has_color: false,
            },
        );
        write(&Tree::new(trace), &options, screen, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn bars_are_where_their_spans_are() {
        let drawn = drawn(&trace([(1, 0), (6, 1), (11, 1), (7, 6)]), 59);
        let expected = [
            "SPAN                          DURATION 0               20ns",
            "unknown_service: span 1           10ns ██████████",
            "├ unknown_service: span 6         10ns      ██████████",
            "│ └ unknown_service: span 7       10ns       ██████████",
            "└ unknown_service: span 11        10ns           ██████████",
        ];
        assert_eq!(drawn.lines().skip(4).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_stack_trace_keeps_its_lines() {
        use vivace_protocol::tempopb::{AnyValue, Value};

        let attribute = |key: &str, value: &str| KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue {
                value: Some(Value::String(value.to_owned())),
            }),
        };
        let mut trace = trace([(1, 0)]);
        let events = &mut trace.resource_spans[0].scope_spans[0].spans[0].events;
        events.resize_with(1, Default::default);
        events[0].attributes = vec![
            attribute("exception.stacktrace", "Error\r\n\tat charge\x1b\n"),
            attribute("exception.type", "Error"),
        ];
        let options = Trace {
            id: "1".to_owned(),
            details: true,
            depth: None,
            steps: Box::default(),
        };
        let screen = Screen {
            columns: None,
            has_color: false,
        };
        let mut out = Vec::new();
        write(&Tree::new(&trace), &options, screen, &mut out).unwrap();
        let out = String::from_utf8(out).unwrap();
        let last: Vec<&str> = out.lines().rev().take(4).collect();
        assert!(last[3].ends_with("exception.type=Error"), "{out}");
        assert!(last[2].ends_with("  exception.stacktrace="), "{out}");
        assert!(last[1].ends_with("    Error"), "{out}");
        assert!(last[0].ends_with("        at charge\\u{1b}"), "{out}");
    }

    #[test]
    fn a_chain_of_any_depth_fits_the_width() {
        let mut chain = trace((1..=20_000).map(|id| (id, id - 1)));
        let spans = &mut chain.resource_spans[0].scope_spans[0].spans;
        (
            spans[1].name,
            spans[2].end_time_unix_nano,
            spans[3].end_time_unix_nano,
        ) = ("日本語".repeat(50), 0, u64::MAX);
        let drawn = drawn(&chain, 40);
        assert_eq!(drawn.lines().count(), 20_005);
        assert!(drawn.lines().all(|line| line.width() <= 40));
        assert!(drawn.lines().last().unwrap().contains("[19999] "));
    }
}
