//! GONE, by the files: a redacted trace is in no answer from the acknowledgement on, and redacted, dropped and expired spans end up in no
//! file of any disk and in no object. Each span carries a marker for that. Every redaction is released, and no other span is lost.
//!
//! The seed chooses the deployment mode, its settings and the story. Not searched are Kafka's records, and the queues of the metrics
//! generator, which are real files with a real clock.
//!
//! `VIVACE_SIM_SEEDS` sets how many worlds, `VIVACE_SIM_FIRST` with which one they begin, `VIVACE_SIM_SEED` replays the one that a failure
//! names, and says what happens in it; with `RUST_LOG=info` also what the processes log.

mod deployment;
mod ledger;
mod log;
mod oracle;
mod scan;
mod sequences;
mod story;
mod world;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use vivace_block::keys;
use vivace_testkit::seeds;

use self::deployment::{Mode, Setup};
pub use self::log::DoneLines;
use self::scan::{Medium, Place, scan_bucket};
use self::story::Story;
pub use self::world::submit;
use self::world::{MINUTE, Violation, World};
use crate::common::Result;
use crate::sampling::books::PLAIN;

const WORLDS: u64 = 24;

/// What the worlds of one mode have come to.
#[derive(Debug, Default)]
struct Tally {
    worlds: u32,
    time: Duration,
    answers: usize,
    violations: BTreeMap<Violation, u32>,
}

/// Returns whether all was right.
fn world(seed: u64, setup: Setup, tally: &mut Tally) -> Result<bool> {
    let world = World::start(seed, setup)?;
    world.base.tell(setup);
    let mut story = Story::new(&world);
    if let Err(error) = story.run().and_then(|()| oracle::settle(&world)) {
        world.report(Violation::Aborted, error.to_string());
    }
    tally.answers += world.answers.get();
    let violations = world.violations.take();
    for (violation, what) in &violations {
        *tally.violations.entry(*violation).or_default() += 1;
        let steps = story.steps.join(" ");
        println!("VIVACE_SIM_SEED={seed}: {violation:?} {what}; {setup:?}; {steps}");
    }
    Ok(violations.is_empty())
}

#[test]
fn what_is_deleted_is_in_no_answer_and_no_file() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let (mut tallies, mut failed) = (BTreeMap::<Mode, Tally>::new(), Vec::new());
    for seed in seeds(WORLDS) {
        let (setup, began) = (Setup::of(seed), Instant::now());
        let tally = tallies.entry(setup.mode).or_default();
        if !world(seed, setup, tally).map_err(|error| format!("VIVACE_SIM_SEED={seed}: {error}"))? {
            failed.push(seed);
        }
        tally.worlds += 1;
        tally.time += began.elapsed();
    }
    println!("{tallies:?}");
    if !failed.is_empty() {
        return Err(format!("these seeds have failed: {failed:?}").into());
    }
    assert!(tallies.values().all(|tally| tally.answers > 0));
    Ok(())
}

/// The ledger is told of a redaction that the server never got.
#[test]
fn a_trace_that_was_not_deleted_is_found() -> Result {
    let setup = Setup {
        mode: Mode::OneProcess,
        is_sampled: false,
        section: MINUTE,
        ..Setup::of(0)
    };
    let world = World::start(0, setup)?;
    let trace = world.begin(PLAIN, false);
    let span = world.send(trace, false)?;
    world.send(trace, true)?;
    world.note_redaction(&[trace], "never submitted".to_owned(), world.now());
    let id = world.ledger.borrow().traces[trace].id;
    let is_in = |places: &[Place], name: &str, medium| {
        let mut named = places.iter().filter(|place| place.name.contains(name));
        named.any(|place| place.medium == medium && place.spans.contains(&span))
    };

    let places = oracle::scan(&world)?;
    assert!(is_in(&places, "/ingest-log/", Medium::Disk), "{places:?}");
    assert!(places.iter().any(|place| place.ids.contains(&id)));
    world.base.go_on(2 * MINUTE)?;
    let mut objects = world.cluster().bucket.objects();
    let places = scan_bucket(&objects, &[id])?;
    assert!(
        is_in(&places, keys::SIDECAR_PREFIX, Medium::LiveBlock),
        "{places:?}"
    );
    assert!(is_in(&places, keys::DATA, Medium::LiveBlock), "{places:?}");
    assert!(
        is_in(&places, "projection section", Medium::LiveBlock),
        "{places:?}"
    );
    objects.retain(|key, _| !key.ends_with(keys::META));
    let places = scan_bucket(&objects, &[id])?;
    assert!(is_in(&places, keys::DATA, Medium::Orphan), "{places:?}");

    oracle::settle(&world)?;
    let found = world.violations.take();
    for expected in [Violation::Returned, Violation::RedactedInBucket] {
        assert!(found.contains_key(&expected), "{found:?}");
    }
    Ok(())
}
