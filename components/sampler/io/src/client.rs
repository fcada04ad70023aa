//! The way from a query frontend, a backend scheduler or a sampler gateway to the samplers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{LocalBoxFuture, join_all, try_join_all};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use vivace_messages::{FragmentSink, Origin};
use vivace_model::{Partitions, SpanBatch, TraceId};
use vivace_protocol::internal::{Caller, Gap, Gaps, QueryJob, SearchQuestion};
use vivace_protocol::trace::Fragment;
use vivace_querier_io::addresses_of;
use vivace_query_frontend::TraceSourceError;
use vivace_query_frontend_io::{Connections, FromSamplers, RecentRange, Samplers};
use vivace_sampling::Rules;
use vivace_shards::dns::host_of;
use vivace_shards::time::{timeout, unix_nanos};
use vivace_shards::{BoxError, Class, tls};

use crate::counts::partitions_of;
use crate::directory::Directory;
use crate::limits::{
    ASKS_AT_ONCE, DIRECTORY_RETRY, DIRECTORY_TTL, LOOKUP_TIMEOUT, PROBE_TIMEOUT, SEARCH_TIMEOUT,
};
use crate::message::{self, Message, Page, Question, Request, Response, Search};
use crate::shared::SamplingState;

/// One for each shard.
pub struct SamplerClient {
    pub(crate) shared: Arc<SamplingState>,
    /// None: the samplers are in this process, or nowhere.
    remote: Option<(Directory, Connections)>,
}

impl SamplerClient {
    pub fn new(shared: Arc<SamplingState>, tls: Option<tls::Client>) -> Self {
        let group = &shared.config.adaptive_traces.kafka.consumer_group;
        let directory = shared
            .topics
            .as_ref()
            .map(|topics| Directory::new(topics.spans.clone(), group.clone()));
        Self {
            remote: directory.map(|directory| (directory, Connections::new(Class::Query, tls))),
            shared,
        }
    }

    /// Those that gateways write to.
    fn partitions(&self) -> u32 {
        match self.remote {
            Some(_) => self.shared.config.adaptive_traces.partitions,
            None => self.shared.embedded_partitions().unwrap_or(0),
        }
    }

    /// Before the embedded adaptive log is opened, one partition is assumed.
    pub(crate) fn layout(&self) -> vivace_sampler::Layout {
        let replicas = self.shared.config.adaptive_traces.replicas;
        vivace_sampler::Layout {
            partitions: self.partitions().max(1),
            samplers: self.remote.as_ref().map_or(1, |_| replicas),
        }
    }

    /// Asks the samplers of a trace: one, and more for some time after the number of partitions has changed. Also returns their partitions.
    pub(crate) async fn ask_about(
        &self,
        caller: &Caller,
        trace: TraceId,
        question: fn(Vec<u8>) -> Question,
    ) -> Vec<(u32, Result<Response, BoxError>)> {
        let first = Partitions::new(self.partitions()).of_trace(&caller.tenant, trace);
        let tenant = match caller.whole_tenant() {
            Ok(tenant) => tenant,
            Err(refused) => return vec![(first, Err(refused.into()))],
        };
        let ask = async |partition| {
            let question = question(trace.0.to_vec());
            let response = self.ask(partition, tenant, question, LOOKUP_TIMEOUT);
            (partition, response.await)
        };
        let mut responses = vec![ask(first).await];
        let counts = responses[0].1.as_ref().map_or(&[][..], |own| &own.counts);
        let mut others: BTreeSet<u32> = partitions_of(counts, tenant, trace).collect();
        others.remove(&first);
        if !others.is_empty() {
            // A partition that has never had a record has no sampler after the number was lowered.
            if let Ok(sampled) = self.all_partitions().await {
                others.retain(|partition| sampled.contains(partition));
            }
            responses.extend(join_all(others.into_iter().map(ask)).await);
        }
        responses
    }

    /// Hands over the first page of what the sampler of a partition has of a trace, and the others. A sampler that does not answer is a gap.
    async fn take_pages(
        &self,
        (partition, tenant): (u32, &str),
        trace: TraceId,
        mut response: Result<Response, BoxError>,
        sink: &mut dyn FragmentSink,
        gaps: &mut Gaps,
    ) -> Result<(), TraceSourceError> {
        let mut from = 0;
        loop {
            let (next, fragments) =
                match response.and_then(|page| Ok((page.next, fragments(page)?))) {
                    Ok(page) => page,
                    Err(error) => {
                        add_gap(gaps, partition, error);
                        return Ok(());
                    }
                };
            sink.take(Origin::Unsampled, fragments).await?;
            let Some(next) = next.filter(|next| *next > from) else {
                return Ok(());
            };
            let trace = trace.0.to_vec();
            from = next;
            let question = Question::FindPage(Page { trace, from });
            response = self.ask(partition, tenant, question, LOOKUP_TIMEOUT).await;
        }
    }

    /// Also those of a former number, while they have a sampler or spans that one should answer for.
    pub(crate) async fn all_partitions(&self) -> Result<BTreeSet<u32>, BoxError> {
        let mut partitions: BTreeSet<u32> = (0..self.partitions()).collect();
        if let Some((directory, _)) = &self.remote {
            let samplers = directory
                .samplers(DIRECTORY_RETRY)
                .await?
                .unwrap_or_default();
            let recent = self.shared.config.adaptive_traces.recent.as_std();
            let former = samplers.range(self.partitions()..);
            let former = former.map(|(&partition, last)| async move {
                let counts = !last.is_stale() || directory.has_spans(partition, last, recent).await;
                counts.then_some(partition)
            });
            partitions.extend(join_all(former).await.into_iter().flatten());
        }
        Ok(partitions)
    }

    async fn ask_all(
        &self,
        tenant: &str,
        question: Question,
        patience: Duration,
    ) -> Result<Vec<(u32, Response)>, BoxError> {
        let partitions = self.all_partitions().await?;
        let ask = async |partition| {
            let response = self
                .ask(partition, tenant, question.clone(), patience)
                .await;
            response.map(|one| (partition, one)).map_err(|error| {
                format!("failed to ask the sampler of partition {partition}: {error}").into()
            })
        };
        stream::iter(partitions)
            .map(ask)
            .buffer_unordered(ASKS_AT_ONCE)
            .try_collect()
            .await
    }

    pub(crate) async fn ask(
        &self,
        partition: u32,
        tenant: &str,
        question: Question,
        patience: Duration,
    ) -> Result<Response, BoxError> {
        let request = Request {
            partition,
            tenant: tenant.to_owned(),
            question: Some(question),
        };
        let asked = async {
            let Some(remote) = &self.remote else {
                return Ok(self.shared.ask(request).await?);
            };
            let mut tried = None;
            match self
                .ask_remote(remote, &request, DIRECTORY_TTL, &mut tried)
                .await
            {
                // The partition may have moved.
                Err(_) => {
                    self.ask_remote(remote, &request, DIRECTORY_RETRY, &mut tried)
                        .await
                }
                answered => answered,
            }
        };
        timeout(patience, asked)
            .await
            .map_err(|_| format!("no response within {patience:?}"))?
    }

    /// `tried`: an address that has just failed, and why.
    async fn ask_remote(
        &self,
        (directory, connections): &(Directory, Connections),
        request: &Request,
        age: Duration,
        tried: &mut Option<(String, String)>,
    ) -> Result<Response, BoxError> {
        let samplers = match directory.samplers(age).await? {
            Some(samplers) => samplers,
            None if age > DIRECTORY_RETRY => return Err("there was no adaptive topic".into()),
            None => return Ok(Response::default()),
        };
        let heartbeat = samplers.get(&request.partition);
        // Whoever has stopped sampling may have removed the samplers too.
        if self.shared.policies.of(&request.tenant).is_none()
            && !self.shared.has_diverted.load(Relaxed)
            && heartbeat.is_none_or(|own| own.is_stale())
        {
            return Ok(Response::default());
        }
        let address = &heartbeat
            .ok_or("no sampler has committed an offset for it")?
            .address;
        if let Some((_, why)) = tried.take_if(|(failed, _)| failed == address) {
            return Err(why.into());
        }
        let asked = async {
            let peer = addresses_of(address)
                .await?
                .into_iter()
                .next()
                .ok_or("the name has no address")?;
            let response = connections
                .to(peer, Some(host_of(address)))
                .ask(message::encode(request))
                .await?;
            Ok::<_, BoxError>(message::decode(response)?)
        };
        asked
            .await
            .inspect_err(|error| *tried = Some((address.clone(), error.to_string())))
    }
}

pub(crate) fn add_gap(gaps: &mut Gaps, partition: u32, cause: impl std::fmt::Display) {
    let cause = format!("of the adaptive log: {cause}");
    gaps.add(Gap::Partition(partition), &cause);
}

fn fragments(response: Response) -> Result<Vec<Fragment>, BoxError> {
    let fragment = |bytes| {
        let batch = SpanBatch::verify(bytes)?;
        let rows = 0..batch.view().span_count();
        Ok(Fragment { batch, rows })
    };
    response.batches.into_iter().map(fragment).collect()
}

impl Samplers for SamplerClient {
    fn may_have(&self, tenant: &str) -> bool {
        let policies = &self.shared.policies;
        match self.remote {
            Some(_) => {
                // In this order, policies that become known meanwhile are seen by one of the two tests.
                self.shared.has_diverted.load(Relaxed)
                    || (!policies.is_known() && self.shared.has_samplers.load(Relaxed))
                    || policies.has_or_had(tenant)
            }
            None => self.shared.embedded_partitions().is_some(),
        }
    }

    fn find<'a>(
        &'a self,
        caller: &'a Caller,
        trace: TraceId,
        sink: &'a mut dyn FragmentSink,
    ) -> LocalBoxFuture<'a, Result<Gaps, TraceSourceError>> {
        async move {
            let mut gaps = Gaps::default();
            let asked = self.ask_about(caller, trace, |trace| {
                Question::FindPage(Page { trace, from: 0 })
            });
            let responses = if self.may_have(&caller.tenant) {
                asked.await
            } else if self.shared.has_samplers.load(Relaxed) {
                // Gateways may know of its first policies already. Otherwise it does not depend on samplers.
                let mut responses = timeout(PROBE_TIMEOUT, asked).await.unwrap_or_default();
                responses.retain(|(_, response)| response.is_ok());
                responses
            } else {
                Vec::new()
            };
            let answers = responses.iter().flat_map(|(_, response)| response);
            if let Some(is_truncated) = answers.map(|answer| answer.is_truncated).max() {
                (self.shared.truncated).report(&caller.tenant, trace, is_truncated);
            }
            for (partition, response) in responses {
                if let Ok(Response {
                    gap: Some(cause), ..
                }) = &response
                    && self.may_have(&caller.tenant)
                {
                    add_gap(&mut gaps, partition, cause);
                }
                let sampler = (partition, &*caller.tenant);
                self.take_pages(sampler, trace, response, sink, &mut gaps)
                    .await?;
            }
            Ok(gaps)
        }
        .boxed_local()
    }

    fn overdue<'a>(&'a self, tenant: &'a str) -> LocalBoxFuture<'a, Gaps> {
        async move {
            let mut gaps = Gaps::default();
            let is_sampled = self.shared.policies.has_or_had(tenant);
            let partitions = self.all_partitions().await.unwrap_or_else(|error| {
                gaps.add(Gap::LiveData, &error.to_string());
                BTreeSet::new()
            });
            let ask = async |partition| {
                let response = self.ask(
                    partition,
                    tenant,
                    Question::Progress(is_sampled),
                    PROBE_TIMEOUT,
                );
                (partition, response.await)
            };
            for (partition, response) in join_all(partitions.into_iter().map(ask)).await {
                if let Err(error) = response {
                    add_gap(&mut gaps, partition, error);
                }
            }
            gaps
        }
        .boxed_local()
    }

    fn waiting_records(&self) -> LocalBoxFuture<'_, Result<BTreeMap<u32, Range<u64>>, BoxError>> {
        async move {
            match &self.remote {
                // Without samplers, nobody may have the right to ask Kafka about their topic.
                Some(_)
                    if !self.shared.has_samplers.load(Relaxed)
                        && !self.shared.has_diverted.load(Relaxed) =>
                {
                    Ok(BTreeMap::new())
                }
                Some((directory, _)) => directory.waiting_records().await,
                None => {
                    let asked = self.ask_all("", Question::Waiting(true), LOOKUP_TIMEOUT);
                    let range = |(partition, own): (u32, Response)| {
                        (partition, own.waiting_from..own.waiting_until)
                    };
                    Ok(asked.await?.into_iter().map(range).collect())
                }
            }
        }
        .boxed_local()
    }

    fn has_policies(&self, tenant: &str) -> bool {
        self.shared.policies.of(tenant).is_some()
    }

    fn may_keep_any_trace(&self, tenant: &str) -> bool {
        let (policies, now) = (
            self.shared.policies.of(tenant),
            unix_nanos() / 1_000_000_000,
        );
        let rules = policies.and_then(|policies| Rules::compile(&policies.set, now).ok());
        rules.is_some_and(|rules| rules.may_keep_any_trace())
    }

    fn ranges<'a>(
        &'a self,
        tenant: &'a str,
        window: &'a RangeInclusive<u64>,
    ) -> LocalBoxFuture<'a, FromSamplers<Vec<RecentRange>>> {
        self.list_ranges(tenant, window).boxed_local()
    }

    fn lack_any<'a>(&'a self, tenant: &'a str, traces: &'a [TraceId]) -> LocalBoxFuture<'a, bool> {
        async move {
            let caller = Caller::unrestricted(tenant);
            let is_known = async |trace: &TraceId| {
                let responses = self.ask_about(&caller, *trace, Question::Explain).await;
                let mut responses = responses.into_iter();
                responses.any(|(_, response)| response.is_ok_and(|own| own.decision.is_some()))
            };
            join_all(traces.iter().map(is_known)).await.contains(&false)
        }
        .boxed_local()
    }

    fn run<'a>(
        &'a self,
        job: &'a QueryJob,
        range: &'a RecentRange,
    ) -> LocalBoxFuture<'a, Result<FromSamplers<Option<Bytes>>, TraceSourceError>> {
        self.run_range(job, range).boxed_local()
    }

    fn matching<'a>(
        &'a self,
        tenant: &'a str,
        question: &'a SearchQuestion,
    ) -> LocalBoxFuture<'a, Result<Vec<TraceId>, BoxError>> {
        async move {
            let search = Search {
                query: question.query.to_string(),
                start: *question.window.start(),
                end: *question.window.end(),
            };
            let responses = self
                .ask_all(tenant, Question::Matching(search), SEARCH_TIMEOUT)
                .await?;
            let ids = responses
                .iter()
                .flat_map(|(_, response)| response.traces.as_chunks().0);
            Ok(ids.map(|id| TraceId(*id)).collect())
        }
        .boxed_local()
    }

    fn forget<'a>(
        &'a self,
        tenant: &'a str,
        batch: &'a str,
    ) -> LocalBoxFuture<'a, Result<Option<u32>, BoxError>> {
        async move {
            let responses = self
                .ask_all(tenant, Question::Forget(batch.to_owned()), LOOKUP_TIMEOUT)
                .await?;
            let pending = responses.iter().filter(|(_, response)| response.is_pending);
            Ok(pending.map(|(partition, _)| *partition).min())
        }
        .boxed_local()
    }

    fn erase(&self, begin: bool) -> LocalBoxFuture<'_, Result<bool, BoxError>> {
        async move {
            let shards = self.shared.shards();
            let asked = (0..shards.count())
                .map(|shard| shards.ask(shard, |reply| Message::Erase { begin, reply }));
            Ok(try_join_all(asked)
                .await?
                .into_iter()
                .all(|is_erased| is_erased))
        }
        .boxed_local()
    }
}
