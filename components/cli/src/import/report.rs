//! What was imported and what was not, and how to find it.

use std::io::{self, Write};

use serde_json::json;

use super::arguments::Arguments;
use super::spans::Span;
use crate::limits::LISTED_PROBLEMS;
use crate::server_texts::counts_rejected_spans;
use crate::text::{count, hex, write_json};
use crate::time::{self, SECOND, rfc3339};

const HOUR: u64 = 3_600 * SECOND;
/// The defaults of `block_retention` and `query_frontend.search.max_duration`. Only operators can read a server's settings.
const RETENTION: u64 = 336 * HOUR;
const LONGEST_SEARCH: u64 = 168 * HOUR;
/// The default of `distributor.max_attribute_bytes`.
pub const ATTRIBUTE_BYTES: usize = 2048;
/// Clocks differ by less.
pub const SKEW: u64 = 60 * SECOND;

#[derive(Default)]
pub struct Report {
    pub files: u64,
    pub read: u64,
    pub imported: u64,
    pub rejected: u64,
    pub retries: u64,
    /// Keys and values above [`ATTRIBUTE_BYTES`].
    pub long_attributes: u64,
    pub shift: i64,
    /// Before the end of the inputs.
    pub has_stopped: bool,
    pub has_met_trace_limit: bool,
    /// Why something was not imported.
    pub problems: Vec<String>,
    pub unlisted_problems: u64,
    pub warnings: Vec<String>,
    /// The last listed problem, and how often it has come in a row.
    repeated: (String, u64),
    first_trace: Option<String>,
    /// Of the spans as they are sent: first start and last end.
    range: Option<(u64, u64)>,
    expired: u64,
    future: u64,
    timeless: u64,
}

impl Report {
    pub fn problem(&mut self, problem: String) {
        let (last, times) = &mut self.repeated;
        if *last == problem
            && let Some(listed) = self.problems.last_mut()
        {
            *times += 1;
            *listed = format!("{problem} ({times} times)");
        } else if self.problems.len() < LISTED_PROBLEMS {
            self.repeated = (problem.clone(), 1);
            self.problems.push(problem);
        } else {
            self.unlisted_problems += 1;
        }
    }

    pub fn warn(&mut self, warning: String) {
        if self.warnings.len() < LISTED_PROBLEMS {
            self.warnings.push(warning);
        }
    }

    pub fn reject(&mut self, spans: u64, why: &str) {
        self.rejected += spans;
        match spans {
            0 => {}
            _ if counts_rejected_spans(why) => self.problem(why.to_owned()),
            _ => self.problem(format!("{} rejected: {why}", count(spans, "span"))),
        }
    }

    pub fn observe(&mut self, span: &Span, now: u64) {
        if self.first_trace.is_none() && span.trace_id().len() == 16 {
            self.first_trace = Some(hex(span.trace_id()));
        }
        let Some((start, end)) = span.times() else {
            self.timeless += 1;
            return;
        };
        self.expired += u64::from(end < now.saturating_sub(RETENTION));
        self.future += u64::from(start > now + SKEW && start > time::now() + SKEW);
        let (first, last) = self.range.unwrap_or((start, end));
        self.range = Some((first.min(start), last.max(end)));
    }

    /// Adds the warnings about limits and times.
    pub fn finish(&mut self, arguments: &Arguments) {
        if self.has_met_trace_limit {
            let warning = "the tenant reached max_traces_per_user, so the server may have dropped new traces of its other writers; raise the limit or lower --rate";
            self.warnings.push(warning.to_owned());
        }
        if self.imported == 0 && !arguments.dry_run {
            return;
        }
        if self.long_attributes > 0 {
            self.warnings.push(format!(
                "the server truncates {} to {ATTRIBUTE_BYTES} bytes, unless distributor.max_attribute_bytes or the tenant's ingestion.max_attribute_bytes, max_long_attribute_bytes or attribute_limits sets another limit",
                count(self.long_attributes, "attribute value")
            ));
        }
        let advice = match (arguments.shift_to_now, arguments.dry_run) {
            (true, _) => {
                "--shift-to-now keeps the distances between spans, so import these on their own"
            }
            (_, true) => "--shift-to-now moves them to the present",
            (_, false) => {
                "to move them to the present, import again with --shift-to-now --new-trace-ids"
            }
        };
        let cases = [
            (
                self.expired,
                format!(
                    "ended more than 14 days ago, and may be deleted within hours unless the server's block_retention is longer than the default; {advice}"
                ),
            ),
            (
                self.future,
                format!("started in the future, where searches do not look; {advice}"),
            ),
            (
                self.timeless,
                "had no start time, and may be found only by trace ID".to_owned(),
            ),
        ];
        let cases = cases.into_iter().filter(|(spans, _)| *spans > 0);
        self.warnings
            .extend(cases.map(|(spans, what)| format!("{} {what}", count(spans, "span"))));
    }

    pub fn is_complete(&self) -> bool {
        self.problems.is_empty()
    }

    pub fn write_json(&self, out: &mut dyn Write) -> io::Result<()> {
        let time = |time| time::format(time, "%FT%T%.9fZ");
        let summary = json!({
            "files": self.files,
            "spansRead": self.read,
            "spansImported": self.imported,
            "spansRejected": self.rejected,
            "stopped": self.has_stopped,
            "retries": self.retries,
            "start": self.range.map(|(start, _)| time(start)),
            "end": self.range.map(|(_, end)| time(end)),
            "shiftNanos": self.shift.to_string(),
            "firstTraceId": self.first_trace,
            "errors": self.problems,
            "unlistedErrors": self.unlisted_problems,
            "warnings": self.warnings,
        });
        write_json(&format!("{summary:#}"), out)
    }

    pub fn write(&self, arguments: &Arguments, out: &mut dyn Write) -> io::Result<()> {
        let is_dry_run = arguments.dry_run;
        let (read, files) = (count(self.read, "span"), count(self.files, "file"));
        match self.imported {
            _ if is_dry_run => writeln!(out, "Read {read} from {files}; nothing was sent.")?,
            some if self.has_stopped => {
                return writeln!(
                    out,
                    "Imported {} before the import stopped.",
                    count(some, "span")
                );
            }
            all if all == self.read => writeln!(out, "Imported {read} from {files}.")?,
            some => writeln!(
                out,
                "Imported {some} of {read} from {files}; the server rejected {}.",
                self.rejected
            )?,
        }
        let Some((start, end)) = self.range.filter(|_| self.imported > 0 || is_dry_run) else {
            return Ok(());
        };
        if self.shift != 0 {
            let direction = if self.shift > 0 { "forward" } else { "back" };
            writeln!(
                out,
                "Timestamps were moved {direction} by {}.",
                time::duration(self.shift.unsigned_abs())
            )?;
        }
        // Whole seconds around the spans.
        let (start, end) = (
            start / SECOND * SECOND,
            (end / SECOND * SECOND).saturating_add(SECOND),
        );
        writeln!(
            out,
            "The spans are between {} and {}.",
            rfc3339(start),
            rfc3339(end)
        )?;
        if is_dry_run {
            return Ok(());
        }
        let tenant = arguments
            .tenant
            .as_ref()
            .map(|tenant| format!(" --tenant {tenant}"));
        let query = format!("vivace query{}", tenant.unwrap_or_default());
        let to = end.min(time::now() + SECOND);
        let from = start.max(to.saturating_sub(LONGEST_SEARCH));
        writeln!(
            out,
            "To find them{}:",
            if from > start {
                " (a search covers at most 7 days by default)"
            } else {
                ""
            }
        )?;
        if from < to {
            writeln!(
                out,
                "  {query} search --start {} --end {}",
                rfc3339(from),
                rfc3339(to)
            )?;
        }
        self.first_trace
            .iter()
            .try_for_each(|id| writeln!(out, "  {query} trace {id}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_problem_leaves_room_for_others() {
        let mut report = Report::default();
        (0..100).for_each(|_| report.problem("a".to_owned()));
        report.problem("b".to_owned());
        assert_eq!(report.problems, ["a (100 times)", "b"]);
    }
}
