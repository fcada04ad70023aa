//! Copies the spans that a step forwards into batches for the partitions of the ingest log. Dropped spans are never copied.

use std::ops::Range;

use foldhash::HashMap;
use vivace_model::{BatchFull, Partitions, SpanBatch, SpanBatchBuilder, TraceId};
use vivace_sampling::{Kept, PolicySet, Randomness, Stamp, Stamper};
use vivace_sort::ColdSort;

use crate::limits::BATCH_BYTES;
use crate::pins::PIN_POLICY;
use crate::step::{Sampled, TenantStep};

/// Scratch space of [`RowSelection::next`].
#[derive(Default)]
pub struct Copier {
    stamper: Stamper,
    builder: SpanBatchBuilder,
}

/// Which records of a tenant are given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rows {
    /// Those of the step: kept traces get their threshold, and those that are only pinned weight 0.
    Due,
    /// Some from before it: revised and newly pinned traces get weight 0, but a first chance gets its threshold.
    Earlier,
}

/// A stamp, and the name for `at.policy`.
type Label<'s> = (Stamp, Option<&'s str>);

fn labels(sampled: &Sampled, rows: Rows) -> impl Iterator<Item = (TraceId, Label<'_>)> {
    let keeps = sampled.keeps.iter().filter_map(move |keep| {
        let stamp = match rows {
            Rows::Earlier if !keep.is_revised => return None,
            Rows::Earlier if !keep.is_first_chance => Stamp::Weightless,
            Rows::Earlier | Rows::Due => Stamp::Threshold(keep.threshold),
        };
        Some((keep.id, (stamp, sampled.policy_of(keep))))
    });
    let pins = match rows {
        Rows::Due => &sampled.pinned,
        Rows::Earlier => &sampled.new_pins,
    };
    let pin = |id: &TraceId| (*id, (Stamp::Weightless, Some(PIN_POLICY)));
    pins.iter().map(pin).chain(keeps)
}

struct Run<'s> {
    partition: u32,
    batch: &'s SpanBatch,
    rows: Range<usize>,
    /// None: the tenant has no policies.
    label: Option<Label<'s>>,
}

/// The rows to forward out of some records of one tenant.
pub struct RowSelection<'s> {
    part: &'s TenantStep,
    /// Only what stamping reads.
    set: PolicySet,
    /// By partition, then in the order of the log.
    runs: Vec<Run<'s>>,
    copied: usize,
}

impl<'s> RowSelection<'s> {
    /// `is_hidden`: the trace is being redacted.
    pub fn new(
        part: &'s TenantStep,
        rows: Rows,
        batches: impl Iterator<Item = &'s SpanBatch>,
        partitions: &Partitions,
        is_hidden: impl Fn(&TraceId) -> bool,
    ) -> Self {
        let sampled = part.sampled.iter();
        let labels: HashMap<TraceId, Label<'s>> =
            sampled.flat_map(|own| labels(own, rows)).collect();
        let mut runs = Vec::new();
        for batch in batches {
            for (id, rows) in batch.view().trace_runs() {
                let label = labels.get(&id).copied();
                if (label.is_some() || part.sampled.is_none()) && !is_hidden(&id) {
                    let partition = partitions.of_trace(&part.tenant, id);
                    runs.push(Run {
                        partition,
                        batch,
                        rows,
                        label,
                    });
                }
            }
        }
        runs.cold_sort_by_key(|run| run.partition);
        let mut set = PolicySet::default();
        if let Some(sampled) = &part.sampled {
            set.annotate = sampled.annotate;
            if sampled.writes_randomness {
                set.randomness = Randomness::Hash;
            }
        }
        Self {
            part,
            set,
            runs,
            copied: 0,
        }
    }

    /// The next batch. All of its traces belong to one partition. One with a large trace may be larger than a log's records.
    pub fn next(&mut self, copier: &mut Copier) -> Result<Option<SpanBatch>, BatchFull> {
        let Copier { stamper, builder } = copier;
        let left = &self.runs[self.copied..];
        let Some(partition) = left.first().map(|run| run.partition) else {
            return Ok(None);
        };
        builder.clear();
        let is_same_record =
            |a: &Run<'_>, b: &Run<'_>| a.partition == b.partition && std::ptr::eq(a.batch, b.batch);
        for runs in left.chunk_by(is_same_record) {
            if runs[0].partition != partition || builder.estimated_bytes() >= BATCH_BYTES {
                break;
            }
            let batch = runs[0].batch;
            match &self.part.sampled {
                None => builder
                    .append_row_ranges(&batch.view(), runs.iter().map(|run| run.rows.clone()))?,
                Some(sampled) => {
                    let kept = runs.iter().filter_map(|run| {
                        let (stamp, policy) = run.label?;
                        Some(Kept {
                            rows: run.rows.clone(),
                            stamp,
                            policy,
                        })
                    });
                    stamper.copy(&self.set, sampled.salt, batch, kept, builder)?;
                }
            }
            self.copied += runs.len();
        }
        Ok(builder.finish())
    }
}
