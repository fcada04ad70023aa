//! ONCE while `adaptive_traces.partitions` changes: a request that is sent again reaches the partition of its first copy.

use std::time::Duration;

use vivace_storage::sim::{Effect, Fault, Operation};
use vivace_testkit::{for_each_seed, seeds};

use super::troubles::change_partitions;
use super::world::{Layout, SamplingCluster};
use crate::common::Result;
use crate::sampling::world::{Settings, World};

/// Sends each request from this one on again. Returns the number of the next one.
fn resend(world: &World, first: usize) -> Result<usize> {
    let (clients, end) = (world.clients.clone(), world.books().requests.len());
    world.call(async move {
        for request in first..end {
            clients.deliver_request(request).await?;
        }
        Ok(end)
    })
}

/// The number is raised and lowered, with the gateways first or last. Copies come before and after the cutover.
#[test]
fn a_span_that_is_sent_again_counts_once_across_a_change_of_partitions() -> Result {
    for_each_seed(seeds(2), |seed| {
        let settings = Settings {
            recent: 600,
            ..Settings::USUAL
        };
        let cluster = SamplingCluster::start(seed, Layout::Storing, settings)?;
        let (world, mut first) = (&cluster.world, 0);
        for round in 0..2 {
            world.under_load(|| {
                world.go_on(Duration::from_secs(10))?;
                change_partitions(&cluster, (seed + round) % 2 == 0)?;
                resend(world, first)?;
                world.go_on_for_some(20)?;
                for gateway in world.cluster.named("gateway").take(1) {
                    cluster.restart(gateway);
                }
                world.go_on(Duration::from_secs(40))
            })?;
            first = resend(world, first)?;
            let clients = world.clients.clone();
            world.call(async move { clients.verify_unsampled().await })?;
            // The new number has taken effect: the third partition has new spans after the first round only.
            let before = cluster.spans.records(2).len();
            let clients = world.clients.clone();
            world.call(async move { clients.deliver_new_traces(30).await })?;
            assert_eq!(cluster.spans.records(2).len() > before, round == 0);
            world.verify()?;
        }
        Ok(())
    })
}

/// Lookups would not ask the third partition.
#[test]
fn a_gateway_that_cannot_write_ignores_a_number_that_samplers_do_not_know() -> Result {
    for_each_seed(seeds(1), |seed| {
        let cluster = SamplingCluster::start(seed, Layout::Storing, Settings::USUAL)?;
        let (world, key) = (&cluster.world, "vivace_sampler=routing.json");
        let bucket = &world.cluster.bucket;
        bucket.inject(Fault::new(Operation::Put, key, Effect::Refused, u64::MAX));
        bucket.insert(key, "[[0,3]]");
        world.go_on(Duration::from_secs(25))?;
        let clients = world.clients.clone();
        world.call(async move { clients.deliver_new_traces(30).await })?;
        assert!(cluster.spans.records(2).is_empty());
        world.verify().map(drop)
    })
}
