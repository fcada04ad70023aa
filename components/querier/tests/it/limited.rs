//! Searches with a limit, and lookups of late spans, over a large row group.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use uuid::Uuid;
use vivace_block::{BlockMeta, Format};
use vivace_block_writer::{Options, write_block};
use vivace_engine::{AnswerOptions, TraceResult};
use vivace_model::{Owner, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};
use vivace_pause::never;
use vivace_protocol::internal::*;
use vivace_querier::{Querier, QuerierCaches};
use vivace_testkit::span_row;

use crate::support::{BoxError, Bucket, Data, TENANT, simulate};

const TRACES: u64 = 25_000;
const SPANS_PER_TRACE: u64 = 4;

async fn block() -> Result<(Arc<BlockMeta>, Bytes), BoxError> {
    let mut builder = SpanBatchBuilder::new();
    let none = StringId(0);
    let resource = builder.resource(0, none, &[])?;
    let scope = builder.scope(none, none, 0, none)?;
    let [text, rest, name] = ["text", "rest", "name"].map(|text| builder.intern(text));
    for span in 0..TRACES * SPANS_PER_TRACE {
        let trace = span / SPANS_PER_TRACE;
        let value = builder.intern(&format!("id = {trace};"));
        builder.attribute(Owner::Span, text, Value::string(value));
        builder.attribute(Owner::Span, rest, Value::int((trace % 1000) as i64));
        let root = trace * SPANS_PER_TRACE;
        let id = TraceId((u128::from(trace + 1) << 100).to_be_bytes());
        builder.end_span(SpanRow {
            parent_span_id: (span != root).then(|| SpanId((root + 1).to_be_bytes())),
            name,
            start_unix_nano: 1_000_000_000 + span,
            end_unix_nano: 2_000_000_000 + span * 2,
            ..span_row(id, SpanId((span + 1).to_be_bytes()), resource, scope)
        })?;
    }
    let options = Options::new(Format::VParquet5, TENANT, Uuid::from_u128(1));
    let mut data = Data(Vec::new());
    let built = write_block(
        &[builder.finish().ok_or("no spans")?],
        &options,
        &mut data,
        never,
    )
    .await?;
    Ok((Arc::new(built.meta), data.0.into()))
}

/// The traces, and how many spans were inspected.
async fn search(
    querier: &Querier,
    meta: &Arc<BlockMeta>,
    query: &str,
    limit: u32,
) -> Result<(Vec<TraceResult>, u64), BoxError> {
    let job = Arc::new(QueryJob {
        caller: Caller::unrestricted(TENANT),
        question: Question::Search(SearchQuestion {
            query: query.into(),
            window: 0..=u64::MAX,
            options: AnswerOptions {
                spans_per_set: 3,
                limit,
                ..AnswerOptions::default()
            },
        }),
        dedicated: Arc::default(),
        excluded: Default::default(),
    });
    let source = Source::Block {
        meta: Arc::clone(meta),
        part: 0,
        parts: 1,
    };
    let partial = querier.run(&job, source).await?.partial;
    match partial.found {
        JobOutput::Traces(traces) => Ok((traces, partial.cost.inspected_spans)),
        _ => Err("a search found no traces".into()),
    }
}

#[test]
fn a_limit_gives_the_first_traces_for_fewer_spans() {
    simulate(|| async {
        let (meta, data) = block().await?;
        let querier = Querier::new(
            Rc::new(Bucket::of(&meta, data)),
            QuerierCaches::new(256 << 20),
        );
        let (first, second, all) = (12_000..21_000, 36_000..62_000, 100_000..100_001);
        for (query, matches, inspected) in [
            ("{ span.rest < 30 }", 750, first.clone()),
            ("{ span.rest < 10 } > { }", 250, first),
            ("{ span.rest < 2 }", 50, second),
            ("{ span.rest = 999 }", 25, all.clone()),
            (r#"{ span.text =~ ".*= 2345.*" }"#, 11, all.clone()),
            (r#"{ span.text = "id = 24999;" }"#, 1, all.clone()),
            (r#"{ span.text = "id = 2499" }"#, 0, all.clone()),
            (r#"{ span.rest = 7 && span.text !~ ".*id = 1.*" }"#, 14, all),
        ] {
            let (cold, spans) = search(&querier, &meta, query, 20).await?;
            let (mut expected, _) = search(&querier, &meta, query, 0).await?;
            assert_eq!(expected.len(), matches, "{query}");
            expected.truncate(20);
            assert_eq!(cold, expected, "{query}");
            assert!(inspected.contains(&spans), "{query}: {spans} spans");
            assert_eq!(search(&querier, &meta, query, 20).await?, (cold, spans));
        }
        Ok(())
    });
}

#[test]
fn late_spans_are_found_in_their_pages_without_decoding_the_row_group() {
    simulate(|| async {
        let (meta, data) = block().await?;
        let mut cached = Vec::new();
        // The borders of pages; then more pages than are read one by one.
        for traces in [
            vec![999, 1000, TRACES - 1],
            Vec::from_iter((0..TRACES).step_by(2000)),
        ] {
            let mut builder = SpanBatchBuilder::new();
            let resource = builder.resource(0, StringId(0), &[])?;
            let scope = builder.scope(StringId(0), StringId(0), 0, StringId(0))?;
            for (trace, is_retry) in traces.iter().flat_map(|trace| [(trace, 1), (trace, 0)]) {
                let span = trace * SPANS_PER_TRACE;
                let id = TraceId((u128::from(trace + 1) << 100).to_be_bytes());
                builder.end_span(SpanRow {
                    start_unix_nano: 1_000_000_001 + span - is_retry,
                    end_unix_nano: 2_000_000_000 + span * 2,
                    ..span_row(id, SpanId((span + 1).to_be_bytes()), resource, scope)
                })?;
            }
            let batches = [(0, builder.finish().ok_or("no spans")?)];
            let caches = QuerierCaches::new(256 << 20);
            let querier = Querier::new(Rc::new(Bucket::of(&meta, data.clone())), caches.clone());
            let (tenant, blocks) = (TENANT.into(), vec![Arc::clone(&meta)]);
            let found = querier.stored_rows(&tenant, blocks, Vec::new(), &batches);
            let retries = Vec::from_iter((0..2 * traces.len() as u32).step_by(2));
            assert_eq!(found.await?, [retries]);
            cached.push(caches.used());
        }
        assert!(2 * cached[0] < cached[1], "{cached:?}");
        Ok(())
    });
}
