//! A sampler's clock is stepped forward and corrected, and later the sampler loses Kafka.

use std::time::Duration;

use vivace_kafka::sim::Route;
use vivace_testkit::{for_each_seed, seeds};

use super::world::{Layout, SamplingCluster};
use crate::common::Result;
use crate::sampling::world::Settings;

#[test]
fn a_sampler_whose_clock_was_ahead_still_reports_its_lag() -> Result {
    for_each_seed(seeds(1), |seed| {
        let cluster = SamplingCluster::start(seed, Layout::Storing, Settings::USUAL)?;
        let (world, sim) = (&cluster.world, &cluster.world.cluster.sim);
        let is_complete = || {
            let clients = world.clients.clone();
            world.call(async move { clients.search_once().await })
        };
        let sampler = cluster.samplers().last().ok_or("no sampler")?;
        for skew in [300, 0] {
            sim.set_clock_skew(sampler.process, skew);
            world.go_on(Duration::from_secs(15))?;
        }
        assert!(is_complete()?);
        world.books().expect(|all| all.is_decided_late = true);
        let later = sim.now() + Duration::from_secs(3600);
        cluster.set_kafka_route(sampler, Route::CutUntil(later));
        world.load(30)?;
        assert!(!is_complete()?);
        cluster.set_kafka_route(sampler, Route::ToAll);
        world.verify().map(drop)
    })
}
