//! Summarizes the traces of span batches, as the jobs of `/api/causes` do.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashSet;
use vivace_anomaly::{CallPaths, SampleRequest};
use vivace_causes::{Name, Parent, Recorder, Span, Summary};
use vivace_columns::{NO_PARENT, Tree, TreeSpan};
use vivace_model::{SpanBatch, SpanId, TraceId, ValueView};
use vivace_sampling::operations::mask_ids;
use vivace_sampling::{Threshold, TraceState};

use crate::workload::{Label, Partition, START};

fn name(recorder: &mut Recorder, value: Option<ValueView<'_>>) -> Name {
    match value {
        Some(ValueView::String(text)) => recorder.name(text),
        _ => Name::default(),
    }
}

/// `is_wanted` also gets the number of the trace. Traces that end at `settled` (Unix nanoseconds) or later are left out.
pub fn summarize(
    batches: &[SpanBatch],
    settled: u64,
    is_wanted: impl Fn(TraceId, u32) -> bool,
) -> Summary {
    let (mut recorder, mut masked) = (Recorder::default(), String::new());
    let mut traces: BTreeMap<[u8; 16], Vec<(u64, Span)>> = BTreeMap::new();
    for batch in batches {
        let view = batch.view();
        for (id, rows) in view.trace_runs() {
            if !is_wanted(id, Label::of(SpanId(view.span_ids().get(rows.start))).trace) {
                continue;
            }
            let spans = traces.entry(id.0).or_default();
            for row in rows {
                let span = view.span(row);
                mask_ids(span.name(), &mut masked);
                let peer = span.attributes().get("peer.service");
                let peer = peer.or_else(|| span.attributes().get("db.system.name"));
                let state = TraceState::parse(span.trace_state());
                let own = Span {
                    id: u64::from_be_bytes(span.span_id().0),
                    start: span.start_unix_nano(),
                    duration: span.duration_nano(),
                    service: name(
                        &mut recorder,
                        span.resource().attributes().get("service.name"),
                    ),
                    name: recorder.name(&masked),
                    kind: span.kind() as u8,
                    is_error: span.status_code() == 2,
                    peer: name(&mut recorder, peer),
                    weight: match state.weightless {
                        true => 0.0,
                        false => state.threshold.map_or(1.0, Threshold::weight),
                    },
                    ..Span::default()
                };
                let parent = span.parent_span_id();
                spans.push((parent.map_or(0, |id| u64::from_be_bytes(id.0)), own));
            }
        }
    }
    let mut tree = Tree::default();
    for (id, spans) in traces {
        tree.build(spans.iter().map(|(parent_id, span)| TreeSpan {
            id: span.id,
            parent_id: *parent_id,
            start: span.start,
            duration: span.duration,
            kind: span.kind.into(),
        }));
        let mut spans: Vec<Span> = spans.into_iter().map(|(_, span)| span).collect();
        for (place, span) in spans.iter_mut().enumerate() {
            span.parent = match tree.parents()[place] {
                NO_PARENT if tree.is_root(place as u32) => Parent::Root,
                NO_PARENT => Parent::Missing,
                parent => Parent::At(parent),
            };
        }
        for (span, time) in spans.iter_mut().zip(tree.self_times()) {
            span.self_time = *time;
        }
        for (span, time) in spans.iter_mut().zip(tree.critical_times()) {
            span.critical_time = *time;
        }
        match spans.iter().all(|one| one.start + one.duration < settled) {
            true => recorder.add(TraceId(id), &spans),
            false => recorder.leave_out(),
        }
    }
    recorder.finish()
}

/// What a sampler answers: the newest traces of its first partitions whose last record is in the range.
pub fn sample(log: &[Partition], request: &SampleRequest) -> (Summary, CallPaths) {
    let (mut batches, mut traces, mut bytes) = (Vec::new(), HashSet::default(), 0);
    for partition in log {
        let records = partition.records().rev();
        let records =
            records.filter(|(second, _)| request.received.contains(&(START + u64::from(*second))));
        let (mut newest, mut offsets) = (None, BTreeSet::new());
        for (_, record) in records {
            if bytes >= request.bytes {
                break;
            }
            bytes += record.batch.as_bytes().len() as u64;
            let newest = *newest.get_or_insert(record.offset);
            for (id, _) in record.batch.view().trace_runs() {
                if partition.offsets_of(id).all(|offset| offset <= newest) && traces.insert(id) {
                    offsets.extend(partition.offsets_of(id));
                }
            }
        }
        let records = offsets.into_iter().filter_map(|at| partition.get(at));
        batches.extend(records.map(|(_, record)| record.batch.clone()));
    }
    let mut paths = CallPaths::default();
    if !request.watched.is_empty() {
        paths.add(&batches, &request.watched);
    }
    let summary = summarize(&batches, u64::MAX, |id, _| traces.contains(&id));
    (summary, paths)
}
