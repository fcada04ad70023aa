//! `vivace demo`: a server on a temporary folder, and a shop that sends it traces.

mod encode;
mod setup;
mod traffic;

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::pin::pin;

use clap::Parser;
use futures_util::future::{Either, select};
use reqwest::Url;
use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use vivace_config::Config;
use vivace_demo::{INCIDENT_AGE_SECONDS, Shop};
use vivace_shards::{BoxError, shutdown};

use self::setup::Addresses;
use self::traffic::Traffic;
use crate::command::{self, Error, SUCCESS};
use crate::server::parse_url;
use crate::text::clean;

/// Starts a server with two hours of a shop's traces, live traffic, and an incident to find.
///
/// It listens on 127.0.0.1 only, reads no configuration, and keeps its data in a temporary
/// folder in TMPDIR, which is removed at exit.
#[derive(Debug, Parser)]
#[command(name = "vivace demo", verbatim_doc_comment)]
struct Arguments {
    /// The port of the explorer and the query API (default: 3200).
    #[arg(long)]
    port: Option<u16>,
    /// The port of the OTLP/gRPC receiver (default: 4317).
    #[arg(long, value_name = "PORT")]
    otlp_grpc_port: Option<u16>,
    /// The port of the OTLP/HTTP receiver (default: 4318).
    #[arg(long, value_name = "PORT")]
    otlp_http_port: Option<u16>,
    /// Use free ports instead of the default ones.
    #[arg(long)]
    free_ports: bool,
    /// Send span metrics and service graphs to Prometheus, as to http://localhost:9090/api/v1/write.
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    remote_write: Option<Url>,
    /// Make the same trace and span IDs in every run.
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,
    /// Start no server, and write the two hours of traces to a file as OTLP protobuf.
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["port", "otlp_grpc_port", "otlp_http_port", "free_ports", "remote_write"])]
    write: Option<PathBuf>,
}

/// A server that has not started yet.
pub struct Server {
    pub is_ready: Box<dyn Fn() -> bool + Send>,
    /// Returns once the process's shutdown signal has stopped the server.
    pub run: Box<dyn FnOnce() -> Result<(), BoxError>>,
}

/// Makes the server of a configuration.
pub type Prepare = fn(Config) -> Result<Server, BoxError>;

/// Does what the arguments after `demo` ask for, and returns the exit code.
pub fn run(arguments: &[String], prepare: Prepare) -> u8 {
    command::run("vivace demo", arguments, |arguments: Arguments, runtime| {
        match &arguments.write {
            Some(file) => write_history(file, arguments.seed)
                .map_err(|error| format!("failed to write {}: {error}", file.display()))?,
            None => serve_in_temporary_folder(&arguments, prepare, runtime)?,
        }
        Ok(SUCCESS)
    })
}

/// Concatenated requests are one request in protobuf.
fn write_history(path: &Path, seed: Option<u64>) -> io::Result<()> {
    let mut file = File::create(path)?;
    let start = traffic::settled();
    for seconds in traffic::batches(0, start) {
        file.write_all(&encode::request(Shop::new(start, seed), seconds))?;
    }
    Ok(())
}

fn serve_in_temporary_folder(
    arguments: &Arguments,
    prepare: Prepare,
    runtime: &Runtime,
) -> Result<(), Error> {
    let addresses = Addresses::choose(arguments)?;
    let signals = catch_signals(runtime);
    let signals = signals.map_err(|error| format!("failed to handle signals: {error}"))?;
    let folder = tempfile::Builder::new().prefix("vivace-demo-").tempdir();
    let folder = folder.map_err(|error| {
        format!("failed to create a temporary folder: {error}; set TMPDIR to a writable one")
    })?;
    let path = folder.path().to_owned();
    for (number, received) in signals {
        runtime.spawn(stop_on_signal(number, received, path.clone()));
    }
    let config = setup::config(&addresses, &path, arguments.remote_write.as_ref())?;
    let traffic = Traffic::new(addresses.otlp_http, arguments.seed)?;
    let Server { is_ready, run } = prepare(config).map_err(|error| error.to_string())?;
    let greeting = greeting(&addresses, &path);

    let stop = shutdown::signal();
    let (served, sent) = std::thread::scope(|scope| {
        let stop = &stop;
        let sender = scope.spawn(move || {
            let sent = runtime.block_on(async {
                match select(stop.wait(), pin!(traffic.run(&*is_ready, &greeting))).await {
                    Either::Left(_) => Ok(()),
                    Either::Right((error, _)) => Err(error),
                }
            });
            stop.trigger("the demo has ended");
            sent
        });
        let served = run();
        stop.trigger("the server has stopped");
        (served, sender.join())
    });
    served.map_err(|error| error.to_string())?;
    sent.map_err(|_| "internal error: the shop has panicked".to_owned())??;
    let removed = folder.close();
    removed.map_err(|error| format!("failed to remove {}: {error}", path.display()).into())
}

fn catch_signals(runtime: &Runtime) -> io::Result<Vec<(i32, Signal)>> {
    let _entered = runtime.enter();
    let hangup = (!shutdown::ignores_hangup()).then_some(libc::SIGHUP);
    let numbers = [libc::SIGINT, libc::SIGTERM].into_iter().chain(hangup);
    numbers
        .map(|number| Ok((number, signal(SignalKind::from_raw(number))?)))
        .collect()
}

/// The first signal stops the server. A second one does not wait for that, but removes the folder too.
async fn stop_on_signal(number: i32, mut received: Signal, folder: PathBuf) {
    while received.recv().await.is_some() {
        if !shutdown::signal().trigger(format!("signal {number}")) {
            // The server may still be creating files.
            let _is_removed = (0..10).any(|_| std::fs::remove_dir_all(&folder).is_ok());
            std::process::exit(128 + number);
        }
    }
}

fn greeting(addresses: &Addresses, folder: &Path) -> String {
    let Addresses {
        http,
        otlp_grpc,
        otlp_http,
    } = addresses;
    let server = match http.port() {
        setup::HTTP_PORT => String::new(),
        _ => format!(" --server http://{http}"),
    };
    format!(
        "The demo is ready. Open http://{http}

  Explorer and query API  http://{http}
  OTLP/gRPC               {otlp_grpc}
  OTLP/HTTP               http://{otlp_http}
  Data                    {} (removed at exit)

A shop has sent two hours of traces, and sends more each second. Some of its requests
have been slow for {} minutes. To find out why, click \"Why is it slow?\", or run:

  vivace query causes --since 1h --baseline auto{server}

Press Ctrl-C to stop.",
        clean(&folder.to_string_lossy()),
        INCIDENT_AGE_SECONDS / 60,
    )
}
