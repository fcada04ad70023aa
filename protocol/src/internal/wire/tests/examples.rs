//! One of each kind, the same every time.

use std::sync::Arc;

use futures_util::FutureExt as _;
use vivace_block::BlockMeta;
use vivace_causes::SummaryDialect::{self, Current, Release03, Release04, Release05};
use vivace_causes::{Comparison, Parent, Profile, Recorder, SummaryKind, TraceSample, ValueScope};
use vivace_columns::{BatchChunk, Bitmap, Chunk as _, Level, Selection, ServiceStats};
use vivace_engine::{
    AnswerOptions, FoundTags, MatchedFilters, Order, Part, SortPosition, SpanResult, SpanSetResult,
    TraceResult,
};
use vivace_model::{SpanBatch, SpanId, TraceId};
use vivace_pause::never;
use vivace_query_metrics::{MetricsPlan, MetricsRequest, Partials};
use vivace_traceql::{Field, Scope, Static, parse};

use crate::internal::*;
use crate::tempopb::{AnyValue, KeyValue, Resource, ResourceSpans, ScopeSpans, Span, Trace, Value};

pub const SERIES: &str = "({} | rate() by(resource.service.name)) + ({} | avg_over_time(duration) by(resource.service.name))";
const BUCKETS: &str = "{} | quantile_over_time(duration, 0.5)";
const HISTOGRAMS: &str = r#"{} | quantile_over_time(duration, 0.5) with(quantiles="fine")"#;
const COMPARED: &str = r#"{} | compare({ name = "name 1" })"#;

const META: &str = r#"{"format":"vParquet4","blockID":"11111111-2222-3333-4444-555555555555","tenantID":"tenant","startTime":"2023-11-14T22:13:20Z","endTime":"2023-11-14T22:15:00.000005Z","totalObjects":40,"size":70505,"totalRecords":2,"bloomShards":1,"footerSize":24015,"dedicatedColumns":[{"s":"resource","n":"k8s.pod.name"}],"replicationFactor":1}"#;

fn id(number: u128) -> TraceId {
    TraceId(number.to_be_bytes())
}

/// Six spans of three traces and two services.
pub fn batch() -> SpanBatch {
    let text = |text: String| AnyValue {
        value: Some(Value::String(text)),
    };
    let spans = |service: u64| {
        (1..=3_u64).map(move |number| Span {
            trace_id: id(number.into()).0.to_vec(),
            span_id: (service * 10 + number).to_be_bytes().to_vec(),
            name: format!("name {number}"),
            kind: 2,
            start_time_unix_nano: number * 1_000_000_000,
            end_time_unix_nano: number * 1_000_000_000 + service * 1000,
            ..Span::default()
        })
    };
    let resource_spans = (1..=2).map(|service| ResourceSpans {
        resource: Some(Resource {
            attributes: vec![KeyValue {
                key: "service.name".into(),
                value: Some(text(format!("service {service}"))),
            }],
            ..Resource::default()
        }),
        scope_spans: vec![ScopeSpans {
            spans: spans(service).collect(),
            ..ScopeSpans::default()
        }],
        ..ResourceSpans::default()
    });
    let trace = Trace {
        resource_spans: resource_spans.collect(),
    };
    crate::batches::batch(&trace).unwrap()
}

fn request() -> MetricsRequest {
    MetricsRequest {
        start: 0,
        end: 10_000_000_000,
        step: 1_000_000_000,
        is_instant: false,
        exemplars: 20,
        max_series: 10_000,
    }
}

pub fn plan_of(query: &str) -> MetricsPlan {
    MetricsPlan::new(&parse(query).unwrap(), request(), false).unwrap()
}

/// A job for each kind of question and of source, by the name of its file.
pub fn jobs(batch: &SpanBatch) -> Vec<(&'static str, (QueryJob, Source))> {
    let job = |question, excluded: &[u128]| QueryJob {
        caller: Caller::unrestricted("tenant"),
        question,
        dedicated: Arc::new(
            [(Level::Resource, "k8s.pod.name".into())]
                .into_iter()
                .collect(),
        ),
        excluded: excluded.iter().copied().map(id).collect(),
    };
    let search = Question::Search(SearchQuestion {
        query: "{ name = `name 1` } >> {}".into(),
        window: 5..=u64::MAX,
        options: AnswerOptions {
            spans_per_set: 3,
            limit: 20,
            order: Order::Newest,
            from: None,
        },
    });
    let slowest = Question::Search(SearchQuestion {
        query: "{ kind = server }".into(),
        window: 5..=6,
        options: AnswerOptions {
            spans_per_set: 3,
            limit: 20,
            order: Order::Slowest,
            from: Some(SortPosition {
                nanos: 7,
                trace: id(2),
            }),
        },
    });
    let metrics = Question::Metrics(MetricsQuestion {
        query: SERIES.into(),
        request: request(),
        allow_unsafe_hints: true,
    });
    let tags = Question::Tags(TagsQuestion {
        wanted: WantedTags::Values(Field::attribute(Scope::Resource, "service.name")),
        filter: Some("{ kind = server }".into()),
        window: 5..=6,
        max_bytes: 1000,
        limit: 10,
    });
    let meta = Arc::new(BlockMeta::from_json(META.as_bytes()).unwrap());
    let block = Source::Block {
        meta: Arc::clone(&meta),
        part: 1,
        parts: 2,
    };
    let slice = Source::Slice {
        meta: Arc::clone(&meta),
        part: 1,
        parts: 2,
        ranges: [id(1)..=id(2), id(4)..=id(9)].into(),
    };
    let ids = Source::Ids {
        range: id(1)..=id(9),
        blocks: [Arc::clone(&meta)].into(),
        others: [id(2), id(3)].into(),
        most: 100,
    };
    let causes = |kind: SummaryKind, dialect: SummaryDialect| {
        let question = CausesQuestion {
            except: (kind == SummaryKind::Side).then(|| TraceSelection {
                query: "{ status = error }".into(),
                window: 6..=7,
            }),
            sample: TraceSample::by_hash(0.25),
            excluded: Vec::from_iter((dialect != Release03).then_some(6..=7)),
            kind,
            dialect,
            ..CausesQuestion::all(5..=8, 9)
        };
        (
            job(Question::Causes(question), &[]),
            Source::Live(Vec::new()),
        )
    };
    let (search_slice, metrics_ids) = (job(search.clone(), &[2]), job(metrics.clone(), &[]));
    let traces = Source::Traces {
        ids: vec![id(1), id(3)],
        live: [batch.clone()].into(),
        blocks: [Arc::clone(&meta), meta].into(),
    };
    vec![
        (
            "search_live",
            (job(search, &[1, 2]), Source::Live(vec![batch.clone()])),
        ),
        ("metrics_block", (job(metrics, &[]), block)),
        ("tags_traces", (job(tags, &[]), traces)),
        (
            "slowest_live",
            (job(slowest, &[1]), Source::Live(Vec::new())),
        ),
        ("search_slice", (search_slice, slice)),
        ("metrics_ids", (metrics_ids, ids)),
        ("causes_live", causes(SummaryKind::Side, Release03)),
        (
            "causes_with_harm_live",
            causes(SummaryKind::Side, Release05),
        ),
        (
            "causes_by_endpoint_live",
            causes(SummaryKind::Side, Current),
        ),
        ("timeline_live", causes(SummaryKind::Timeline, Release03)),
        (
            "rare_operations_live",
            causes(
                SummaryKind::RareOperations {
                    common: vec![("web".into(), "GET /".into(), 2)],
                },
                Release04,
            ),
        ),
        (
            "attributes_live",
            causes(
                SummaryKind::Attributes(vec![Comparison {
                    affected: "{ status = error }".into(),
                    all: "{}".into(),
                }]),
                Release04,
            ),
        ),
    ]
}

/// Of one trace, in which a server's call fails.
fn summary(is_timeline: bool, dialect: SummaryDialect) -> JobOutput {
    let mut recorder = match is_timeline {
        true => Recorder::of_timeline(3600),
        false => Recorder::default(),
    };
    recorder.dialect = dialect;
    if dialect != Release03 {
        let mut profile = Profile::new(7, true, 2.0);
        profile.add(ValueScope::Span, b"customer", b"c-7", true);
        profile.describe("SELECT 1", "KeyError");
        recorder.profiles(1).add(profile);
        recorder.note_id(id(1));
    }
    let root = vivace_causes::Span {
        id: 1,
        duration: 9_000_000,
        self_time: 4_000_000,
        critical_time: 4_000_000,
        service: recorder.name("web"),
        name: recorder.name("GET /"),
        kind: 2,
        place: ["1.0", "zone", "pod"].map(|value| recorder.name(value)),
        weight: 2.0,
        ..vivace_causes::Span::default()
    };
    let call = vivace_causes::Span {
        id: 2,
        parent: Parent::At(0),
        duration: 5_000_000,
        self_time: 5_000_000,
        critical_time: 5_000_000,
        name: recorder.name("SELECT"),
        kind: 3,
        is_error: true,
        peer: recorder.name("database"),
        ..root
    };
    let start = 1_700_000_000_000_000_000;
    recorder.note_start(start);
    match is_timeline {
        true => recorder.add_to_timeline(start, &[root, call]),
        false => recorder.add(id(1), &[root, call]),
    }
    JobOutput::Causes(Box::new(recorder.finish()))
}

/// A partial result of each kind by the name of its file, with the query if it is one for metrics.
pub fn partials(batch: &SpanBatch) -> Vec<(&'static str, Option<&'static str>, Partial)> {
    let partial = |found| Partial {
        found,
        split_parts: vec![Part {
            trace: id(7),
            met: MatchedFilters::of_bits(5),
        }],
        cost: Cost {
            inspected_bytes: 1,
            inspected_spans: 2,
            reads: 3,
            read_bytes: 4,
            ..Cost::default()
        },
    };
    let metrics = |query| partial(JobOutput::Metrics(counted(&plan_of(query), batch)));
    let splits = crate::internal::Splits {
        by_block: vec![(0, vec![id(2), id(5)]), (3, Vec::new())],
        next: Some(id(6)),
    };
    let tags = FoundTags {
        names: [(Level::Span, "a".into()), (Level::Event, "b".into())].into(),
        values: [("string", "x".into()), ("int", "5".into())].into(),
    };
    vec![
        ("traces", None, partial(JobOutput::Traces(vec![trace()]))),
        ("splits", Some(SERIES), partial(JobOutput::Splits(splits))),
        ("series", Some(SERIES), metrics(SERIES)),
        ("buckets", Some(BUCKETS), metrics(BUCKETS)),
        ("histograms", Some(HISTOGRAMS), metrics(HISTOGRAMS)),
        ("compared", Some(COMPARED), metrics(COMPARED)),
        ("summary", None, partial(summary(false, Release03))),
        ("summary_details", None, partial(summary(false, Release04))),
        (
            "summary_with_harm",
            None,
            partial(summary(false, Release05)),
        ),
        (
            "timeline_with_harm",
            None,
            partial(summary(true, Release05)),
        ),
        ("timeline", None, partial(summary(true, Release03))),
        ("tags", None, partial(JobOutput::Tags(tags))),
    ]
}

fn trace() -> TraceResult {
    let attributes = vec![
        ("http.status_code".into(), Static::Int(500)),
        (
            "names".into(),
            Static::array(vec![Static::Nil, Static::Bool(true)]),
        ),
    ];
    TraceResult {
        trace_id: id(1),
        root_service: "service 1".into(),
        root_name: "name 1".into(),
        start_unix_nano: 1_000_000_000,
        duration_nano: 2000,
        services: vec![ServiceStats {
            service: "service 1".into(),
            spans: 2,
            errors: 1,
        }],
        span_sets: vec![SpanSetResult {
            attributes: vec![("by(name)".into(), Static::String("name 1".into()))],
            matched: 4,
            spans: vec![SpanResult {
                span_id: SpanId([1; 8]),
                name: Some("name 1".into()),
                start_unix_nano: 1_000_000_000,
                duration_nano: 1000,
                attributes,
            }],
        }],
        sort_key_block: None,
        extent: Default::default(),
    }
}

/// What a job counts that looks at one batch; every second span is on the other side of a comparison.
pub fn counted(plan: &MetricsPlan, batch: &SpanBatch) -> Partials {
    let mut partials = plan.new_partials();
    let spans = batch.view().span_count() as u32;
    let all = Selection::of(Bitmap::full(spans));
    let counting = async {
        let pause = never;
        let mut chunk = BatchChunk::new(batch, pause);
        for (number, leaf) in plan.leaves().iter().enumerate() {
            if leaf.compare_filter().is_some() {
                let excluded = Bitmap::from_fn(spans, |span| span % 2 == 0);
                let counted = plan.observe_compare(
                    number,
                    &mut partials,
                    &mut chunk,
                    &all,
                    &excluded,
                    1.0,
                    pause,
                );
                counted.await.unwrap();
                continue;
            }
            chunk.load(&leaf.columns(), None).await.unwrap();
            chunk.load_trace_ids().await.unwrap();
            let counted = plan.observe(number, &mut partials, &chunk, &all, 1.0, pause);
            counted.await.unwrap();
        }
    };
    counting.now_or_never().unwrap();
    partials
}
