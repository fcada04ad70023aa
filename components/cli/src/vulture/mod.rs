//! `vivace vulture`: the loops that write and check, for ever or once.

mod arguments;
mod checks;
mod ledger;
mod metrics;
mod probe;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{Either, join_all, join4, select};
use prost::Message;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};
use vivace_limits::Backoff;
use vivace_protocol::tempopb::{ResourceSpans, Trace};
use vivace_shards::watch::Watched;

use self::arguments::{Arguments, with_two_dashes};
use self::checks::{Check, Failure, REQUEST_FAILED};
use self::ledger::{Ages, Ledger};
use self::metrics::Metrics;
use self::probe::Probe;
use crate::command::{self, Error, FAILURE, SUCCESS, print, tell};
use crate::limits::{FIRST_BACKOFF, LONGEST_BACKOFF, REMEMBERED_TRACES, REQUEST_TIMEOUT};
use crate::push::Receiver;
use crate::server::{Sender, Server};
use crate::text::{count, hex};
use crate::time::{self, nanos};

/// One trace of so many is written in two requests.
const LONG_WRITE_EVERY: u64 = 4;

/// Does what the arguments after `vivace vulture` ask for, and returns the exit code.
pub fn run(arguments: &[String]) -> u8 {
    let arguments: Vec<_> = arguments
        .iter()
        .map(|argument| with_two_dashes(argument))
        .collect();
    command::run("vivace vulture", &arguments, vulture)
}

fn vulture(arguments: Arguments, runtime: &Runtime) -> Result<u8, Error> {
    let (push_url, protocol) = arguments.receiver().map_err(Error::Usage)?;
    if arguments.retention / 2 < arguments.read_delay {
        return Err(Error::Usage(
            "--retention must be at least twice --read-delay".to_owned(),
        ));
    }
    if arguments.checks().is_empty() {
        return Err(Error::Usage("the intervals of all checks are 0".to_owned()));
    }
    let (credentials, tenant) = (arguments.credentials.clone(), arguments.tenant.clone());
    let query_url = arguments.server.clone();
    let clients = Watched::new(credentials.files(), move || {
        let mut sender = Sender::new(&credentials, tenant.as_deref())?;
        let tempo_token = std::env::var("TEMPO_ACCESS_POLICY_TOKEN")
            .ok()
            .filter(|token| !token.is_empty());
        sender.token = sender.token.or(tempo_token);
        Ok::<_, String>(Clients {
            server: Server::new(&query_url, &sender, REQUEST_TIMEOUT)?,
            receiver: Receiver::new(&push_url, protocol, &sender)?,
        })
    })?;
    let vulture = Vulture {
        clients,
        metrics: Metrics::new().map_err(|error| error.to_string())?,
        seed: arguments.seed.unwrap_or_else(|| fastrand::u64(..)),
        arguments: &arguments,
    };
    runtime.block_on(async {
        // As the first process of a container, it would ignore these without a handler.
        let handler =
            |kind| signal(kind).map_err(|error| format!("failed to handle signals: {error}"));
        let (mut term, mut interrupt) = (
            handler(SignalKind::terminate())?,
            handler(SignalKind::interrupt())?,
        );
        let work = async {
            match arguments.validation_mode {
                true => vulture.validate().await,
                false => vulture.watch().await,
            }
        };
        match select(
            pin!(work),
            select(pin!(term.recv()), pin!(interrupt.recv())),
        )
        .await
        {
            Either::Left((done, _)) => done,
            Either::Right(_) if arguments.validation_mode => {
                Err("validation was interrupted".to_owned().into())
            }
            Either::Right(_) => Ok(SUCCESS),
        }
    })
}

impl Arguments {
    /// Those that are turned on, with their intervals.
    fn checks(&self) -> Vec<(Check, Duration)> {
        let all = [
            (Check::ById, self.read_interval),
            (Check::Search, self.search_interval),
            (Check::TraceQl, self.search_interval),
            (Check::Metrics, self.metrics_interval),
        ];
        all.into_iter()
            .filter(|(_, interval)| !interval.is_zero())
            .collect()
    }
}

struct Clients {
    server: Server,
    receiver: Receiver,
}

struct Vulture<'a> {
    arguments: &'a Arguments,
    /// Made again when the token or a certificate changes.
    clients: Arc<Watched<Clients>>,
    metrics: Metrics,
    seed: u64,
}

/// A line in logfmt, as the server writes them.
fn log(level: &str, message: &str, fields: &str) {
    let now = time::format(time::now(), "%FT%T%.3fZ");
    tell(&format!("level={level} ts={now} msg={message:?} {fields}"));
}

impl Vulture<'_> {
    /// Continuous mode. It returns only if it cannot start.
    async fn watch(&self) -> Result<u8, Error> {
        let arguments = self.arguments;
        let listener = metrics::listen(&arguments.prometheus_listen_address).await?;
        log(
            "info",
            "vulture started",
            &format!(
                "server={} metrics={} seed={}",
                self.clients.get().server.origin(),
                listener.local_addr()?,
                self.seed
            ),
        );
        let ages = Ages {
            read_delay: nanos(arguments.read_delay),
            recent: nanos(arguments.recent),
            retention: nanos(arguments.retention),
        };
        let (ledger, halves) = (
            RefCell::new(Ledger::new(ages, self.seed)),
            RefCell::default(),
        );
        let checks = arguments
            .checks()
            .into_iter()
            .map(|(check, interval)| self.keep_checking(check, interval, &ledger));
        let metrics = self.metrics.serve(listener, &arguments.prometheus_path);
        join4(
            self.keep_writing(&ledger, &halves),
            self.keep_completing(&ledger, &halves),
            join_all(checks),
            metrics,
        )
        .await;
        Ok(SUCCESS)
    }

    /// `halves` gets the traces of which only the first resource is written.
    async fn keep_writing(&self, ledger: &RefCell<Ledger>, halves: &RefCell<VecDeque<Probe>>) {
        for number in 1..=u64::MAX {
            let probe = Probe {
                seed: self.seed,
                time: time::now(),
            };
            let mut groups = probe.trace().resource_spans;
            let is_long = number % LONG_WRITE_EVERY == 0
                && !self.arguments.long_write_delay.is_zero()
                && halves.borrow().len() < REMEMBERED_TRACES;
            groups.truncate(if is_long { 1 } else { 2 });
            match (self.write(probe, groups).await, is_long) {
                (true, true) => halves.borrow_mut().push_back(probe),
                (true, false) => self.remember(probe, ledger),
                (false, _) => {}
            }
            sleep(self.arguments.write_interval).await;
        }
    }

    async fn keep_completing(&self, ledger: &RefCell<Ledger>, halves: &RefCell<VecDeque<Probe>>) {
        loop {
            let Some(probe) = halves.borrow_mut().pop_front() else {
                sleep(self.arguments.write_interval).await;
                continue;
            };
            let age = Duration::from_nanos(time::now().saturating_sub(probe.time));
            sleep(self.arguments.long_write_delay.saturating_sub(age)).await;
            if self
                .write(probe, probe.trace().resource_spans.split_off(1))
                .await
            {
                self.remember(probe, ledger);
            }
        }
    }

    fn remember(&self, probe: Probe, ledger: &RefCell<Ledger>) {
        self.metrics.written.inc();
        ledger.borrow_mut().add(probe, time::now());
    }

    /// Whether every span was acknowledged.
    async fn write(&self, probe: Probe, resource_spans: Vec<ResourceSpans>) -> bool {
        let why = match self
            .clients
            .get()
            .receiver
            .export(Trace { resource_spans }.encode_to_vec().into())
            .await
        {
            Ok(partial) if partial.rejected_spans == 0 => return true,
            Ok(partial) => partial.error_message,
            Err(refusal) => refusal.message,
        };
        self.metrics.failed_requests.inc();
        log(
            "error",
            "failed to write a trace",
            &format!("trace_id={} err={why:?}", hex(&probe.trace_id())),
        );
        false
    }

    async fn keep_checking(&self, check: Check, interval: Duration, ledger: &RefCell<Ledger>) {
        for prefers_recent in [true, false].into_iter().cycle() {
            sleep(interval).await;
            let Some(probe) = ledger.borrow_mut().pick(prefers_recent, time::now()) else {
                continue;
            };
            let outcome = check.run(&self.clients.get().server, probe).await;
            self.record(check, probe, outcome);
        }
    }

    fn record(&self, check: Check, probe: Probe, outcome: Result<(), Failure>) -> bool {
        self.metrics.checks.inc();
        let Err(Failure { error, detail }) = outcome else {
            return true;
        };
        self.metrics.failed_checks.with_label_values(&[error]).inc();
        if error == REQUEST_FAILED {
            self.metrics.failed_requests.inc();
        }
        let (check, id, written) = (
            check.name(),
            hex(&probe.trace_id()),
            time::format(probe.time, "%FT%T%.9fZ"),
        );
        log(
            "error",
            "check failed",
            &format!("check={check} error={error} trace_id={id} written={written} err={detail:?}"),
        );
        false
    }

    async fn validate(&self) -> Result<u8, Error> {
        let limit = self.arguments.validation_timeout;
        let Ok((checks, failures)) = timeout(limit, self.write_and_check()).await else {
            return Err(format!(
                "validation did not finish within {} (--validation-timeout)",
                humantime::format_duration(limit)
            )
            .into());
        };
        let (cycles, verdict) = (
            self.arguments.validation_cycles,
            if failures == 0 { "passed" } else { "failed" },
        );
        let (checks, failed) = (count(checks, "check"), count(failures, "failure"));
        print(|out| {
            writeln!(
                out,
                "Validation {verdict}: {}, {checks}, {failed}.",
                count(cycles.into(), "trace")
            )
        })?;
        Ok(if failures == 0 { SUCCESS } else { FAILURE })
    }

    /// Returns the numbers of checks and of failures. A check is repeated until it passes or the read delay is over.
    async fn write_and_check(&self) -> (u64, u64) {
        let (mut written, mut checks, mut failures) = (Vec::new(), 0, 0);
        for _ in 0..self.arguments.validation_cycles {
            let probe = Probe {
                seed: self.seed,
                time: time::now(),
            };
            match self.write(probe, probe.trace().resource_spans).await {
                true => written.push((probe, Instant::now())),
                false => failures += 1,
            }
        }
        for (probe, acknowledged) in written {
            for (check, _) in self.arguments.checks() {
                let mut backoff = Backoff::new(FIRST_BACKOFF, LONGEST_BACKOFF);
                let outcome = loop {
                    let left = self
                        .arguments
                        .read_delay
                        .saturating_sub(acknowledged.elapsed());
                    match check.run(&self.clients.get().server, probe).await {
                        Err(_) if !left.is_zero() => sleep(backoff.next_delay().min(left)).await,
                        outcome => break outcome,
                    }
                };
                checks += 1;
                failures += u64::from(!self.record(check, probe, outcome));
            }
        }
        (checks, failures)
    }
}
