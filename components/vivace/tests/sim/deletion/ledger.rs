//! What was sent and redacted, and what follows for each span.

use std::time::Duration;

use bytes::Bytes;
use vivace_shards::time::Instant;

use super::log::DoneLines;
use crate::common::hex;

/// From this long after a release on, every process takes spans with the released IDs again.
const RELEASE_KNOWN: Duration = Duration::from_secs(60);

pub struct Trace {
    pub id: [u8; 16],
    pub tenant: &'static str,
    pub begun: Instant,
    /// Its tenant has policies, and whether none of them keeps it.
    pub is_sampled: bool,
    pub is_dropped: bool,
    /// Which of the redactions names it.
    pub redaction: Option<usize>,
}

/// Each has a request of its own. Its number is in its marker.
pub struct Span {
    pub trace: usize,
    pub request: Bytes,
    /// When each attempt ended, and whether it was acknowledged.
    pub sends: Vec<(Instant, bool)>,
    /// Kafka has lost a record with it.
    pub is_excused: bool,
}

#[derive(Debug)]
pub struct Redaction {
    pub tenant: &'static str,
    pub batch: String,
    pub acknowledged: Instant,
    /// When the bucket was first seen not to hide its traces.
    pub released: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It must be found until it expires.
    Kept,
    /// It must be in no answer, and leave all files.
    Redacted,
    /// It must leave all files once it is no longer recent.
    Dropped,
    /// It may stay or go: it was not acknowledged, or came between the end of its redaction and the release.
    Open,
}

#[derive(Default)]
pub struct Ledger {
    pub traces: Vec<Trace>,
    pub spans: Vec<Span>,
    pub redactions: Vec<Redaction>,
    pub done: DoneLines,
}

impl Ledger {
    pub fn trace_of(&self, span: usize) -> &Trace {
        &self.traces[self.spans[span].trace]
    }

    pub fn fate(&self, number: usize) -> Fate {
        let (span, trace) = (&self.spans[number], self.trace_of(number));
        if let Some(redaction) = trace.redaction.map(|at| &self.redactions[at]) {
            // A scheduler may crash right before that line.
            let unlogged = redaction.released.map(|_| redaction.acknowledged);
            let done = self.done.of(&redaction.batch).or(unlogged);
            let is_covered = |&(at, is_acknowledged): &(Instant, bool)| {
                at <= redaction.acknowledged
                    || is_acknowledged && done.is_none_or(|done| at <= done)
            };
            if span.sends.iter().all(is_covered) {
                return Fate::Redacted;
            }
            // Samplers remember a redaction for longer.
            let released = redaction.released.filter(|_| !trace.is_sampled);
            if released.is_none_or(|at| span.sends[0].0 < at + RELEASE_KNOWN) {
                return Fate::Open;
            }
        }
        let is_acknowledged = span.sends.iter().any(|(_, is)| *is);
        match () {
            () if trace.is_dropped => Fate::Dropped,
            () if span.is_excused || !is_acknowledged => Fate::Open,
            () => Fate::Kept,
        }
    }

    pub fn spans_that(&self, fate: Fate) -> impl Iterator<Item = usize> {
        (0..self.spans.len()).filter(move |span| self.fate(*span) == fate)
    }

    /// The IDs of the traces that have only redacted spans.
    pub fn redacted_ids(&self) -> Vec<[u8; 16]> {
        let is_whole = |trace: usize| {
            let mut own = (0..self.spans.len()).filter(|span| self.spans[*span].trace == trace);
            self.traces[trace].redaction.is_some() && own.all(|at| self.fate(at) == Fate::Redacted)
        };
        let whole = (0..self.traces.len()).filter(|trace| is_whole(*trace));
        whole.map(|trace| self.traces[trace].id).collect()
    }

    pub fn describe(&self, span: usize) -> String {
        let (sends, trace) = (&self.spans[span].sends, self.trace_of(span));
        let seconds = |at: Instant| format!("{:.1}", at.as_nanos() as f64 / 1e9);
        let times = Vec::from_iter(sends.iter().map(|(at, _)| seconds(*at))).join(", ");
        let id = hex(&trace.id);
        let mut text = format!("span {span} of {} {id}, sent at {times}", trace.tenant);
        if let Some(redaction) = trace.redaction.map(|at| &self.redactions[at]) {
            let is_late = sends.iter().any(|(at, _)| *at > redaction.acknowledged);
            text += &format!(
                "{}, redacted at {}, done at {:?}, released at {:?}",
                if is_late { " (late)" } else { "" },
                seconds(redaction.acknowledged),
                self.done.of(&redaction.batch).map(seconds),
                redaction.released.map(seconds),
            );
        }
        text
    }
}
