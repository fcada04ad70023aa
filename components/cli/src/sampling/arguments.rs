//! The command line.

use std::path::PathBuf;

use clap::{Args, Parser};

/// Commands for tail sampling.
#[derive(Debug, Parser)]
#[command(name = "vivace sampling", bin_name = "vivace sampling")]
pub enum Command {
    /// Show what a policy set would keep of OTLP files, by policy. Needs no server.
    Test(Test),
}

#[derive(Debug, Args)]
pub struct Test {
    /// YAML or JSON: a configuration of Vivace or of an OpenTelemetry Collector, a tail_sampling block, a policy set, or a list of policies
    #[arg(value_name = "POLICIES")]
    pub policies: PathBuf,
    /// OTLP, Jaeger or Zipkin spans, in any format that `vivace import` reads. - is standard input
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// Also list each trace with its decision and policy
    #[arg(long)]
    pub traces: bool,
    /// The processor or tenant to use, if POLICIES has several
    #[arg(long, value_name = "NAME")]
    pub select: Option<String>,
    /// Meaning of a top-level invert_match: veto (Collectors before 0.144) or vote (later ones)
    #[arg(long, value_parser = ["veto", "vote"])]
    pub inverted: Option<String>,
    /// Replace ${VAR} and ${env:VAR} in POLICIES by environment variables
    #[arg(long)]
    pub expand_env: bool,
    /// Truncate attributes to this size, as the server does; 0 means no limit [default: that of the configuration in POLICIES, or 2048]
    #[arg(long, value_name = "BYTES")]
    pub max_attribute_bytes: Option<usize>,
}
