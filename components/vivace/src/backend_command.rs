//! `vivace backend`: jobs on blocks, asked of a running server or done here.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use vivace_api_client::{Credentials, read_token};
use vivace_backend_scheduler::grpc::SchedulerGrpcClient;
use vivace_backend_scheduler::{Criteria, Submitted, redaction_report};
use vivace_backend_worker::offline::{OfflineRequest, OfflineWork};
use vivace_cli_files::blocks::split_flags;
use vivace_config::tenant::SINGLE_TENANT;
use vivace_model::TraceId;
use vivace_querier_io::addresses_of;
use vivace_shards::dns::host_of;
use vivace_shards::grpc::client::Client as Connection;
use vivace_shards::http::client::{Client as HttpClient, ClientOptions, Version};
use vivace_shards::tls::{self, ClientKeys};
use vivace_shards::{BoxError, runtime};

use crate::block_command;
use crate::command::{complain, finish, parse_arguments};
use crate::offline;

/// A scheduler answers once the redaction is durable. While Kafka is down, that takes about a minute.
const PATIENCE: Duration = Duration::from_secs(120);

/// Compaction, retention and redaction of blocks.
///
/// `jobs`, `flush` and `redact` call a running server. `blocks`, `compact`, `repair` and `retention` work offline, on the bucket that is configured
/// with any flag of `vivace` itself:
///
///   vivace backend compact --config.file=vivace.yaml --dry-run
#[derive(Debug, Parser)]
#[command(
    name = "vivace backend",
    disable_help_subcommand = true,
    verbatim_doc_comment
)]
struct Arguments {
    #[command(flatten)]
    credentials: Credentials,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Shows jobs and the compaction backlog.
    Jobs {
        /// The HTTP address of the server, of the backend scheduler, or of a gateway in front of it.
        #[arg(long, default_value = "http://localhost:3200", value_name = "URL")]
        server: String,
        /// Print JSON instead of tables.
        #[arg(long)]
        json: bool,
    },
    /// Puts every span that has been acknowledged so far into blocks that Tempo lists, and waits until that is done.
    ///
    /// Run it before you go back to Tempo, or give up a disk. After a flush, a single process flushes once more when it is stopped.
    Flush {
        /// The HTTP address of the server, of the backend scheduler, or of a gateway in front of it.
        #[arg(long, default_value = "http://localhost:3200", value_name = "URL")]
        server: String,
        /// How long to wait. The exit code is 1 if the flush is not complete by then.
        #[arg(long, default_value = "30m", value_name = "DURATION", value_parser = humantime::parse_duration)]
        timeout: Duration,
    },
    /// Removes traces of a tenant: from query results immediately, and from all blocks in the background.
    ///
    /// Without --apply this is a dry run: it prints how many traces match. With --ca-file or --cert-file it uses TLS.
    Redact(Redact),
    /// Lists blocks: format, level, time range, traces, size, and whether they are marked as compacted.
    #[command(override_usage = "vivace backend blocks --config.file=FILE [OPTIONS]")]
    Blocks {
        /// Only this tenant (default: all tenants).
        #[arg(long)]
        tenant: Option<String>,
        /// Print JSON instead of a table.
        #[arg(long)]
        json: bool,
    },
    /// Compacts small blocks into larger ones, as a server would, until nothing is left to compact.
    ///
    /// It also rewrites all vParquet3 blocks, which searches cannot read.
    /// No backend scheduler may be active on this bucket; one that starts waits until the command has finished.
    /// The command is safe to interrupt, and resumes when it is run again.
    #[command(override_usage = "vivace backend compact --config.file=FILE [OPTIONS]")]
    Compact(Here),
    /// Rewrites the blocks whose meta starts in 1970, which makes Tempo's metrics queries fail.
    ///
    /// Vivace 0.4 and 0.5 have written such metas. A running server repairs them itself; this command is for a bucket that only
    /// Tempo uses. Tempo may keep running, but no backend scheduler of Vivace may be active on this bucket.
    #[command(override_usage = "vivace backend repair --config.file=FILE [OPTIONS]")]
    Repair(Here),
    /// Applies block retention and the retention policies of tenants.
    ///
    /// Blocks are marked, then deleted after backend_worker.compaction.compacted_block_retention, by a server or by the next run of
    /// this command. No backend scheduler may be active on this bucket.
    #[command(override_usage = "vivace backend retention --config.file=FILE [OPTIONS]")]
    Retention(Here),
}

#[derive(Debug, Args)]
struct Here {
    /// Only this tenant (default: all tenants).
    #[arg(long)]
    tenant: Option<String>,
    /// Print the plan without changing anything.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
struct Redact {
    /// The gRPC address of the server.
    #[arg(long, default_value = "localhost:9095", value_name = "HOST:PORT")]
    server: String,
    /// The tenant that owns the traces.
    #[arg(long, default_value = SINGLE_TENANT)]
    tenant: String,
    /// A trace ID in hex; can be repeated.
    #[arg(
        long = "trace-id",
        value_name = "ID",
        required_unless_present = "query"
    )]
    trace_ids: Vec<String>,
    /// Select all traces that match this TraceQL query, such as '{ span.user.id = "17" }'.
    #[arg(long, conflicts_with = "trace_ids")]
    query: Option<String>,
    #[command(flatten)]
    range: vivace_cli::RedactionRange,
    /// Remove the traces. This cannot be undone.
    #[arg(long)]
    apply: bool,
}

/// Does what the arguments after `backend` ask for.
pub fn run(arguments: &[String]) -> ExitCode {
    let (flags, rest) = split_flags(arguments);
    let (command, credentials) = match parse_arguments::<Arguments>("vivace backend", &rest) {
        Ok(arguments) => (arguments.command, arguments.credentials),
        Err(code) => return code,
    };
    let here = |work, wanted: &Here| {
        offline::run(
            &flags,
            OfflineRequest {
                work,
                tenant: wanted.tenant.clone(),
                dry_run: wanted.dry_run,
            },
        )
    };
    let done = match &command {
        Command::Jobs { .. } | Command::Flush { .. } | Command::Redact(_) if !flags.is_empty() => {
            Err(format!(
                "{} does not apply to this command: use --server to select the server",
                flags[0]
            )
            .into())
        }
        Command::Jobs { server, json } => {
            vivace_cli::status_page(server, "backendscheduler", &credentials, *json)
                .map_err(BoxError::from)
        }
        Command::Flush { server, timeout } => {
            vivace_cli::flush(server, &credentials, *timeout).map_err(BoxError::from)
        }
        Command::Redact(wanted) => redact(wanted, &credentials),
        Command::Blocks { tenant, json } => return blocks(&flags, tenant.as_deref(), *json),
        Command::Compact(wanted) => here(OfflineWork::Compact, wanted),
        Command::Repair(wanted) => here(OfflineWork::Repair, wanted),
        Command::Retention(wanted) => here(OfflineWork::Retention, wanted),
    };
    finish(done)
}

/// As `vivace block list` does it.
fn blocks(flags: &[String], tenant: Option<&str>, json: bool) -> ExitCode {
    if flags.is_empty() {
        complain("no bucket is configured: add --config.file=FILE");
        return ExitCode::FAILURE;
    }
    let mut arguments = flags.to_vec();
    arguments.push("list".to_owned());
    arguments.extend(tenant.map(str::to_owned));
    arguments.extend(json.then(|| "--json".to_owned()));
    block_command::run(&arguments)
}

fn redact(wanted: &Redact, credentials: &Credentials) -> Result<String, BoxError> {
    if ["http://", "https://"]
        .iter()
        .any(|scheme| wanted.server.starts_with(scheme))
    {
        return Err(format!(
            "--server {}: redact needs the server's gRPC address as HOST:PORT (port 9095 by default), not its HTTP URL",
            wanted.server
        )
        .into());
    }
    let criteria = match &wanted.query {
        Some(query) => Criteria::Query {
            text: query.clone(),
            window: wanted.range.window()?,
        },
        None => {
            let ids = wanted.trace_ids.iter().map(|text| {
                let id = TraceId::from_hex(text);
                let id = id.map_err(|error| format!("invalid trace ID {text:?}: {error}"))?;
                Ok::<_, String>(id.0)
            });
            Criteria::TraceIds(ids.collect::<Result<_, _>>()?)
        }
    };
    let submitted = submit(
        &wanted.server,
        &wanted.tenant,
        credentials,
        criteria,
        !wanted.apply,
    )?;
    Ok(redaction_report(
        &submitted,
        &wanted.tenant,
        wanted.query.as_deref(),
        wanted.apply,
    ))
}

fn submit(
    server: &str,
    tenant: &str,
    credentials: &Credentials,
    criteria: Criteria,
    dry_run: bool,
) -> Result<Submitted, BoxError> {
    let token = read_token(credentials.token_file.as_deref())?;
    let keys = ClientKeys {
        ca_path: credentials.ca_file.as_deref().unwrap_or_default(),
        cert_path: credentials.cert_file.as_deref().unwrap_or_default(),
        key_path: credentials.key_file.as_deref().unwrap_or_default(),
        ..ClientKeys::default()
    };
    let mut options = ClientOptions::new(Version::Http2);
    if !keys.files().is_empty() {
        let client = tls::Client::new(&keys).map_err(|error| error.source)?;
        options.tls = Some((client.config.clone(), client.name_of(host_of(server))?));
    }
    let authorization = token.map(|token| http::HeaderValue::try_from(format!("Bearer {token}")));
    let authorization = authorization.transpose()?;
    let (server, tenant) = (server.to_owned(), tenant.to_owned());
    let submit = move || async move {
        let addresses = addresses_of(&server).await?;
        let address = *addresses
            .first()
            .ok_or("the server name resolves to no address")?;
        let connection = HttpClient::connect_with(address, options).await;
        let connection = connection.map_err(|error| error.to_string())?;
        let client = SchedulerGrpcClient::new(Connection::new(connection), PATIENCE);
        let client = client.with_authorization(authorization).counting_traces();
        let submitted = client.redact(&tenant, &criteria, dry_run).await;
        submitted.map_err(|status| status.message.to_string())
    };
    let answer = offline::on_one_shard(runtime::Config::default(), submit)?;
    Ok(answer.ok_or("the server did not respond")??)
}
