//! The traffic of a tenant that is not sampled: a search lists its recent traces, and a sample of them is looked up by ID.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

use foldhash::HashSet;
use futures_util::{StreamExt as _, stream};
use vivace_engine::{AnswerOptions, TraceResult};
use vivace_model::{Partitions, SpanBatchBuilder, TraceId};
use vivace_policy_store::PolicyApiError;
use vivace_protocol::internal::{BlockLookup, Caller, Gaps, SearchQuestion};
use vivace_protocol::trace::Fragment;
use vivace_query_frontend::{QuerySource as _, SearchSpec, TraceSource as _, TraceSourceError};
use vivace_query_frontend_io::DeferredSources;
use vivace_sampler::{PreviewSample, TraceArrival};
use vivace_shards::breathe;
use vivace_shards::time::Instant;

use super::Run;
use crate::limits::{
    DRAWN_BATCH_BYTES, STORED_FIRST_SECONDS, STORED_LISTED_TRACES, STORED_LOOKUPS_AT_ONCE,
    STORED_PATIENCE, STORED_TRACES,
};

const NANOS: u64 = 1_000_000_000;
/// Each search reaches this many times as far back as the one before.
const GROWTH: u64 = 4;
/// Jobs of a search that run at once.
const JOBS_AT_ONCE: usize = 2;

/// By their rank in the sample: the lowest ones, each with the Unix second of its start.
type Listed = BTreeMap<u64, (TraceId, u64)>;

fn failed(error: TraceSourceError) -> PolicyApiError {
    PolicyApiError::unavailable(format!("failed to read the stored traces: {error}"))
}

impl Run<'_> {
    pub(super) async fn read_stored(
        &mut self,
        source: &DeferredSources,
        partitions: Partitions,
    ) -> Result<(), PolicyApiError> {
        let caller = Caller::unrestricted(self.tenant);
        let (mut listed, mut count) = (Listed::new(), 0);
        let (mut until, mut reach) = (self.end + 1, STORED_FIRST_SECONDS);
        // Newest first, so that a busy tenant gets a short window.
        while until > self.start && count < STORED_LISTED_TRACES {
            let from = self.end.saturating_sub(reach).max(self.start);
            let window = from * NANOS..=until * NANOS - 1;
            let found = self.search(source, &caller, window, &mut listed).await;
            count += found.map_err(failed)?;
            (until, reach) = (from, reach * GROWTH);
        }
        self.start = until;
        let since = self.start.cast_signed();
        let find =
            async |(rank, (id, second))| (rank, id, second, find(source, &caller, id, since).await);
        let mut found = stream::iter(listed)
            .map(find)
            .buffered(STORED_LOOKUPS_AT_ONCE);
        let (mut builder, mut arrivals, began) =
            (SpanBatchBuilder::new(), Vec::new(), Instant::now());
        while let Some((rank, id, second, fragments)) = found.next().await {
            if began.elapsed() > STORED_PATIENCE {
                // What has been looked up is a smaller sample, and as random.
                self.end_sample_before(rank);
                break;
            }
            let (fragments, gaps) = fragments.map_err(failed)?;
            self.missing.add_gaps(&gaps);
            append(&mut builder, &fragments).await?;
            arrivals.push(TraceArrival {
                id,
                second: second.max(self.start),
                partition: partitions.of_trace(self.tenant, id),
                is_anomalous: false,
                bytes: None,
            });
            if builder.estimated_bytes() >= DRAWN_BATCH_BYTES {
                let batch = builder.finish();
                builder.clear();
                self.take(batch.as_slice(), std::mem::take(&mut arrivals))
                    .await?;
            }
        }
        self.take(builder.finish().as_slice(), arrivals).await
    }

    fn end_sample_before(&mut self, rank: u64) {
        self.preview.lower_sample(PreviewSample {
            highest: rank.saturating_sub(1),
            ..self.preview.sample()
        });
    }

    /// Returns the number of traces in the window.
    async fn search(
        &mut self,
        source: &DeferredSources,
        caller: &Caller,
        window: RangeInclusive<u64>,
        listed: &mut Listed,
    ) -> Result<usize, TraceSourceError> {
        let question = SearchQuestion {
            query: "{}".into(),
            window,
            options: AnswerOptions {
                spans_per_set: 1,
                ..AnswerOptions::default()
            },
        };
        let spec = SearchSpec {
            question,
            remembered: Default::default(),
        };
        let jobs = source.search(caller, Rc::new(spec)).await?;
        let (mut stage, mut count) = (jobs.stage, 0);
        loop {
            let results = stream::iter(stage.jobs).map(|job| (job.run)());
            let mut results = results.buffered(JOBS_AT_ONCE);
            while let Some(result) = results.next().await {
                for trace in result?.0.into_iter().flatten() {
                    self.note_stored(&trace, listed);
                    count += 1;
                    breathe().await;
                }
            }
            match stage.next {
                Some(next) => stage = next.stage.await?,
                None => break,
            }
        }
        self.missing.add_gaps(&jobs.gaps.get());
        Ok(count)
    }

    /// Counts a trace as traffic, and lists it if it is in the sample.
    fn note_stored(&mut self, trace: &TraceResult, listed: &mut Listed) {
        let (id, second) = (trace.trace_id, trace.start_unix_nano / NANOS);
        let spans: f64 = (trace.services.iter())
            .map(|one| f64::from(one.spans))
            .sum();
        self.preview.note_traffic(spans, spans * spans);
        self.first = self.first.into_iter().chain([second]).min();
        if self.preview.sample().contains(id) {
            listed.insert(self.preview.sample().rank(id), (id, second));
        }
        if listed.len() > self.preview.max_traces().min(STORED_TRACES)
            && let Some((rank, _)) = listed.pop_last()
        {
            self.end_sample_before(rank);
        }
    }
}

/// In live data, then in the blocks that reach beyond a Unix second.
async fn find(
    source: &DeferredSources,
    caller: &Caller,
    id: TraceId,
    start_seconds: i64,
) -> Result<(Vec<Fragment>, Gaps), TraceSourceError> {
    let mut recent = source.find_recent(caller, id).await?;
    let lookup = BlockLookup {
        start_seconds: start_seconds - 1,
        ..BlockLookup::of(id)
    };
    let stored = source.find_in_blocks(caller, &lookup).await?;
    recent.fragments.extend(stored.fragments);
    recent.gaps.merge(&stored.gaps);
    Ok((recent.fragments, recent.gaps))
}

/// Each span once: live data and blocks overlap.
async fn append(
    builder: &mut SpanBatchBuilder,
    fragments: &[Fragment],
) -> Result<(), PolicyApiError> {
    let mut seen = HashSet::default();
    for fragment in fragments {
        let view = fragment.batch.view();
        let rows = (fragment.rows.clone()).filter(|row| seen.insert(view.identity(*row)));
        let appended = builder.append_row_ranges(&view, rows.map(|row| row..row + 1));
        appended.map_err(|full| PolicyApiError::unavailable(full.to_string()))?;
        breathe().await;
    }
    Ok(())
}
