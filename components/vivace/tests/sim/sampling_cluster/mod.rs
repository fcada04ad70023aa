//! WHOLE in a cluster, in the simulated world: whoever dies and whatever the two topics of sampling forget, a kept trace has each
//! acknowledged span that Kafka has not lost, with the threshold that was used, and a dropped one has none.
//!
//! All worlds have two sampler gateways, two samplers and a query frontend. Most export to an OTLP endpoint, which may get a span again
//! only after a fault. The others have live stores, block builders and queriers, and each span counts once.
//!
//! `VIVACE_SIM_SEEDS` sets how many worlds, `VIVACE_SIM_FIRST` with which one they begin, `VIVACE_SIM_SEED` replays the one that a failure
//! names, and says what happens in it; with `RUST_LOG=info` also what the processes log.

mod lag;
mod partial_failures;
mod redaction;
mod resends;
mod sequences;
mod troubles;
mod without_bucket;
mod world;

use std::time::Duration;

use vivace_testkit::seeds;
use world::{Layout, SCHEDULER, SamplingCluster};

use crate::common::Result;
use crate::sampling::world::{FLOOR, SETTLED, Settings, Tally};

const TROUBLES: u64 = 3;

fn run(seed: u64, layout: Layout, tally: &mut Tally) -> Result {
    let settings = Settings {
        is_configured: seed.is_multiple_of(2),
        ..Settings::USUAL
    };
    let cluster = SamplingCluster::start(seed, layout, settings)?;
    let world = &cluster.world;
    if seed % 3 == 1 {
        cluster.spans.hide_topic_id();
        cluster.decisions.hide_topic_id();
        // Samplers have seen the ids.
        cluster.samplers().for_each(|one| cluster.restart(one));
    }
    if !settings.is_configured {
        world.under_load(|| {
            world.go_on_for_some(3)?;
            world.change_policies(FLOOR)?;
            world.go_on(SETTLED)
        })?;
        world.calm();
    }
    let mut stored = Default::default();
    for number in 0..TROUBLES {
        if number == TROUBLES - 1 && layout == Layout::Redacting {
            world.redact_under_load(SCHEDULER)?;
        }
        let trouble = troubles::choose(&cluster);
        world.tell(trouble);
        let round = || {
            world.under_load(|| {
                world.go_on_for_some(6)?;
                troubles::happens(&cluster, trouble)?;
                world.go_on_for_some(6)
            })?;
            world.verify()
        };
        stored = round().map_err(|error| format!("{trouble:?}: {error}"))?;
    }
    if layout != Layout::Exporting {
        stored = world.verify_blocks(Duration::from_secs(150))?;
    }
    tally.add(world, &stored);
    Ok(())
}

#[test]
fn whoever_fails_exported_traces_are_whole() -> Result {
    Tally::of(seeds(20), |seed, tally| run(seed, Layout::Exporting, tally))
}

#[test]
fn sampling_goes_on_during_the_shutdown_delay() -> Result {
    let world = SamplingCluster::start(1, Layout::Redacting, Settings::USUAL)?.world;
    crate::shutdown_delay::begin(&world.cluster, "")?;
    world.load(30)?;
    assert!(!world.verify()?.is_empty());
    Ok(())
}

#[test]
fn whoever_fails_stored_traces_are_whole() -> Result {
    Tally::of(seeds(4), |seed, tally| match seed % 4 {
        2 => run(seed, Layout::Redacting, tally),
        _ => run(seed, Layout::Storing, tally),
    })
}
