//! What jobs on live data read back from the log.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use vivace_engine::AnswerOptions;
use vivace_messages::{LiveRun, LiveStoreError, ReadBack, Run, RunRecord, SummaryShare};
use vivace_model::{SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId};
use vivace_protocol::internal::{
    Caller, JobOutput, LiveTraces, MetricsQuestion, QueryJob, Question, SearchQuestion,
};
use vivace_querier::{Querier, QuerierCaches, runs};
use vivace_query_metrics::MetricsRequest;
use vivace_shards::{Class, mailbox, spawn};
use vivace_testkit::span_row;

use crate::support::{BoxError, Bucket, TENANT, simulate};

/// Each is a run. The even ones have roots, and the odd ones their children: so the newest has no root.
const RECORDS: u64 = 400;
const TRACES_PER_RECORD: u64 = 4;

fn record(offset: u64, root: fn(u64) -> &'static str) -> Result<SpanBatch, BoxError> {
    let (mut builder, none) = (SpanBatchBuilder::new(), StringId(0));
    let resource = builder.resource(0, none, &[])?;
    let scope = builder.scope(none, none, 0, none)?;
    let (first, is_child) = (offset / 2 * TRACES_PER_RECORD, offset % 2 == 1);
    for trace in first..first + TRACES_PER_RECORD {
        let name = builder.intern(if is_child { "call" } else { root(trace) });
        let id = TraceId(u128::from(trace + 1).to_be_bytes());
        builder.end_span(SpanRow {
            name,
            parent_span_id: is_child.then_some(SpanId([1; 8])),
            start_unix_nano: 1_000,
            end_unix_nano: 2_000,
            ..span_row(id, SpanId([1 + u8::from(is_child); 8]), resource, scope)
        })?;
    }
    Ok(builder.finish().ok_or("no spans")?)
}

/// Runs whose records are only in the log, in groups of ten, and the number of reads. `fits`: records in memory at once.
fn logged_runs(
    root: fn(u64) -> &'static str,
    fits: usize,
) -> Result<(Vec<LiveRun>, Rc<Cell<u64>>), BoxError> {
    let batches = (0..RECORDS).map(|offset| record(offset, root));
    let batches: Vec<SpanBatch> = batches.collect::<Result<_, _>>()?;
    let ((log, requests), share) = (mailbox::bounded::<ReadBack>(8), SummaryShare::new(u64::MAX));
    let live = Vec::from_iter((0..).zip(&batches).map(|(offset, batch)| LiveRun {
        run: Run::new(
            0,
            offset / 10,
            vec![RunRecord::new(offset, batch)],
            Vec::new(),
            &share,
        ),
        records: 0..1,
        resident: Arc::default(),
        log: Some(log.clone()),
    }));
    let reads = Rc::new(Cell::new(0));
    let (counted, memory) = (Rc::clone(&reads), Arc::new(()));
    spawn(Class::Query, async move {
        while let Some(ReadBack { records, reply, .. }) = requests.recv().await {
            if Arc::strong_count(&memory) > fits {
                drop(reply.send(Err(LiveStoreError::Memory("full".into()))));
                continue;
            }
            counted.set(counted.get() + 1);
            let offset = records[0].offset;
            let batch = batches[offset as usize]
                .clone()
                .with_owner(Arc::clone(&memory));
            drop(reply.send(Ok(vec![(offset, batch)])));
        }
    })
    .detach();
    Ok((live, reads))
}

/// The number of traces that jobs between some offsets find, and of the records that they read.
async fn search(
    root: fn(u64) -> &'static str,
    borders: &[u64],
    fits: usize,
) -> Result<(usize, u64), BoxError> {
    let (live, reads) = logged_runs(root, fits)?;
    for run in &live {
        runs::summarize(run.clone()).await;
    }
    reads.set(0);
    let job = Arc::new(QueryJob {
        caller: Caller::unrestricted(TENANT),
        question: Question::Search(SearchQuestion {
            query: "{ name = `page` } >> {}".into(),
            window: 0..=u64::MAX,
            options: AnswerOptions {
                limit: 0,
                ..AnswerOptions::default()
            },
        }),
        dedicated: Arc::default(),
        excluded: Default::default(),
    });
    let (querier, mut found) = (
        Querier::new(Rc::new(Bucket::read()?), QuerierCaches::new(0)),
        0,
    );
    for range in borders.windows(2) {
        let own = LiveTraces::EndingIn(range[0]..range[1]);
        match querier
            .run_live(&job, &live, Some(&own))
            .await?
            .partial
            .found
        {
            JobOutput::Traces(traces) => found += traces.len(),
            _ => return Err("a search found no traces".into()),
        }
    }
    Ok((found, reads.get()))
}

#[test]
fn a_common_needle_that_the_newest_records_lack_costs_few_reads() {
    simulate(|| async {
        for fits in [1, 2] {
            let (found, reads) = search(|_| "page", &[0, RECORDS], fits).await?;
            assert_eq!(found, 800);
            assert!(reads <= RECORDS + RECORDS / 20, "{reads}");
        }
        Ok(())
    });
}

#[test]
fn a_needle_that_is_common_at_times_finds_each_trace_once() {
    simulate(|| async {
        let root = |trace| match trace % 400 >= 200 || trace % 4 == 0 {
            true => "page",
            false => "health",
        };
        for borders in [&[0, RECORDS][..], &[0, 151, 295, RECORDS]] {
            assert_eq!(search(root, borders, 2).await?.0, 500);
        }
        Ok(())
    });
}

fn metrics_job(query: &str, start: u64) -> QueryJob {
    QueryJob {
        caller: Caller::unrestricted(TENANT),
        question: Question::Metrics(MetricsQuestion {
            query: query.into(),
            request: MetricsRequest {
                start,
                end: start + 10_000,
                step: 100,
                is_instant: false,
                exemplars: 0,
                max_series: 0,
            },
            allow_unsafe_hints: false,
        }),
        dedicated: Arc::default(),
        excluded: Default::default(),
    }
}

#[test]
fn a_refreshed_metrics_query_reads_only_the_groups_that_have_changed() {
    simulate(|| async {
        let (live, reads) = logged_runs(|_| "page", usize::MAX)?;
        let querier = Querier::new(Rc::new(Bucket::read()?), QuerierCaches::new(64 << 20));
        let count = async |start: u64, runs: &[LiveRun]| {
            let job = Arc::new(metrics_job("{} | count_over_time()", start));
            let answer = querier.run_live(&job, runs, None).await.unwrap();
            let JobOutput::Metrics(found) = answer.partial.found else {
                panic!("no series");
            };
            let outcome = querier
                .plan(&job)
                .unwrap()
                .metrics()
                .unwrap()
                .finish(&found);
            let samples = outcome.series.iter().flat_map(|series| &series.samples);
            (
                samples.map(|sample| sample.value).sum::<f64>(),
                reads.take(),
            )
        };
        assert_eq!(count(100, &live[..295]).await.0, 1180.0);
        assert_eq!(count(200, &live[..295]).await, (1180.0, 5));
        // A commit has taken some records of the first group.
        assert_eq!(count(300, &live[3..298]).await, (1180.0, 7 + 8));
        // The range has left all spans behind.
        assert_eq!(count(1100, &live[3..298]).await.0, 0.0);
        Ok(())
    });
}

#[test]
fn a_refreshed_query_over_whole_traces_joins_only_the_windows_that_have_changed() {
    simulate(|| async {
        let (mut live, reads) = logged_runs(|trace| ["page", "health"][trace as usize % 2], 9)?;
        // The children of four traces are late.
        let late = live.remove(101);
        live.insert(297, late.clone());
        live[297].run = Run::new(
            0,
            29,
            late.run.records.to_vec(),
            Vec::new(),
            &SummaryShare::new(u64::MAX),
        );
        for run in &live {
            runs::summarize(run.clone()).await;
        }
        let [cached, plain] = [64 << 20, 0]
            .map(|bytes| Querier::new(Rc::new(Bucket::read().unwrap()), QuerierCaches::new(bytes)));
        let all = LiveTraces::EndingIn(0..u64::MAX);
        for query in [
            "{ parent:name = `page` } | count_over_time() by (rootName)",
            "{ name = `health` } > {} | rate() by (name, span:childCount)",
            "({ rootName = `page` } | rate()) / ({ span:selfTime > 0s } | rate())",
        ] {
            let answer =
                async |querier: &Querier, start: u64, runs: &[LiveRun], excluded: &[u128]| {
                    let mut job = metrics_job(query, start);
                    job.excluded = excluded
                        .iter()
                        .map(|id| TraceId(id.to_be_bytes()))
                        .collect();
                    let job = Arc::new(job);
                    reads.set(0);
                    let partial = querier
                        .run_live(&job, runs, Some(&all))
                        .await
                        .unwrap()
                        .partial;
                    let JobOutput::Metrics(found) = partial.found else {
                        panic!("no series");
                    };
                    let series = querier
                        .plan(&job)
                        .unwrap()
                        .metrics()
                        .unwrap()
                        .finish(&found)
                        .series;
                    let mut parts =
                        Vec::from_iter(partial.split_parts.iter().map(|part| part.trace));
                    parts.sort_unstable();
                    ((format!("{series:?}"), parts), reads.get())
                };
            // The first visit; a refresh; the late spans; a commit inside a trace; split traces; an empty range.
            for (start, runs, excluded, max_reads) in [
                (100, 0..294, &[][..], 2 * 294 + 4),
                (200, 0..294, &[], 2 * 5 + 4),
                (300, 0..299, &[], 2 * 20 + 4),
                (400, 3..299, &[], 2 * 18 + 4),
                (500, 3..299, &[301, 302], 3 * 21 + 4),
                (1100, 3..299, &[], 3 * 296),
            ] {
                let (found, reads) = answer(&cached, start, &live[runs.clone()], excluded).await;
                let (expected, _) = answer(&plain, start, &live[runs], excluded).await;
                assert_eq!(found, expected, "{query} from {start}");
                assert!(
                    start > 1000 || found.0.contains("value"),
                    "{query}: {found:?}"
                );
                assert!(reads <= max_reads, "{query} from {start}: {reads} reads");
            }
        }
        Ok(())
    });
}
