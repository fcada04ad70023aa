//! The process: what the command line asks for, and the exit code.

use std::fmt::Display;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;

use vivace_cli::doctor::UnflushedBlocks;
use vivace_config::blocks::process::DiskDriver;
use vivace_config::blocks::server::{LogFormat, LogLevel};
use vivace_config::tenant::SINGLE_TENANT;
use vivace_config::text::{self, TextError};
use vivace_config::{
    Command, Config, Error as ConfigError, Invocation, Loaded, Source, load_with_overlays,
};
use vivace_distributor::kafka_receiver::KafkaReceivers;
use vivace_shards::runtime::{self, Cpus, Plan};
use vivace_shards::{BoxError, shutdown};

use crate::cluster::Clients;
use crate::listeners::{avoid_ports_in_use, plan, refuse_ports_in_use};
use crate::logging::{self, Format};
use crate::process::{Given, Process};
use crate::target::Target;
use crate::{
    backend_command, block_command, gateway_command, metrics, settings, start, tls, tool_commands,
    version,
};

/// Does what the arguments (without the program's name) ask for, and gives the exit code.
pub fn main(arguments: &[String]) -> ExitCode {
    match arguments.split_first().map(|(a, rest)| (a.as_str(), rest)) {
        Some(("block", rest)) => return block_command::run(rest),
        Some(("backend", rest)) => return backend_command::run(rest),
        Some(("sampling", rest)) => return tool_commands::sampling(rest),
        Some(("gateway", rest)) => return gateway_command::run(rest),
        Some(("query", rest)) => return vivace_cli::query(rest).into(),
        Some(("import", rest)) => return vivace_cli::import(rest).into(),
        Some(("compare", rest)) => return vivace_cli::compare(rest).into(),
        Some(("vulture", rest)) => return vivace_cli::vulture(rest).into(),
        Some(("demo", rest)) => return tool_commands::demo(rest),
        Some(("doctor", rest)) => return tool_commands::doctor(rest),
        Some(("plan", rest)) => return tool_commands::plan(rest),
        _ => {}
    }
    match Command::parse(arguments) {
        Ok(Command::Help(text)) => print(&text),
        Ok(Command::Version) => print(&version::text()),
        Ok(Command::Health { url }) => health(&url),
        Ok(Command::Run(invocation)) => run(&with_default_file(invocation)),
        Err(error) => fail_config(&error),
    }
}

/// Without `-config.file`, the file is the one that `VIVACE_CONFIG_FILE` names: an image has a default that its arguments don't replace.
pub fn with_default_file(mut invocation: Invocation) -> Invocation {
    let named = std::env::var("VIVACE_CONFIG_FILE").ok();
    invocation.config_file = (invocation.config_file).or(named.filter(|path| !path.is_empty()));
    invocation
}

/// Parses the arguments of a subcommand. On an error or `--help` it prints the text, and returns the exit code.
pub fn parse_arguments<T: clap::Parser>(name: &str, arguments: &[String]) -> Result<T, ExitCode> {
    let all = std::iter::once(name).chain(arguments.iter().map(String::as_str));
    T::try_parse_from(all).map_err(|error| {
        let _ = error.print();
        ExitCode::from(if error.use_stderr() { 2 } else { 0 })
    })
}

/// Prints the output of a subcommand, or its error.
pub fn finish(outcome: Result<String, impl Display>) -> ExitCode {
    match outcome {
        Ok(text) => print(&text),
        Err(error) => {
            complain(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

fn print(text: &str) -> ExitCode {
    // Whoever closed the pipe has read enough.
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

pub fn complain(text: &str) {
    // There is nobody left to tell.
    let _ = writeln!(std::io::stderr(), "{}", text.trim_end());
}

fn fail_config(error: &ConfigError) -> ExitCode {
    complain(&error.to_string());
    if let ConfigError::Usage { usage, .. } = error {
        complain(usage);
    }
    ExitCode::from(error.exit_code())
}

fn run(invocation: &Invocation) -> ExitCode {
    let loaded = match load_config(invocation) {
        Ok(loaded) => loaded,
        Err(LoadError::Config(error)) => return fail_config(&error),
        Err(error) => {
            complain(&error.to_string());
            return ExitCode::FAILURE;
        }
    };
    let advice = match vivace_policy_store::check_config(&loaded.config, invocation.last_file()) {
        Ok(advice) => advice,
        Err(problems) => return fail_config(&ConfigError::Invalid(problems)),
    };
    if invocation.verify {
        // Most useful sets get some advice, so it does not fail the check.
        for note in advice {
            complain(&format!("note: {note}"));
        }
        // The configuration is right all the same, and Tempo may still be running.
        for blocks in UnflushedBlocks::find(&loaded.config) {
            complain(&format!("note: {blocks}; {}", UnflushedBlocks::REMEDY));
        }
        return verify(loaded, invocation.expand_env);
    }
    let server = &loaded.config.server;
    let level = match server.log_level {
        LogLevel::Debug => "debug",
        LogLevel::Info => "info",
        LogLevel::Warn => "warn",
        LogLevel::Error => "error",
    };
    let format = match server.log_format {
        LogFormat::Logfmt => Format::Logfmt,
        LogFormat::Json => Format::Json,
    };
    // Dropped last: it writes the lines that still wait.
    let _lines = logging::start(level, format);
    if !loaded.warnings.is_empty() {
        tracing::warn!(msg = "-- CONFIGURATION WARNINGS --");
        for warning in &loaded.warnings {
            tracing::warn!(msg = warning.message, explain = warning.explain);
        }
    }
    if let Some(note) = &loaded.variables_note {
        tracing::warn!(msg = note.message);
    }
    if loaded.is_log_left_behind {
        tracing::warn!(
            msg = "the ingest log is not under storage.trace.wal.path, because a log exists at its built-in path; set ingest_log.embedded.path, and move the folder there while the server is stopped",
            path = loaded.config.ingest_log_path()
        );
    }
    for blocks in UnflushedBlocks::find(&loaded.config) {
        tracing::warn!(msg = blocks.to_string(), fix = UnflushedBlocks::REMEDY);
    }
    vivace_storage::warn_if_read_only_bucket_is_missing(&loaded.config);
    let given = Given {
        expand_env: invocation.expand_env,
        has_retention: loaded.has_retention,
        has_block_bytes: loaded.has_block_bytes,
    };
    match serve(Arc::new(loaded.config), given) {
        Ok(()) => {
            tracing::info!(msg = "Tempo stopped");
            ExitCode::SUCCESS
        }
        Err(error) => {
            // Documented line: it keeps its older keys.
            tracing::error!(msg = "error running Tempo", err = %vivace_cli::doctor::with_owners(error.to_string()));
            ExitCode::FAILURE
        }
    }
}

/// Says everything that there is to say of a configuration. What is wrong and warnings make it fail.
fn verify(loaded: Loaded, expand_env: bool) -> ExitCode {
    let (mut warnings, mut notes) = (loaded.warnings, loaded.notes);
    let mut problems = Vec::new();
    match vivace_tenants::check(
        &loaded.config,
        expand_env,
        vivace_policy_store::check_overrides,
    ) {
        Ok(tenants) => {
            warnings.extend(tenants.warnings);
            notes.extend(tenants.notes);
        }
        Err(error) => problems.push((error.to_string(), error.is_absence())),
    }
    let tls = tls::problems(&loaded.config).into_iter();
    problems.extend(tls.map(|error| (error.to_string(), error.is_missing_file())));
    let target = Target::of(&loaded.config);
    let tls = Clients::problems(&loaded.config, target).into_iter();
    problems.extend(tls.map(|error| (error.to_string(), error.is_missing_file())));
    problems.extend(crate::gate::problems(&loaded.config, target));
    if target.receives() {
        let errors = vivace_distributor::forwarders::ForwarderSettings::problems(&loaded.config);
        problems.extend(errors.map(|error| (error.to_string(), error.is_missing_file)));
    }
    if target.samples() {
        problems.extend(vivace_sampler_io::SamplingState::problem(&loaded.config));
    }
    if let Err(error) = vivace_cache::Caches::check(&loaded.config.cache) {
        problems.push((error.to_string(), error.is_missing_file()));
    }
    if let Err(problem) =
        vivace_metrics_generator_io::configured_endpoints(&loaded.config.metrics_generator)
    {
        problems.push((problem, false));
    }
    if loaded.config.runtime.disk == DiskDriver::Glommio && !cfg!(feature = "glommio") {
        let problem = "runtime.disk: this binary was built without glommio: build it with `--features glommio`, or choose auto, io_uring or pwrite";
        problems.push((problem.to_owned(), false));
    }
    let mut is_usable = true;
    for (problem, is_absence) in problems {
        if is_absence {
            complain(&format!(
                "note: {problem}: it is not checked, and must be there at start"
            ));
        } else {
            complain(&problem);
            is_usable = false;
        }
    }
    let other_notes = loaded.receivers_note.iter().chain(&loaded.variables_note);
    for note in notes.iter().chain(other_notes) {
        complain(&format!("note: {note}"));
    }
    for warning in &warnings {
        complain(&format!("warning: {warning}"));
    }
    if !is_usable || !warnings.is_empty() {
        return ExitCode::FAILURE;
    }
    print(if notes.is_empty() {
        "the configuration is valid, without warnings\n"
    } else {
        "the configuration is valid; some of its keys have no effect here, and need none\n"
    })
}

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("failed parsing config: failed to read configFile {path}: {source}")]
    File {
        path: String,
        source: std::io::Error,
    },
    #[error("failed parsing config: {path}: {source}")]
    Text { path: String, source: TextError },
    #[error(transparent)]
    Config(#[from] ConfigError),
}

/// A file of text, however it was saved.
fn read_text(path: &str) -> Result<String, LoadError> {
    let bytes = std::fs::read(path).map_err(|source| LoadError::File {
        path: path.to_owned(),
        source,
    })?;
    let text = text::decode(&bytes).map_err(|source| LoadError::Text {
        path: path.to_owned(),
        source,
    })?;
    Ok(text.into_owned())
}

/// The configuration that the flags name, or what is wrong with it. It blocks on files, so it runs before the shards start.
pub fn load_config(invocation: &Invocation) -> Result<Loaded, LoadError> {
    let paths = || invocation.config_file.iter().chain(&invocation.overlays);
    let texts: Vec<String> = paths()
        .map(|path| read_text(path))
        .collect::<Result<_, _>>()?;
    let mut sources = paths()
        .zip(&texts)
        .map(|(name, text)| Source { name, text });
    let file = invocation.config_file.as_ref().and_then(|_| sources.next());
    let (overlays, env) = (Vec::from_iter(sources), |name: &str| {
        std::env::var(name).ok()
    });
    let mut loaded = load_with_overlays(invocation, file, &overlays, &env)?;
    if loaded.config.read_only {
        vivace_storage::forbid_writes();
    }
    loaded.move_log_with_wal(|folder| match std::fs::read_dir(folder) {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    })?;
    vivace_backend_scheduler::fit_logs_to_volume(&mut loaded);
    Ok(loaded)
}

/// Runs until the process is asked to stop.
fn serve(config: Arc<Config>, given: Given) -> Result<(), BoxError> {
    let (process, plan) = prepare(config, given)?;
    shutdown::on_termination_signals()?;
    run_shards(process, plan)
}

/// Everything before the shards start.
pub fn prepare(config: Arc<Config>, given: Given) -> Result<(Process, Plan), BoxError> {
    let mut listeners = plan(&config)?;
    if config.read_only {
        avoid_ports_in_use(&mut listeners);
    }
    refuse_ports_in_use(&listeners)?;
    tracing::info!(
        msg = "Starting Tempo",
        version = version::TEMPO_VERSION,
        vivace = version::VIVACE_VERSION,
        target = config.target,
    );
    for listener in &listeners {
        tracing::info!(msg = "server listening on addresses", name = listener.name, address = %listener.address);
    }
    for key in tls::unused_client_cas(&config.server) {
        tracing::warn!(
            key,
            "a client CA is set without client_auth_type, so clients without a certificate are accepted; for mTLS set client_auth_type: RequireAndVerifyClientCert"
        );
    }
    metrics::announce(SINGLE_TENANT, &config.target);
    let plan = settings::shards(&config, Cpus::of_process());
    let shards = plan.shards;
    tracing::info!(msg = "shards", shards, pinned = plan.pinned, why = %plan);
    metrics::announce_cpus(&plan)?;
    if let Some(limit) = runtime::raise_open_files_limit() {
        tracing::debug!(msg = "limit of open files", limit);
    }
    let seed = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), shards);
    let mut process = Process::new(config, given, shards, listeners, seed)?;
    process.distributor.kafka_receivers = Arc::new(KafkaReceivers::start(&process.config)?);
    Ok((process, plan))
}

/// Runs until the shutdown signal of the process is set.
pub fn run_shards(process: Process, plan: Plan) -> Result<(), BoxError> {
    let process = Arc::new(process);
    let runtime = settings::runtime(&process.config, plan, process.memory.budget);
    let all = Arc::clone(&process);
    let outcome = runtime::run(runtime, move || start::run(Arc::clone(&all)));
    if let Some((module, why)) = process.modules.failure() {
        // Documented line: it keeps its older keys.
        tracing::error!(msg = "module failed", module, err = why);
    }
    Ok(outcome?)
}

/// `-health`: one GET, for container health checks.
fn health(url: &str) -> ExitCode {
    match vivace_cli::health_check(url) {
        Ok((status, _)) if (200..300).contains(&status) => print("Tempo is healthy\n"),
        Ok((status, body)) => {
            complain(&format!(
                "Tempo is unhealthy: status {status}: {}",
                body.trim_end()
            ));
            ExitCode::FAILURE
        }
        Err(error) => {
            complain(&format!("Health check failed: {error}"));
            ExitCode::FAILURE
        }
    }
}
