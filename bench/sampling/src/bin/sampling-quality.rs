//! Prints the tables of README.md.

use clap::Parser as _;
use vivace_sampling_bench::{Arguments, Result, run};

/// As in the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let results = run(&arguments)?;
    println!("{results}");
    if arguments.details {
        println!("{}", results.details().join("\n"));
    }
    Ok(())
}
