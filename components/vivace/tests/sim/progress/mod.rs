//! PROGRESS: with little memory and one fault that never ends, writes and reads are accepted, blocks are built and merged, and expired
//! data is deleted, each within a bound.
//!
//! The seed chooses the fault, the number of shards, and whether a trace is redacted. `VIVACE_SIM_SEED` replays one world, and
//! `RUST_LOG=info` then prints its log.

mod checker;
mod split_traces;
mod world;

use vivace_testkit::seeds;

use self::world::PermanentFault;
use crate::common::Result;

#[test]
fn one_permanent_fault_stops_no_other_work() -> Result {
    let _log = crate::deletion::DoneLines::default().watch();
    let (faults, mut failed) = (PermanentFault::ALL, Vec::new());
    for seed in seeds(faults.len() as u64) {
        let fault = faults[seed as usize % faults.len()];
        let violations = world::run(seed, fault).unwrap_or_else(|error| vec![error.to_string()]);
        let named = |violation| format!("VIVACE_SIM_SEED={seed}, {fault:?}: {violation}");
        failed.extend(violations.iter().map(named));
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}
