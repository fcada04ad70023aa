//! An anomaly of one operation, from its first abnormal minute to its end.

use std::sync::Arc;

use vivace_model::TraceId;
use vivace_sampling::operations::{Operation, mix, quoted};

use crate::codec::{FormatError, Parsed, Reader, Writer};
use crate::limits::MAX_EXAMPLES;
use crate::tuning::{FIRST_TRACES, LONGEST_EPISODE, QUIET};

/// The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    Latency = 0,
    ErrorRate = 1,
    NewOperation = 2,
    NewEdge = 3,
    NewException = 4,
}

impl Kind {
    pub const ALL: [Self; 5] = [
        Self::Latency,
        Self::ErrorRate,
        Self::NewOperation,
        Self::NewEdge,
        Self::NewException,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Latency => "latency",
            Self::ErrorRate => "error_rate",
            Self::NewOperation => "new_operation",
            Self::NewEdge => "new_edge",
            Self::NewException => "new_exception",
        }
    }

    pub(crate) fn is_novelty(self) -> bool {
        self >= Self::NewOperation
    }

    /// What has at most one open episode. `key` is of the operation, the edge or the exception.
    #[inline]
    pub(crate) fn subject(self, key: u64) -> u64 {
        key ^ self as u64
    }

    pub(crate) fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let kind = Self::ALL.get(usize::from(input.byte()?));
        kind.copied()
            .ok_or(FormatError::Malformed("unknown kind of episode"))
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Measure {
    pub baseline: f64,
    pub observed: f64,
    pub quantile: f64,
    pub min_duration_nanos: u64,
}

impl Measure {
    /// All in nanoseconds.
    pub fn latency(quantile: f64, baseline: f64, observed: f64, min_duration: f64) -> Self {
        Self {
            baseline: baseline / 1e9,
            observed: observed / 1e9,
            quantile,
            min_duration_nanos: min_duration as u64,
        }
    }
}

/// What a test says in one evaluation.
pub(crate) struct Finding {
    pub kind: Kind,
    pub key: u64,
    pub operation: Arc<Operation>,
    pub detail: String,
    /// False: it is only suspected.
    pub is_firing: bool,
    pub started: u64,
    pub last_fired: u64,
    pub measure: Measure,
}

/// Times are Unix seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Episode {
    /// The same on all samplers.
    pub id: u64,
    pub kind: Kind,
    /// Of the operation, the edge or the exception.
    pub(crate) key: u64,
    pub operation: Arc<Operation>,
    /// The caller of a new edge, or the type of a new exception.
    pub detail: String,
    /// The start of its first abnormal interval.
    pub started: u64,
    /// 0 while it is only suspected.
    pub opened: u64,
    pub last_fired: u64,
    pub ended: Option<u64>,
    /// A user has ended it.
    pub is_closed: bool,
    /// Seconds at `quantile` for a latency, and a ratio for an error rate.
    pub baseline: f64,
    pub observed: f64,
    pub quantile: f64,
    /// Of the spans whose traces it keeps.
    pub min_duration_nanos: u64,
    /// Selected by all samplers.
    pub traces: u32,
    pub examples: Vec<TraceId>,
}

impl Episode {
    /// With its examples and names, generously.
    pub(crate) const BYTES: usize = size_of::<Self>() + 900;

    pub(crate) fn suspected(finding: &Finding) -> Self {
        Self {
            id: 0,
            kind: finding.kind,
            key: finding.key,
            operation: Arc::clone(&finding.operation),
            detail: finding.detail.clone(),
            started: finding.started,
            opened: 0,
            last_fired: 0,
            ended: None,
            is_closed: false,
            baseline: 0.0,
            observed: 0.0,
            quantile: 0.0,
            min_duration_nanos: 0,
            traces: 0,
            examples: Vec::new(),
        }
    }

    pub(crate) fn subject(&self) -> u64 {
        self.kind.subject(self.key)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.opened != 0 && self.ended.is_none()
    }

    pub(crate) fn open(&mut self, now: u64) {
        (self.id, self.opened) = (mix(self.subject(), now / 60), now.max(1));
    }

    pub(crate) fn update(&mut self, finding: &Finding) {
        self.last_fired = self.last_fired.max(finding.last_fired);
        Measure {
            baseline: self.baseline,
            observed: self.observed,
            quantile: self.quantile,
            min_duration_nanos: self.min_duration_nanos,
        } = finding.measure;
    }

    pub(crate) fn add_examples(&mut self, ids: &[TraceId]) {
        for id in ids {
            if self.examples.len() < MAX_EXAMPLES && !self.examples.contains(id) {
                self.examples.push(*id);
            }
        }
    }

    /// When it ends unless it fires again. Something new is watched until it has its traces.
    pub fn expires(&self) -> u64 {
        match self.kind.is_novelty() && self.traces < FIRST_TRACES {
            true => self.opened + LONGEST_EPISODE,
            false => self.last_fired + QUIET,
        }
    }

    /// A TraceQL query for the spans that it is about.
    pub fn query(&self) -> String {
        let deviation = match self.kind {
            Kind::Latency => format!(" && duration >= {}us", self.min_duration_nanos / 1000),
            Kind::ErrorRate => " && status = error".to_owned(),
            Kind::NewException => format!(" && event.exception.type = {}", quoted(&self.detail)),
            Kind::NewOperation | Kind::NewEdge => String::new(),
        };
        format!("{{ {}{deviation} }}", self.operation.traceql())
    }

    pub fn message(&self) -> String {
        let Self {
            baseline,
            observed,
            detail,
            ..
        } = self;
        let operation = describe(&self.operation);
        match self.kind {
            Kind::Latency => format!(
                "p{:.0} latency of {operation} rose from {} to {}",
                self.quantile * 100.0,
                duration(*baseline),
                duration(*observed)
            ),
            Kind::ErrorRate => format!(
                "error rate of {operation} rose from {:.2}% to {:.2}%",
                baseline * 100.0,
                observed * 100.0
            ),
            Kind::NewOperation => format!("{operation} is a new operation"),
            Kind::NewEdge => format!("{operation} has a new caller, {detail}"),
            Kind::NewException => format!("{operation} has a new exception type, {detail}"),
        }
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.key(self.id);
        out.0.push(self.kind as u8);
        out.key(self.key);
        out.operation(&self.operation);
        out.text(&self.detail);
        for number in [
            self.started,
            self.opened,
            self.last_fired,
            self.ended.unwrap_or(0),
        ] {
            out.number(number);
        }
        out.number(self.is_closed);
        for float in [self.baseline, self.observed, self.quantile] {
            out.key(float.to_bits());
        }
        out.number(self.min_duration_nanos);
        out.number(self.traces);
        out.traces(&self.examples);
    }

    pub(crate) fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        Ok(Self {
            id: input.key()?,
            kind: Kind::read(input)?,
            key: input.key()?,
            operation: input.operation()?,
            detail: input.text()?,
            started: input.number()?,
            opened: input.number()?,
            last_fired: input.number()?,
            ended: Some(input.number()?).filter(|ended| *ended != 0),
            is_closed: input.flag()?,
            baseline: f64::from_bits(input.key()?),
            observed: f64::from_bits(input.key()?),
            quantile: f64::from_bits(input.key()?),
            min_duration_nanos: input.number()?,
            traces: input.number()?,
            examples: input.traces(MAX_EXAMPLES)?,
        })
    }
}

pub(crate) fn describe(operation: &Operation) -> String {
    format!("{}: {}", operation.service, operation.name)
}

fn duration(seconds: f64) -> String {
    match seconds {
        1.0.. => format!("{seconds:.2}s"),
        0.01.. => format!("{:.0}ms", seconds * 1e3),
        _ => format!("{:.2}ms", seconds * 1e3),
    }
}
