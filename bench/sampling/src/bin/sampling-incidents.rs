//! Prints the tables of README.md on incidents and causes, and each trial that went wrong.

use clap::Parser as _;
use vivace_sampling_bench::{Result, TrialArguments, run_trials};

/// As in the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<()> {
    println!("{}", run_trials(&TrialArguments::parse())?);
    Ok(())
}
