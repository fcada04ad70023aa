//! The traffic of a sampled tenant: a query frontend collects a sample of the recent store from the samplers.

use futures_util::{StreamExt as _, stream};
use vivace_model::{SpanBatch, TraceId};
use vivace_policy_store::PolicyApiError;
use vivace_query_frontend_io::RecentRange;
use vivace_sampler::{PreviewSample, TraceArrival};
use vivace_shards::memory::{Kind, try_charge};
use vivace_shards::{BoxError, breathe};
use vivace_sort::ColdSort;

use super::message::{Draw, Drawn};
use super::{Run, busy};
use crate::client::SamplerClient;
use crate::limits::{
    ASKS_AT_ONCE, DRAWS_AT_ONCE, LOOKUP_TIMEOUT, PREVIEW_COPIED_BYTES, PREVIEW_READ_BYTES,
    RANGE_TIMEOUT,
};
use crate::message::Question;

/// How often the window is shortened at most. A burst within one second is read whole.
const SHORTENINGS: usize = 4;

fn bytes_of(ranges: &[RecentRange]) -> u64 {
    ranges.iter().map(|range| range.bytes).sum()
}

impl Run<'_> {
    pub(super) async fn read_recent(
        &mut self,
        client: &SamplerClient,
    ) -> Result<(), PolicyApiError> {
        let mut ranges = self.list(client).await?;
        for _ in 0..SHORTENINGS {
            let share = PREVIEW_READ_BYTES as f64 / bytes_of(&ranges) as f64;
            if share >= 1.0 {
                break;
            }
            let seconds = self.end.saturating_sub(self.start) as f64 * share;
            self.start = self.end.saturating_sub((seconds as u64).max(1));
            ranges = self.list(client).await?;
        }
        let rate = PREVIEW_COPIED_BYTES as f64 / bytes_of(&ranges) as f64;
        self.preview
            .lower_sample(PreviewSample::with_rate(PreviewSample::SEED, rate));
        // Oldest first: they are about to expire.
        ranges.cold_sort_by_key(|range| range.newest);
        let (tenant, since) = (self.tenant, self.start);
        let sample = std::cell::Cell::new(self.preview.sample());
        let ask = |range: RecentRange| {
            let draw = Draw {
                since,
                range: Some((&range).into()),
                seed: sample.get().seed,
                highest: sample.get().highest,
            };
            let asked = client.ask(range.partition, tenant, Question::Draw(draw), RANGE_TIMEOUT);
            async move { (range.partition, asked.await) }
        };
        let count = ranges.len();
        let mut responses = stream::iter(ranges).map(ask).buffered(DRAWS_AT_ONCE);
        let mut answered = 0;
        while let Some((partition, response)) = responses.next().await {
            match response
                .and_then(|response| Ok(response.drawn.ok_or("no sampler serves the partition")?))
            {
                Ok(drawn) => {
                    self.add(partition, drawn).await?;
                    answered += 1;
                }
                Err(error) => self.missing.add(partition, error),
            }
            sample.set(self.preview.sample());
        }
        match count > 0 && answered == 0 {
            true => self.missing.refuse_if_all(1),
            false => Ok(()),
        }
    }

    /// The ranges of the window, which begins no earlier than the recent store of any partition.
    async fn list(&mut self, client: &SamplerClient) -> Result<Vec<RecentRange>, PolicyApiError> {
        let partitions = client.all_partitions().await;
        let partitions =
            partitions.map_err(|error| PolicyApiError::unavailable(error.to_string()))?;
        let (tenant, count, mut ranges) = (self.tenant, partitions.len(), Vec::new());
        let question = Question::Draw(Draw {
            since: self.start,
            ..Draw::default()
        });
        let ask = async |partition| {
            let asked = client.ask(partition, tenant, question.clone(), LOOKUP_TIMEOUT);
            (partition, asked.await)
        };
        let mut responses = stream::iter(partitions).map(ask).buffered(ASKS_AT_ONCE);
        while let Some((partition, response)) = responses.next().await {
            match response {
                Ok(response) => {
                    let drawn = response.drawn.unwrap_or_default();
                    self.start = self.start.max(drawn.complete_since.min(self.end));
                    ranges.extend(drawn.ranges.iter().map(|range| range.of(partition)));
                }
                Err(error) => self.missing.add(partition, error),
            }
        }
        self.missing.refuse_if_all(count)?;
        Ok(ranges)
    }

    async fn add(&mut self, partition: u32, drawn: Drawn) -> Result<(), PolicyApiError> {
        let bytes: usize = drawn.batches.iter().map(|batch| batch.len()).sum();
        let _charge = try_charge(bytes as u64, Kind::Query).map_err(busy)?;
        let mut batches = Vec::new();
        for batch in drawn.batches {
            match SpanBatch::verify(batch) {
                Ok(batch) => batches.push(batch),
                Err(error) => {
                    self.missing.add(partition, BoxError::from(error));
                    return Ok(());
                }
            }
            breathe().await;
        }
        let arrivals = drawn.traces.iter().map(|trace| TraceArrival {
            id: TraceId((u128::from(trace.high) << 64 | u128::from(trace.low)).to_be_bytes()),
            second: trace.second,
            partition,
            is_anomalous: trace.is_anomalous,
            bytes: trace.bytes,
        });
        self.start = self.start.max(drawn.complete_since.min(self.end));
        self.first = self.first.into_iter().chain(drawn.first).min();
        self.preview.note_traffic(drawn.spans, drawn.squares);
        self.take(&batches, arrivals.collect()).await
    }
}
