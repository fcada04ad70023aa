//! WHOLE: a trace that must be kept has each acknowledged span once, with the threshold that was used or weight 0, and a trace that
//! must be dropped has none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use vivace_shards::time::Instant;

use super::books::{Books, Kind, PLAIN, Span, Trace, UNSAMPLED, is_within};
use crate::common::{Result, hex};

/// A trace of this age is in the recent store for certain.
const RECENT: Duration = Duration::from_secs(60);

/// A due span waits no longer for its step, on the clock of the records.
const LONGEST_STEP: Duration = Duration::from_secs(10);

/// One span in storage.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoredSpan {
    pub copies: u32,
    /// Of the first copy.
    pub weight: f64,
    /// It is known to have no `tracestate`.
    pub is_bare: bool,
}

/// By the number of the span.
pub type Stored = BTreeMap<usize, StoredSpan>;

/// What is wrong now, and may be right later. What can't become right is an error instead.
pub type Pending = Option<String>;

/// What has to become of one trace.
pub struct Fate<'b> {
    books: &'b Books,
    trace: &'b Trace,
    floors: BTreeSet<u32>,
    /// Its errors and slow roots that the sampler must have seen, and whether it may have seen any.
    reasons: Vec<&'b Span>,
    may_have_reason: bool,
}

impl Books {
    pub fn fate(&self, trace: usize) -> Fate<'_> {
        let trace = &self.traces[trace];
        let spans = trace.spans.iter().map(|span| &self.spans[*span]);
        let mut sent = spans.filter(|span| span.kind != Kind::Ordinary && !span.is_redacted);
        Fate {
            books: self,
            trace,
            floors: match trace.tenant {
                PLAIN => [UNSAMPLED].into(),
                _ => trace.conditions.floors.clone(),
            },
            reasons: sent.clone().filter(|span| self.is_safe(span)).collect(),
            may_have_reason: sent.next().is_some(),
        }
    }

    fn is_safe(&self, span: &Span) -> bool {
        self.requests[span.request].acknowledged.is_some() && !span.is_excused && !span.is_redacted
    }

    /// `is_deduplicated`: else it is what an endpoint has received.
    pub fn judge(&self, stored: &Stored, is_deduplicated: bool) -> Result<Pending> {
        self.judge_until(Instant::now(), stored, is_deduplicated)
    }

    /// A span may be missing if it, or a reason to keep its trace, was acknowledged after `horizon`.
    pub fn judge_until(
        &self,
        horizon: Instant,
        stored: &Stored,
        is_deduplicated: bool,
    ) -> Result<Pending> {
        let is_due = |span: &Span| {
            (self.requests[span.request].acknowledged).is_some_and(|at| at <= horizon)
        };
        if let Some((stranger, _)) = stored.range(self.spans.len()..).next() {
            return Err(format!("span {stranger} was never sent").into());
        }
        let mut pending = None;
        for fate in (0..self.traces.len()).map(|trace| self.fate(trace)) {
            for &number in &fate.trace.spans {
                let span = &self.spans[number];
                let about = |what: &str| format!("span {number} {what}: {}", fate.describe(stored));
                let is_due = || is_due(span) && fate.reasons.iter().copied().all(is_due);
                match stored.get(&number) {
                    Some(found) => fate.allows(span, found, is_deduplicated).map_err(about)?,
                    None if fate.needs(span) && is_due() && pending.is_none() => {
                        pending = Some(about("is lost"))
                    }
                    None => {}
                }
            }
        }
        Ok(pending)
    }
}

impl Fate<'_> {
    fn is_within_every_floor(&self) -> bool {
        (self.floors.iter()).all(|floor| is_within(&self.trace.id, *floor))
    }

    /// Whether a span comes with or after a reason to keep its trace, so that its probability is 1.
    fn is_certain(&self, span: &Span) -> bool {
        let requests = &self.books.requests;
        let covers = |reason: &Span, span: &Span| {
            let acknowledged = requests[reason.request].acknowledged;
            let is_before = acknowledged.is_some_and(|at| at < requests[span.request].sent);
            let conditions = &self.trace.conditions;
            // Gateways route by end time, so a cutover can fall between a slow root and the other spans of its request.
            let end_together = (reason.kind == Kind::SlowRoot) == (span.kind == Kind::SlowRoot);
            reason.request == span.request && (end_together || !conditions.is_split)
                || is_before && !conditions.is_cut && !conditions.is_split
        };
        let all = || self.trace.spans.iter().map(|span| &self.books.spans[*span]);
        self.reasons.iter().any(|reason| match self.floors.len() {
            1 => covers(reason, span),
            // A reason that the earlier policies did not act on need not bring a trace back, so only the first decision counts.
            _ => !self.floors.contains(&UNSAMPLED) && all().all(|span| covers(reason, span)),
        })
    }

    /// Whether a span was decided before any reason to keep its trace came, so that the reason must not raise its probability.
    fn is_decided_first(&self, span: &Span) -> bool {
        let (books, conditions) = (self.books, &self.trace.conditions);
        let own = &books.requests[span.request];
        let is_in_order = |other: &Span| {
            let is_later = |at| at + books.wait + LONGEST_STEP < books.requests[other.request].sent;
            !other.is_excused
                && (other.kind == Kind::Ordinary || own.acknowledged.is_some_and(is_later))
        };
        let mut all = self.trace.spans.iter().map(|span| &books.spans[*span]);
        let is_plain = self.floors.len() == 1 && !conditions.is_cut && !conditions.is_forgotten;
        let is_on_time = !conditions.is_split && !conditions.is_decided_late;
        is_plain && is_on_time && own.sends == 1 && all.all(is_in_order)
    }

    fn needs(&self, span: &Span) -> bool {
        let is_revised = self.floors.len() == 1 && !self.trace.conditions.is_cut;
        self.books.is_safe(span)
            && (self.is_within_every_floor()
                || self.trace.is_pinned
                || self.is_certain(span)
                || is_revised && !self.reasons.is_empty())
    }

    /// The weights of the floors that keep it.
    fn weights(&self) -> impl Iterator<Item = f64> {
        let keeping = (self.floors.iter()).filter(|floor| is_within(&self.trace.id, **floor));
        keeping.map(|floor| 100.0 / f64::from(*floor))
    }

    fn may_be_kept(&self) -> bool {
        self.may_have_reason || self.trace.is_pinned || self.weights().next().is_some()
    }

    fn allows(
        &self,
        span: &Span,
        found: &StoredSpan,
        is_deduplicated: bool,
    ) -> std::result::Result<(), &'static str> {
        // What a sampler has forwarded without policies is among the earlier spans of a revised trace.
        let is_sampled_later = self.floors.len() > 1 && self.floors.contains(&UNSAMPLED);
        let may_repeat = self.trace.conditions.may_repeat || is_sampled_later;
        let most_copies = match (is_deduplicated, may_repeat) {
            (true, _) => 1,
            (false, true) => u32::MAX,
            (false, false) => self.books.requests[span.request].sends,
        };
        let has_right_weight = match found.weight {
            _ if found.is_bare => self.floors.contains(&UNSAMPLED),
            weight if self.is_certain(span) => weight == 1.0,
            0.0 => !self.is_within_every_floor(),
            1.0 if self.may_have_reason && !self.is_decided_first(span) => true,
            weight => self.weights().any(|own| own == weight),
        };
        match () {
            () if span.is_redacted => Err("was redacted, and is stored"),
            () if !self.may_be_kept() => Err("had to be dropped, and is stored"),
            () if found.copies > most_copies => Err("is stored too often"),
            () if !has_right_weight => Err("has a wrong weight"),
            () => Ok(()),
        }
    }

    /// The spans that a lookup by id must find now, kept or not.
    pub fn findable(&self) -> Vec<usize> {
        let conditions = &self.trace.conditions;
        let is_diverted = conditions.is_diverted && self.trace.tenant == PLAIN;
        let is_recent = self.trace.begun.elapsed() < RECENT && !conditions.is_cut && !is_diverted;
        let is_safe = |span: &usize| {
            let span = &self.books.spans[*span];
            let acknowledged = self.books.requests[span.request].acknowledged;
            let is_due = acknowledged.is_some_and(|at| at.elapsed() >= self.books.lookup_delay);
            is_recent && is_due && self.books.is_safe(span)
        };
        self.trace.spans.iter().copied().filter(is_safe).collect()
    }

    /// Whether a sampler must know it now.
    pub fn is_known(&self) -> bool {
        self.floors.len() == 1 && !self.floors.contains(&UNSAMPLED) && !self.findable().is_empty()
    }

    /// Holds a response of the decisions API against it, once it is known.
    pub fn agrees(&self, decision: &serde_json::Value) -> Result<Pending> {
        let about = || format!("{decision}: {}", self.describe(&Stored::new()));
        let weight = decision["probability"].as_f64().map(f64::recip);
        let is_right = match decision["decision"].as_str() {
            Some("keep") if !self.may_be_kept() => return Err(about().into()),
            Some("undecided") => false,
            _ if self.trace.conditions.is_forgotten => true,
            Some("keep") if !self.reasons.is_empty() => weight == Some(1.0),
            Some("keep") => self.may_have_reason || weight == self.weights().next(),
            Some("drop") if self.trace.is_pinned => return Err(about().into()),
            Some("drop") => self.reasons.is_empty() && !self.is_within_every_floor(),
            _ => return Err(about().into()),
        };
        Ok((!is_right).then(about))
    }

    pub fn describe(&self, stored: &Stored) -> String {
        let trace = self.trace;
        let mut text = format!(
            "trace {} of {}, {:?}, weights {:?}",
            hex(&trace.id),
            trace.tenant,
            trace.conditions,
            Vec::from_iter(self.weights())
        );
        for number in &trace.spans {
            let span = &self.books.spans[*number];
            let request = &self.books.requests[span.request];
            text += &format!(
                "\n  {number}: {span:?}, sent {} times from {:?}, acknowledged {:?}, {:?}",
                request.sends,
                request.sent,
                request.acknowledged,
                stored.get(number)
            );
        }
        text
    }
}
