//! How a query frontend asks samplers for the ranges of an unsampled query, and runs their jobs.

use std::ops::RangeInclusive;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use vivace_messages::peer_error::of_earlier_sampler;
use vivace_protocol::internal::{Gap, QueryJob, Source, wire};
use vivace_query_frontend::TraceSourceError;
use vivace_query_frontend_io::{FromSamplers, RecentRange};

use super::message::{RangeJob, Window};
use crate::client::{SamplerClient, add_gap};
use crate::limits::{ASKS_AT_ONCE, LOOKUP_TIMEOUT, RANGE_TIMEOUT};
use crate::message::Question;

impl SamplerClient {
    pub(crate) async fn list_ranges(
        &self,
        tenant: &str,
        window: &RangeInclusive<u64>,
    ) -> FromSamplers<Vec<RecentRange>> {
        let mut all = FromSamplers::<Vec<RecentRange>>::default();
        let activated = self.shared.policies.active_since(tenant).unwrap_or(0);
        all.activated = (activated + 1).saturating_mul(1_000_000_000);
        let partitions = self.all_partitions().await.unwrap_or_else(|error| {
            all.gaps.add(Gap::LiveData, &error.to_string());
            Default::default()
        });
        let (start, end) = (*window.start(), *window.end());
        let ask = async |partition| {
            let question = Question::Ranges(Window { start, end });
            let response = self.ask(partition, tenant, question, LOOKUP_TIMEOUT);
            (partition, response.await)
        };
        let mut responses = stream::iter(partitions)
            .map(ask)
            .buffer_unordered(ASKS_AT_ONCE);
        while let Some((partition, response)) = responses.next().await {
            let answer = match response {
                Ok(response) => response.unsampled.unwrap_or_default(),
                Err(error) => {
                    add_gap(&mut all.gaps, partition, error);
                    continue;
                }
            };
            if let Some(cause) = answer.gap {
                add_gap(&mut all.gaps, partition, cause);
            }
            all.complete_since = all.complete_since.max(answer.complete_since);
            all.restored = all.restored.max(answer.restored);
            let ranges = answer.ranges.into_iter();
            all.value.extend(ranges.map(|range| range.of(partition)));
        }
        all
    }

    pub(crate) async fn run_range(
        &self,
        job: &QueryJob,
        range: &RecentRange,
    ) -> Result<FromSamplers<Option<Bytes>>, TraceSourceError> {
        let encoded = wire::encode_job(job, &Source::Live(Vec::new()));
        let question = Question::Run(RangeJob {
            job: encoded.map_err(|error| TraceSourceError::Failed(error.to_string()))?,
            range: Some(range.into()),
        });
        let response = self.ask(range.partition, &job.caller.tenant, question, RANGE_TIMEOUT);
        let answer = response.await.and_then(|response| {
            Ok(response
                .unsampled
                .ok_or("no sampler serves the partition")?)
        });
        let mut found = FromSamplers::default();
        match answer {
            Err(error) => add_gap(&mut found.gaps, range.partition, error),
            Ok(answer) => {
                match answer.error {
                    Some(why) if answer.is_too_large => {
                        return Err(TraceSourceError::TooLarge(why));
                    }
                    Some(why) => return Err(of_earlier_sampler(why, answer.is_busy)),
                    None => found.value = Some(answer.partial),
                }
                found.complete_since = answer.complete_since;
                if let Some(cause) = answer.gap {
                    add_gap(&mut found.gaps, range.partition, cause);
                }
            }
        }
        Ok(found)
    }
}
