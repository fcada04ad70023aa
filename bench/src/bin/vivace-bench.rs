//! All scenarios in one command: see bench/README.md.

use std::process::ExitCode;

use clap::Parser;
use vivace_bench::scenario::{Error, Machine, Options, deciding, rewrite, run};

fn main() -> ExitCode {
    match work(&Options::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("vivace-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

/// One line of JSON to standard output, figures to the file.
fn work(options: &Options) -> Result<(), Error> {
    let machine = Machine::this(options);
    let summaries = run(options)?;
    let line = serde_json::to_string(&summaries);
    println!(
        "{}",
        line.map_err(|error| Error::Failed(error.to_string()))?
    );
    match &options.results {
        Some(path) => rewrite(
            path,
            &machine,
            &deciding(std::env::args().skip(1)),
            &summaries,
        ),
        None => Ok(()),
    }
}
