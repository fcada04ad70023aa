//! The start sequence of `scalable-single-binary`: the components of a cluster in one process. No step waits for another replica.

use std::rc::Rc;
use std::sync::Arc;

use vivace_backend_worker::ReplicaJobs;
use vivace_shards::BoxError;

use super::Sequence;
use crate::modules::{Module, State};
use crate::start::{
    backend, block_builder, distributor, live_store, metrics_generator, query_frontend, sampler,
};

impl Sequence<'_> {
    pub(super) async fn replica(&mut self) -> Result<(), BoxError> {
        let (process, shard, cluster) = (self.process, self.shard, self.process.cluster()?);
        let (live, store, sampling) = (&process.live_store, &process.store, &process.sampling);
        let [of_builder, of_worker] = &process.component_stores[..] else {
            return Err("internal error: a replica lacks its blocklists".into());
        };
        let own = &shard.config.adaptive_traces;
        let ordinal = vivace_sampler_io::ordinal(&shard.config, &shard.host).map_err(|_| {
            format!(
                "the name of this replica, {:?}, must end with an ordinal below adaptive_traces.replicas ({}), as in vivace-0: change the host name, or set live_store.ring.instance_id",
                own.instance_id, own.replicas
            )
        })?;
        self.before_listeners()?;
        let listeners = self.listen(None)?;
        self.start_overrides().await;
        block_builder::check_store(shard, store).await?;
        self.poll_policies()?;
        self.detect_anomalies()?;
        shard.set(Module::PartitionRing, State::Starting);
        cluster.rings()?.joined().await?;

        let querier = self.start_store().await?;
        let shards =
            self.keep(live_store::start_microservice(shard, live, cluster, &querier).await?);
        let shortfalls = Arc::clone(&cluster.shortfalls);
        let redactions = Arc::clone(&process.store.redactions);
        (self.queries).connect(
            shards.clone(),
            querier.clone(),
            shortfalls,
            redactions,
            &crate::version::build(),
        );
        if shard.id == 0 {
            let owned = live_store::own_partition(shard, cluster).await?;
            self.add(owned.with(distributor::await_active_partition(shard, cluster)?));
        }
        shard.set(Module::PartitionRing, State::Running);

        distributor::open_ingest_topic(shard, cluster).await?;
        let destination = || sampler::kafka_destination(shard, sampling, cluster);
        let resources = sampler::resources(shard, sampling, live, destination()?, &querier);
        let samplers = sampler::start_microservice(shard, resources, cluster, store, ordinal)?;
        let samplers = self.keep(samplers);
        let context = metrics_generator::context(shard, &process.generator, &process.policies);
        let adaptive = sampling.topics.as_ref().map(|topics| &topics.spans);
        self.add(
            metrics_generator::start_in_replica(shard, context, cluster, adaptive, samplers)
                .await?,
        );
        // Its own queries need its sampler and live store until they have ended.
        self.add(listeners);
        let (state, policies, kept) = (&process.distributor, &process.policies, destination()?);
        self.add(
            distributor::start_microservice(shard, state, cluster, sampling, policies, kept)
                .await?,
        );

        self.wait_for_all_shards().await;
        let workers = query_frontend::cluster_workers(shard, cluster, store, Some(shards))?;
        let queries = self.connect_queries(workers, querier);
        if shard.id == 0 {
            self.add(query_frontend::start_replica_health(
                shard, cluster, store, adaptive,
            )?);
        }
        let querier = of_builder.querier()?;
        self.add(block_builder::start_in_replica(
            shard, process, of_builder, querier,
        )?);
        let state = &process.backend;
        self.keep(backend::start_scheduler(
            shard, state, store, queries, None,
        )?);
        let jobs = Rc::new(ReplicaJobs::new(Arc::clone(&state.scheduler), shard.id));
        // Last, since `/metrics` shows the blocklist whose poller was made last, and only this one has the tenant indexes.
        let querier = of_worker.querier()?;
        self.add(backend::start_worker(
            shard, state, of_worker, jobs, querier, None,
        )?);
        Ok(())
    }
}
