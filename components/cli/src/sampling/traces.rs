//! One summary for each trace of all files. Spans are kept only for structural and aggregate queries.

use std::io::Read;

use foldhash::HashMap;
use vivace_cli_files::traces::{InputError, SinkError, TraceSink};
use vivace_model::{Partitions, SpanBatch, SpanBatchBuilder, TraceId};
use vivace_pause::{block_on, never};
use vivace_protocol::otlp::{ScanError, ScanOptions, Scanner};
use vivace_sampling::rates::{Outline, TenantRates, Voter};
use vivace_sampling::{Candidate, HeadSampler, PolicySet, Rules, Stamper, Summary};

#[derive(Default)]
pub struct Trace {
    pub spans: u64,
    /// Of its last span, in Unix nanoseconds.
    pub end: u64,
    /// `None` if head sampling dropped it.
    pub summary: Option<Summary>,
    /// Only with `diversity` or `volumetric` policies.
    pub outline: Option<Box<Outline>>,
}

/// What one file had.
#[derive(Default)]
pub struct Contents {
    pub spans: u64,
    /// Spans that a server would reject, and why the first one.
    pub rejected: u64,
    pub first_rejection: String,
}

pub struct Traces {
    pub rules: Rules,
    pub voter: Option<Voter>,
    pub by_id: HashMap<TraceId, Trace>,
    /// Attribute keys and values.
    pub truncated: u64,
    max_attribute_bytes: usize,
    head: Option<(HeadSampler, Stamper, SpanBatchBuilder)>,
    scanner: Scanner,
    summaries: Vec<Summary>,
    outlines: vivace_sampling::rates::Reader,
    /// For queries over whole traces.
    batches: Vec<SpanBatch>,
}

impl Traces {
    pub fn new(set: &PolicySet, rules: Rules, max_attribute_bytes: usize) -> Self {
        let with_scratch = |head| (head, Stamper::default(), SpanBatchBuilder::new());
        Self {
            voter: Voter::new(&rules, TenantRates::default()),
            rules,
            by_id: HashMap::default(),
            truncated: 0,
            max_attribute_bytes,
            head: HeadSampler::new(set).map(with_scratch),
            scanner: Scanner::new(),
            summaries: Vec::new(),
            outlines: vivace_sampling::rates::Reader::default(),
            batches: Vec::new(),
        }
    }

    pub fn read(&mut self, file: &mut dyn Read) -> Result<Contents, InputError> {
        let mut reader = Reader {
            traces: self,
            contents: Contents::default(),
        };
        vivace_cli_files::traces::read(file, &mut reader)?;
        Ok(reader.contents)
    }

    /// After the last file: evaluates the queries over whole traces.
    pub fn resolve(&mut self) {
        let candidate = |(&id, trace): (&TraceId, &Trace)| {
            let summary = trace.summary.filter(|own| self.rules.needs_spans(own))?;
            Some(Candidate { id, summary })
        };
        let mut candidates: Vec<_> = self.by_id.iter().filter_map(candidate).collect();
        let (batches, pause) = (std::mem::take(&mut self.batches), never);
        block_on((self.rules).resolve_all(&mut candidates, batches.iter(), pause));
        for Candidate { id, summary } in candidates {
            self.by_id.entry(id).or_default().summary = Some(summary);
        }
    }

    fn add(&mut self, batch: &SpanBatch) -> Result<(), ScanError> {
        let view = batch.view();
        for (id, rows) in view.trace_runs() {
            let trace = self.by_id.entry(id).or_default();
            trace.spans += rows.len() as u64;
            let ends = rows.map(|row| view.span(row).end_unix_nano());
            trace.end = ends.fold(trace.end, u64::max);
        }
        let Some((head, stamper, builder)) = &mut self.head else {
            self.observe(batch);
            return Ok(());
        };
        let bytes = batch.as_bytes().len();
        let passed = head.sample(batch, stamper, builder);
        if let Some(passed) = passed.map_err(|_| ScanError::TooLarge { bytes })? {
            self.observe(&passed);
        }
        Ok(())
    }

    fn observe(&mut self, batch: &SpanBatch) {
        self.rules.observe(batch, &mut self.summaries);
        if self.rules.trace_queries().is_some() {
            self.batches.push(batch.clone());
        }
        let view = batch.view();
        if self.voter.is_some() {
            self.outlines.read(&view, self.voter.as_ref());
        }
        for ((id, rows), part) in view.trace_runs().zip(&self.summaries) {
            let trace = self.by_id.entry(id).or_default();
            if self.voter.is_some() {
                (self.outlines).add(&view, rows, trace.outline.get_or_insert_default());
            }
            match &mut trace.summary {
                Some(summary) => _ = self.rules.merge(summary, part),
                unset => *unset = Some(*part),
            }
        }
    }
}

struct Reader<'t> {
    traces: &'t mut Traces,
    contents: Contents,
}

impl TraceSink for Reader<'_> {
    fn request(&mut self, request: &[u8]) -> Result<(), SinkError> {
        let options = ScanOptions {
            max_attribute_bytes: self.traces.max_attribute_bytes,
            partitions: Partitions::new(1),
        };
        let scanned = self
            .traces
            .scanner
            .scan("", request, &options)
            .map_err(SinkError::Invalid)?;
        self.contents.spans += scanned.spans;
        self.traces.truncated += scanned.truncated.total();
        self.contents.rejected += scanned.rejected.total();
        if self.contents.first_rejection.is_empty() {
            self.contents.first_rejection = scanned.rejected.first_message;
        }
        let mut batches = scanned.batches.iter();
        batches
            .try_for_each(|(_, batch)| self.traces.add(batch))
            .map_err(SinkError::Invalid)
    }
}
