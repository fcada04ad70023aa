//! Sequences that one process and a cluster have to get right alike.

use std::time::Duration;

use super::books::Kind;
use super::world::{SETTLED, Settings, World};
use crate::common::Result;

/// A trace stays undecided while it is redacted, and recent for longer than its blocks take.
pub const FOR_REDACTIONS: Settings = Settings {
    is_configured: true,
    wait: 20,
    recent: 400,
};

/// And a little more.
const A_MINUTE: Duration = Duration::from_secs(75);

/// Kills the members whose names begin so, and starts them after a time.
fn restart(world: &World, name: &'static str, away: Duration) -> Result {
    let cluster = &world.cluster;
    cluster.named(name).for_each(|one| cluster.kill(one));
    world.go_on(away)?;
    cluster.named(name).for_each(|one| cluster.start(one));
    Ok(())
}

/// A late error is acknowledged, and its sampler is away for longer than `recent` before it is due.
pub fn late_error_before_a_long_outage(world: &World, sampler: &'static str) -> Result {
    let trace = world.begin(Kind::Ordinary)?;
    world.go_on(SETTLED)?;
    world.deliver(trace, Kind::Error)?;
    let away = Duration::from_secs(u64::from(world.settings.recent) + 30);
    restart(world, sampler, away)?;
    assert_eq!(world.verify()?[&0].weight, 0.0);
    Ok(())
}

/// Only the decision log knows that the trace was kept when its late span comes.
pub fn late_span_after_a_restart(world: &World, sampler: &'static str) -> Result {
    let trace = world.begin(Kind::Error)?;
    world.go_on(Duration::from_secs(world.settings.recent.into()))?;
    // Steps whose floor is above its record.
    world.load(15)?;
    world.verify()?;
    world.go_on(SETTLED)?;
    restart(world, sampler, SETTLED)?;
    world.deliver(trace, Kind::Ordinary)?;
    world.verify().map(drop)
}

/// Samplers crash in the step of a pin, and right after its acknowledgement. Later spans follow, also after a late error.
pub fn pinned_traces_are_whole(world: &World, sampler: &'static str) -> Result {
    let cluster = &world.cluster;
    for io_step in 1..=8 {
        let dropped = world.begin(Kind::Ordinary)?;
        world.deliver(dropped, Kind::Ordinary)?;
        world.go_on(SETTLED)?;
        (cluster.named(sampler)).for_each(|one| cluster.sim.crash_at_io(one.process, io_step));
        world.try_pin(dropped)?;
        restart(world, sampler, Duration::ZERO)?;
        world.pin(dropped, 200)?;
        let undecided = world.begin(Kind::Ordinary)?;
        world.pin(undecided, 200)?;
        restart(world, sampler, world.some(3))?;
        world.deliver(dropped, Kind::Ordinary)?;
        world.verify()?;
        world.deliver(undecided, Kind::Error)?;
        world.verify()?;
    }
    // The pin outlives the recent spans.
    let trace = world.begin(Kind::Ordinary)?;
    world.pin(trace, 200)?;
    world.go_on(Duration::from_secs(world.settings.recent.into()))?;
    world.load(15)?;
    world.verify()?;
    restart(world, sampler, SETTLED)?;
    world.deliver(trace, Kind::Ordinary)?;
    world.verify_blocks(Duration::from_secs(90)).map(drop)
}

/// Dropped, undecided and pinned traces are redacted. Pins and errors come for them during the redaction, after it, and after a restart.
/// Older dropped traces are not redacted, and late errors bring them back whole.
pub fn redacted_traces_stay_away(world: &World, sampler: &'static str, port: u16) -> Result {
    let begin = |kinds: [Kind; 3]| -> Result<Vec<usize>> {
        kinds.into_iter().map(|kind| world.begin(kind)).collect()
    };
    let bystanders = [begin([Kind::Ordinary; 3])?, begin([Kind::Ordinary; 3])?].concat();
    let dropped = begin([Kind::Ordinary; 3])?;
    let pinned = world.begin(Kind::Ordinary)?;
    let kept = world.begin(Kind::Error)?;
    world.verify()?;
    // In a cluster the kept trace is in a fresh block now, which workers don't list yet.
    let undecided = begin([Kind::Error, Kind::Ordinary, Kind::SlowRoot])?;
    world.pin(pinned, 200)?;
    world.pin(undecided[1], 200)?;
    let all = [&dropped[..], &undecided, &[kept, pinned]].concat();
    all.iter().try_for_each(|trace| world.find(*trace))?;

    let batch = world.redact(port, &all)?;
    all.iter().try_for_each(|trace| world.find(*trace))?;
    all.iter().try_for_each(|trace| world.pin(*trace, 404))?;
    for trace in [dropped[0], undecided[0]] {
        world.deliver(trace, Kind::Error)?;
        // It is removed or stays, depending on when it is due.
        (world.books().spans.last_mut().ok_or("no span")?).is_excused = true;
    }
    let is_pending = || {
        let objects = world.cluster.bucket.objects();
        let pending = objects.get("vivace_redactions.json");
        pending.is_some_and(|json| String::from_utf8_lossy(json).contains(&batch))
    };
    world.go_on(Duration::from_secs(200))?;
    assert!(is_pending());
    restart(world, sampler, Duration::ZERO)?;
    for trace in bystanders {
        world.deliver(trace, Kind::Error)?;
    }
    world.verify()?;
    // The spans expire. Then a single process waits as long again for the files that it overwrites.
    for _ in 0..180 {
        if is_pending() {
            world.go_on(SETTLED)?;
        }
    }
    assert!(!is_pending(), "the redaction does not end");
    // A scheduler that crashes before it has stored the end does the redaction again.
    world.go_on(A_MINUTE)?;

    for at in [1, 2] {
        world.pin(dropped[at], 404)?;
        world.deliver(dropped[at], Kind::Error)?;
        world.deliver(undecided[at], Kind::Error)?;
        world.verify()?;
        restart(world, sampler, SETTLED)?;
        all.iter().try_for_each(|trace| world.find(*trace))?;
    }
    world.verify_blocks(Duration::from_secs(90)).map(drop)
}
