//! The methods: jobs run for a while, what is new is sent, and so on until the whole answer is there.

use bytes::Bytes;
use prost::Message as _;
use vivace_engine::FoundTags;
use vivace_protocol::internal::{Caller, Gaps};
use vivace_protocol::tempopb::{
    MetadataMetrics, PartialStatus, QueryInstantResponse, QueryRangeResponse, SearchMetrics,
    SearchResponse, SearchTagValuesResponse, SearchTagValuesV2Response, SearchTagsResponse,
    SearchTagsV2Response, SearchTagsV2Scope, TraceSearchMetadata,
};
use vivace_query_metrics::Outcome;
use vivace_shards::breathe;
use vivace_shards::grpc::Sender;
use vivace_shards::memory::{Kind, charge};
use vivace_shards::time::Instant;

use super::packets::{split, split_by};
use super::series::{Sent, only_grows};
use super::wire;
use crate::answers::{known, with_intrinsics};
use crate::api::Api;
use crate::convert;
use crate::error::QueryError;
use crate::execute::TagsOf;
use crate::limits::STREAM_PERIOD;
use crate::metrics::Op;
use crate::params::{RawMetrics, RawSearch, RawTags, What};
use crate::partial;
use crate::run::Progress;
use crate::source::tenant_label;

/// Bytes of the members that are not lists, more than they ever take.
const STATUS_BYTES: usize = 512;

fn next_time() -> Option<Instant> {
    Some(Instant::now() + STREAM_PERIOD)
}

/// Only the last messages of a stream say what it lacks.
fn interim(progress: Progress) -> Progress {
    Progress {
        gaps: Gaps::default(),
        is_interim: true,
        ..progress
    }
}

async fn send(to: &Sender, packets: Vec<Bytes>) -> Result<(), QueryError> {
    for packet in packets {
        to.send(packet).await?;
    }
    Ok(())
}

impl Api {
    fn packet_bytes(&self) -> usize {
        let queries = self.deps.queries.as_ref();
        queries.map_or(crate::limits::STREAM_PACKET_BYTES, |queries| {
            queries.config.packet_bytes
        })
    }

    pub(super) async fn stream_search(
        &self,
        callers: &[Caller],
        raw: RawSearch,
        to: &Sender,
    ) -> Result<Progress, QueryError> {
        let plan = self.plan_search(callers, raw)?;
        let running = self.metrics.begin(&tenant_label(callers), Op::Search);
        let run = self.anew(async || {
            let mut run = self.search(callers, &plan).await?;
            let mut told = 0;
            while !run.advance(next_time()).await? {
                let news = run.news().await?;
                let progress = interim(run.progress());
                let completed = progress.shown().completed_jobs;
                if news.is_empty() && completed == told {
                    continue;
                }
                told = completed;
                let traces = self.traces(callers, &news, plan.legacy).await;
                let packets = self.search_packets(traces, &progress);
                run.during(send(to, packets)).await?;
            }
            Ok(run)
        });
        let run = run.await?;
        let progress = run.progress();
        let _charge = run.charge_answer()?;
        let traces = self.traces(callers, &run.answer(), plan.legacy).await;
        drop(run);
        send(to, self.search_packets(traces, &progress)).await?;
        let objective = self.queries()?.config.search.objective;
        partial::count(&progress.gaps);
        running.complete(progress.cost.inspected_bytes, objective);
        Ok(progress)
    }

    fn search_packets(&self, traces: Vec<TraceSearchMetadata>, progress: &Progress) -> Vec<Bytes> {
        let metrics: SearchMetrics = convert::search_metrics(progress);
        let (status, message) = partial::status(&progress.gaps);
        let fixed = metrics.encoded_len() + message.len() + STATUS_BYTES;
        let pieces = split(traces, fixed, self.packet_bytes()).into_iter();
        let messages = pieces.map(|traces| {
            wire(&SearchResponse {
                traces,
                metrics: Some(metrics.clone()),
                next_cursor: String::new(),
                status,
                message: message.clone(),
            })
        });
        messages.collect()
    }

    pub(super) async fn stream_tags(
        &self,
        callers: &[Caller],
        raw: RawTags,
        of: TagsOf,
        to: &Sender,
    ) -> Result<Progress, QueryError> {
        let plan = self.plan_tags(callers, &raw, of)?;
        let running = self.metrics.begin(&tenant_label(callers), Op::Metadata);
        let run = self.anew(async || {
            let mut run = self.tags(callers, &plan).await?;
            while !run.advance(next_time()).await? {
                let news = run.news();
                if news == FoundTags::default() {
                    continue;
                }
                let packets = self.tag_packets(of, &news, false, &interim(run.progress()));
                run.during(send(to, packets)).await?;
            }
            Ok(run)
        });
        let run = run.await?;
        let progress = run.progress();
        let found = known(&plan, run.answer());
        drop(run);
        let intrinsics = with_intrinsics(&plan) && matches!(plan.what, What::Names(_));
        send(to, self.tag_packets(of, &found, intrinsics, &progress)).await?;
        let objective = self.queries()?.config.search.metadata_objective;
        partial::count(&progress.gaps);
        running.complete(progress.cost.inspected_bytes, objective);
        Ok(progress)
    }

    fn tag_packets(
        &self,
        of: TagsOf,
        found: &FoundTags,
        intrinsics: bool,
        progress: &Progress,
    ) -> Vec<Bytes> {
        let figures: MetadataMetrics = convert::metadata_metrics(progress);
        let (status, message) = partial::status(&progress.gaps);
        let fixed = figures.encoded_len() + message.len() + STATUS_BYTES;
        let max = self.packet_bytes();
        let metrics = Some(figures);
        let texts = |texts: Vec<String>| split_by(texts, fixed, max, String::len).into_iter();
        match of {
            TagsOf::Names { v1: true } => texts(convert::names(&found.names, intrinsics))
                .map(|tag_names| {
                    wire(&SearchTagsResponse {
                        tag_names,
                        metrics: metrics.clone(),
                        status,
                        message: message.clone(),
                    })
                })
                .collect(),
            TagsOf::Names { v1: false } => {
                let scopes = convert::scopes(&found.names, intrinsics);
                // A scope may be larger than a message: it is cut by its names first.
                let parts = scopes.into_iter().flat_map(|scope| {
                    let name = scope.name;
                    texts(scope.tags).map(move |tags| SearchTagsV2Scope {
                        name: name.clone(),
                        tags,
                    })
                });
                split(parts.collect(), fixed, max)
                    .into_iter()
                    .map(|scopes| {
                        wire(&SearchTagsV2Response {
                            scopes,
                            metrics: metrics.clone(),
                            status,
                            message: message.clone(),
                        })
                    })
                    .collect()
            }
            TagsOf::Values { v1: true } => texts(convert::values(&found.values))
                .map(|tag_values| {
                    wire(&SearchTagValuesResponse {
                        tag_values,
                        metrics: metrics.clone(),
                        status,
                        message: message.clone(),
                    })
                })
                .collect(),
            TagsOf::Values { v1: false } => split(convert::typed_values(&found.values), fixed, max)
                .into_iter()
                .map(|tag_values| {
                    wire(&SearchTagValuesV2Response {
                        tag_values,
                        metrics: metrics.clone(),
                        status,
                        message: message.clone(),
                    })
                })
                .collect(),
        }
    }

    pub(super) async fn stream_range(
        &self,
        callers: &[Caller],
        raw: RawMetrics,
        to: &Sender,
    ) -> Result<Progress, QueryError> {
        self.stream_metrics(callers, &raw, to, async |outcome, progress, sent| {
            let mut whole = convert::range(outcome, progress).await;
            if let Some(sent) = sent {
                whole.series = sent.news(whole.series).await;
                whole.status = PartialStatus::Complete as i32;
                whole.message.clear();
            }
            self.range_packets(whole).await
        })
        .await
    }

    pub(super) async fn stream_instant(
        &self,
        callers: &[Caller],
        raw: RawMetrics,
        to: &Sender,
    ) -> Result<Progress, QueryError> {
        self.stream_metrics(callers, &raw, to, async |outcome, progress, sent| {
            let mut whole = convert::instant(outcome, progress);
            if let Some(sent) = sent {
                whole.series = sent.instant_news(whole.series);
                whole.status = PartialStatus::Complete as i32;
                whole.message.clear();
            }
            self.instant_packets(whole)
        })
        .await
    }

    /// `packets` makes messages of the series that are not in `Sent`, or of all.
    async fn stream_metrics(
        &self,
        callers: &[Caller],
        raw: &RawMetrics,
        to: &Sender,
        packets: impl AsyncFn(&Outcome, &Progress, Option<&mut Sent>) -> Vec<Bytes>,
    ) -> Result<Progress, QueryError> {
        let call = self.plan_metrics(callers, raw)?;
        let running = self.metrics.begin(&tenant_label(callers), Op::Metrics);
        let grows = only_grows(&call.query, call.question.request.max_series);
        let run = self.anew(async || {
            let mut run = self.metrics(callers, &call).await?;
            let mut sent = Sent::default();
            let mut told = 0;
            while !run.advance(next_time()).await? {
                let progress = interim(run.progress());
                if progress.completed_jobs == told {
                    continue;
                }
                told = progress.completed_jobs;
                // Held until the next message.
                let (outcome, _charge) = match grows {
                    true => run.outcome().await?,
                    false => (Outcome::default(), charge(0, Kind::Query)),
                };
                let packets = packets(&outcome, &progress, Some(&mut sent)).await;
                run.during(send(to, packets)).await?;
            }
            Ok(run)
        });
        let mut run = run.await?;
        let progress = run.progress();
        let (outcome, _charge) = run.outcome().await?;
        drop(run);
        send(to, packets(&outcome, &progress, None).await).await?;
        let objective = self.queries()?.config.metrics.objective;
        partial::count(&progress.gaps);
        running.complete(progress.cost.inspected_bytes, objective);
        Ok(progress)
    }

    async fn range_packets(&self, whole: QueryRangeResponse) -> Vec<Bytes> {
        let fixed = whole.message.len() + STATUS_BYTES;
        let mut packets = Vec::new();
        for series in split(whole.series, fixed, self.packet_bytes()) {
            packets.push(wire(&QueryRangeResponse {
                series,
                metrics: whole.metrics.clone(),
                status: whole.status,
                message: whole.message.clone(),
            }));
            breathe().await;
        }
        packets
    }

    fn instant_packets(&self, whole: QueryInstantResponse) -> Vec<Bytes> {
        let fixed = whole.message.len() + STATUS_BYTES;
        let pieces = split(whole.series, fixed, self.packet_bytes()).into_iter();
        let messages = pieces.map(|series| {
            wire(&QueryInstantResponse {
                series,
                metrics: whole.metrics.clone(),
                status: whole.status,
                message: whole.message.clone(),
            })
        });
        messages.collect()
    }
}
