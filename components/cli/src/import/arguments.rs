//! The arguments of `vivace import`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use reqwest::Url;
use vivace_api_client::Credentials;

use crate::push::Protocol;
use crate::server::parse_url;

/// Sends files of OTLP, Jaeger and Zipkin spans to a server. Formats are detected by content.
///
///   vivace import trace.json exports/
///   curl -s http://jaeger:16686/api/traces/ID | vivace import --shift-to-now
///
/// The exit code is 1 if anything was not imported, and 2 for an invalid command line.
#[derive(Debug, Parser)]
#[command(name = "vivace import", verbatim_doc_comment)]
pub struct Arguments {
    /// Files and folders; - is standard input, which is also the default.
    #[arg(value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// The address of the OTLP receiver.
    #[arg(long, default_value = "http://localhost:4318", value_name = "URL", value_parser = parse_url)]
    pub server: Url,
    /// The OTLP transport (default: grpc for port 4317, else http).
    #[arg(long)]
    pub protocol: Option<Protocol>,
    /// The tenant, sent as X-Scope-OrgID.
    #[arg(long)]
    pub tenant: Option<String>,
    #[command(flatten)]
    pub credentials: Credentials,
    /// Add one offset to all timestamps, so that the last span ends now. Needs room for the spans in TMPDIR.
    #[arg(long)]
    pub shift_to_now: bool,
    /// Give the traces new IDs. Otherwise their spans join the traces that the server has already.
    #[arg(long)]
    pub new_trace_ids: bool,
    /// Traces per second; 0 is unlimited. The default leaves other writers room below a max_traces_per_user of 10000.
    #[arg(long, default_value_t = 1_000, value_name = "N")]
    pub rate: u32,
    /// How long to retry one request during backpressure or an outage.
    #[arg(long, default_value = "5m", value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub retry_for: Duration,
    /// Read and check the files, but send nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Print the summary as JSON.
    #[arg(long)]
    pub json: bool,
    /// Show no progress.
    #[arg(long)]
    pub quiet: bool,
}
