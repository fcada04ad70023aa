//! A larger cluster under load, with one trouble after the other: what was acknowledged is found at once, whole and once, or the answer says
//! that it can't be told. Prints how long each trouble was felt.
//!
//! `brokers`, `parity` and `upgrade` are further long runs. Each is a part of `./test.sh soak`.

mod brokers;
mod parity;
mod steady;
mod upgrade;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;
use vivace_testkit::{free_ports, fuzz_seed};

use crate::common::{self, Options, Result, Server, series_sum, with_params};
use crate::load::{self, Load, SHAPE, check, unix_nanos};
use crate::support::cluster::{Cluster, Size};
use crate::support::memcached::Memcached;
use crate::support::prometheus::Prometheus;
use crate::support::proxy::Proxy;
use crate::support::recorded::{LIKE_RECORDED, check_answers, post_everything};

const SIZE: Size = Size {
    distributors: 2,
    partitions: 2,
    zones: 2,
    queriers: 2,
    frontends: 2,
    // Long enough for a list of blocks that comes late.
    stay: Duration::from_secs(30),
};
/// Between the requests of a client.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a trouble lasts, and how long it is quiet after it.
const TROUBLE: Duration = Duration::from_secs(10);
const QUIET: Duration = Duration::from_secs(10);
const BUCKET_AWAY: Duration = Duration::from_secs(60);
/// A provider of the scheduler. By default, a redaction looks every five minutes at blocks that were being compacted.
const REDACTION: &str =
    "redaction: {poll_interval: 1s, rescan_delay: 5s, max_rescan_generations: 100}";
/// Spans of a witness's trace.
const SPANS: u64 = 3;

/// After this time a test begins no more troubles than it must: `VIVACE_SOAK_MINUTES`.
fn time_to_run() -> Result<Duration> {
    let minutes = std::env::var("VIVACE_SOAK_MINUTES").map_or(Ok(20), |text| text.parse())?;
    Ok(Duration::from_mins(minutes))
}

/// Somebody who sends a trace, looks for it at once, and counts all that were sent.
#[derive(Default)]
struct Witness {
    /// Moments at which spans were refused, and at which a query had no answer, with what was said.
    refused: Vec<(Instant, String)>,
    unanswered: Vec<(Instant, String)>,
    /// Answers that were wrong: none may be.
    wrong: Vec<String>,
    acknowledged: u64,
    sent: u64,
}

impl Witness {
    fn watch(server: &Server, stop: &AtomicBool) -> Self {
        let mut own = Self::default();
        while !stop.load(Ordering::Relaxed) {
            own.look(server);
            std::thread::sleep(Duration::from_millis(50));
        }
        own
    }

    fn look(&mut self, server: &Server) {
        self.sent += 1;
        let now = unix_nanos();
        let trace = format!("{:016x}{now:016x}", self.sent);
        let spans = (1..=SPANS).map(|id| {
            json!({"traceId": trace, "spanId": format!("{id:016x}"), "name": "look",
                "startTimeUnixNano": now.to_string(), "endTimeUnixNano": (now + 1000).to_string()})
        });
        let service =
            json!({"attributes": [{"key": "service.name", "value": {"stringValue": "witness"}}]});
        let spans: Vec<_> = spans.collect();
        let body =
            json!({"resourceSpans": [{"resource": service, "scopeSpans": [{"spans": spans}]}]});
        let url = format!("http://127.0.0.1:{}/v1/traces", server.otlp_http);
        let answer = common::agent()
            .post(&url)
            .header("content-type", "application/json")
            .send(&body.to_string().into_bytes()[..])
            .map_err(common::Error::from)
            .and_then(common::answer);
        match answer {
            Ok(answer) if answer.status == 200 => self.acknowledged += 1,
            Ok(answer) => return self.refused.push((Instant::now(), answer.text())),
            Err(error) => return self.refused.push((Instant::now(), error.to_string())),
        }
        self.find(server, &trace);
        if self.sent.is_multiple_of(10) {
            self.count(server);
        }
    }

    fn find(&mut self, server: &Server, trace: &str) {
        match server.get(&format!("/api/v2/traces/{trace}")) {
            Ok(answer) if answer.status == 200 || answer.status == 404 => {
                let json = answer.json().unwrap_or_default();
                let found = load::span_ids_of(&json).map(|ids| ids.len() as u64);
                if found.as_ref().ok() != Some(&SPANS) && json["status"].is_null() {
                    let wrong = format!("{trace}: {} {}", answer.status, answer.text());
                    self.wrong.push(wrong);
                }
            }
            Ok(answer) => self.unanswered.push((Instant::now(), answer.text())),
            Err(error) => self.unanswered.push((Instant::now(), error.to_string())),
        }
    }

    /// Those that were refused may be there all the same.
    fn count(&mut self, server: &Server) {
        let now = unix_nanos() / 1_000_000_000;
        let (start, end) = ((now - 3600).to_string(), (now + 60).to_string());
        let query = "{ resource.service.name = \"witness\" } | count_over_time()";
        let params = [("q", query), ("start", &start), ("end", &end)];
        match server.get(&with_params("/api/metrics/query", &params)) {
            Ok(answer) if answer.status == 200 => {
                let json = answer.json().unwrap_or_default();
                let counted = series_sum(&json);
                let right = (self.acknowledged * SPANS) as f64..=(self.sent * SPANS) as f64;
                if !right.contains(&counted) && json["status"].is_null() {
                    let wrong = format!("{counted} spans counted, not {right:?}: {json}");
                    self.wrong.push(wrong);
                }
            }
            Ok(answer) => self.unanswered.push((Instant::now(), answer.text())),
            Err(error) => self.unanswered.push((Instant::now(), error.to_string())),
        }
    }
}

/// A trouble: how it begins, and how it ends.
type Trouble = (
    String,
    Box<dyn Fn(&mut Cluster) -> Result>,
    Box<dyn Fn(&mut Cluster) -> Result>,
);

fn trouble(
    name: impl Into<String>,
    begin: impl Fn(&mut Cluster) -> Result + 'static,
    end: impl Fn(&mut Cluster) -> Result + 'static,
) -> Trouble {
    (name.into(), Box::new(begin), Box::new(end))
}

fn add_backend(cluster: &mut Cluster, yaml: &str) -> Result {
    let scheduler = format!(
        "{yaml}backend_scheduler: {{local_work_path: ./scheduler, maintenance_interval: 5s, provider: {{{REDACTION}, compaction: {{max_input_blocks: 4, min_cycle_interval: 1s, measure_interval: 1s}}}}}}\n"
    );
    cluster.add("backend-scheduler-0", "backend-scheduler", &scheduler)?;
    let [_, port] = cluster.ports("backend-scheduler-0")?;
    let worker = format!("{yaml}backend_worker: {{backend_scheduler_addr: '127.0.0.1:{port}'}}\n");
    for name in ["backend-worker-0", "backend-worker-1"] {
        cluster.add(name, "backend-worker", &worker)?;
    }
    Ok(())
}

/// The parts that a cluster can do without, for a while at least.
fn add_others(cluster: &mut Cluster, prometheus: &Prometheus) -> Result {
    add_backend(cluster, "")?;
    let processors =
        "overrides: {defaults: {metrics_generator: {processors: [span-metrics-count]}}}\n";
    let generator = prometheus.generator(&format!("  instance_id: generator-0\n{processors}"));
    cluster.add("generator-0", "metrics-generator", &generator)
}

/// Others ask a live store through a way that can be cut.
fn lead_to(cluster: &mut Cluster, name: &str) -> Result<Proxy> {
    let way = Proxy::to(cluster.ports(name)?[1])?;
    cluster.stop(name)?;
    let advertised = format!("instance_port: {}, instance_zone:", way.port);
    cluster.change_config(name, "instance_zone:", &advertised)?;
    cluster.start_again(name)?;
    Ok(way)
}

/// Three servers, at the same ports each time.
struct Caches {
    ports: Vec<u16>,
    running: RefCell<Vec<Memcached>>,
}

impl Caches {
    fn start(&self) -> Result {
        let servers = self.ports.iter().map(|port| Memcached::start(*port));
        let servers: Result<Vec<Option<Memcached>>> = servers.collect();
        *self.running.borrow_mut() = servers?.into_iter().flatten().collect();
        Ok(())
    }

    fn config(&self) -> String {
        let addresses = self.ports.iter().map(|port| format!("127.0.0.1:{port}"));
        let addresses: Vec<String> = addresses.collect();
        format!(
            "cache: {{caches: [{{roles: [bloom, parquet-footer, parquet-page, frontend-search], memcached: {{addresses: '{}', timeout: 1s}}}}]}}\n",
            addresses.join(",")
        )
    }
}

/// Those after which the cluster is as before.
fn passing_troubles(names: &[String], way: &Rc<Proxy>, caches: &Rc<Caches>) -> Vec<Trouble> {
    let mut all = Vec::new();
    // One of each kind, not the one that the witness talks to: nobody answers for that.
    let mut kinds = BTreeMap::new();
    let spoken_to = ["query-frontend", "distributor-0"];
    for name in names
        .iter()
        .filter(|name| !spoken_to.contains(&name.as_str()))
    {
        let kind = name.trim_end_matches(|end: char| end.is_ascii_digit());
        kinds.insert(kind.to_owned(), name.clone());
    }
    for name in kinds.into_values() {
        let (killed, held) = (name.clone(), name.clone());
        let (again, going) = (name.clone(), name.clone());
        all.push(trouble(
            format!("{name} is killed"),
            move |cluster| cluster.kill(&killed),
            move |cluster| cluster.start_again(&again),
        ));
        all.push(trouble(
            format!("{name} says nothing"),
            move |cluster| cluster.hold(&held, true),
            move |cluster| cluster.hold(&going, false),
        ));
    }
    let zone: Vec<String> = names
        .iter()
        .filter(|name| name.contains("zone-a"))
        .cloned()
        .collect();
    let back = zone.clone();
    all.push(trouble(
        "zone a is gone",
        move |cluster| zone.iter().try_for_each(|name| cluster.kill(name)),
        move |cluster| cluster.start_all(&back),
    ));
    all.push(trouble(
        "the broker is gone",
        |cluster| {
            cluster.kafka.kill(0);
            Ok(())
        },
        |cluster| Ok(cluster.kafka.start_again(0)?),
    ));
    let (cut, mended) = (Rc::clone(way), Rc::clone(way));
    all.push(trouble(
        "a live store can't be reached, and lives",
        move |_| {
            cut.cut(true);
            Ok(())
        },
        move |_| {
            mended.cut(false);
            Ok(())
        },
    ));
    let (dead, again) = (Rc::clone(caches), Rc::clone(caches));
    all.push(trouble(
        "the caches are dead",
        move |_| {
            dead.running.borrow_mut().clear();
            Ok(())
        },
        move |_| again.start(),
    ));
    let away = |cluster: &Cluster| cluster.blocks().with_extension("away");
    all.push(trouble(
        "the bucket is away",
        move |cluster| {
            std::fs::rename(cluster.blocks(), away(cluster))?;
            std::fs::write(cluster.blocks(), "")?;
            std::thread::sleep(BUCKET_AWAY - TROUBLE);
            Ok(())
        },
        move |cluster| {
            std::fs::remove_file(cluster.blocks())?;
            Ok(std::fs::rename(away(cluster), cluster.blocks())?)
        },
    ));
    all
}

fn lasting_troubles(names: &[String]) -> Vec<Trouble> {
    let each = names.to_vec();
    vec![
        trouble(
            "a partition is added",
            |cluster| cluster.add_partition(),
            |_| Ok(()),
        ),
        trouble(
            "a partition is taken away",
            |cluster| cluster.take_partition_away(),
            |_| Ok(()),
        ),
        trouble(
            "all are started anew in turn",
            move |cluster| {
                each.iter().try_for_each(|name| {
                    cluster.stop(name)?;
                    cluster.start_again(name)
                })
            },
            |_| Ok(()),
        ),
    ]
}

#[test]
#[ignore = "takes up to 25 minutes: ./test.sh soak cluster"]
fn one_trouble_after_the_other() -> Result {
    let caches = Rc::new(Caches {
        ports: free_ports(3)?,
        running: RefCell::default(),
    });
    caches.start()?;
    let extra = format!("{LIKE_RECORDED}{}", caches.config());
    let (Some(prometheus), Some(mut cluster)) =
        (Prometheus::start()?, Cluster::start(SIZE, &extra)?)
    else {
        return Ok(());
    };
    add_others(&mut cluster, &prometheus)?;
    let way = Rc::new(lead_to(&mut cluster, "live-store-zone-a-1")?);
    post_everything(&cluster.face)?;
    check_answers(&cluster.face, true)?;
    cluster.wait_for_blocks()?;
    check_answers(&cluster.face, true)?;

    let load = Load::with_pause(&cluster.face, 2, 1, SHAPE, PAUSE);
    load.wait_for_answer()?;
    let stop = AtomicBool::new(false);
    // The same addresses, for a thread of its own.
    let mut face = Server::prepare(Options::default())?;
    (face.http, face.otlp_http) = (cluster.face.http, cluster.face.otlp_http);
    let names = cluster.names();
    // A short run has time only for some, and the next run begins with others.
    let mut passing = passing_troubles(&names, &way, &caches);
    let (count, end) = (passing.len(), Instant::now() + time_to_run()?);
    passing.rotate_left(fuzz_seed(0) as usize % count);
    let lasting = lasting_troubles(&names);
    let mut times = Vec::new();
    let (outcome, witness) = std::thread::scope(|scope| {
        let witness = scope.spawn(|| Witness::watch(&face, &stop));
        let outcome = (passing.iter().take_while(|_| Instant::now() < end))
            .chain(&lasting)
            .try_for_each(|(name, begin, end)| {
                std::thread::sleep(QUIET);
                let began = Instant::now();
                begin(&mut cluster).map_err(|error| format!("{name}: {error}"))?;
                std::thread::sleep(TROUBLE);
                let ended = Instant::now();
                end(&mut cluster).map_err(|error| format!("{name}: {error}"))?;
                times.push((name.clone(), began, ended));
                Result::Ok(())
            });
        std::thread::sleep(QUIET);
        stop.store(true, Ordering::Relaxed);
        (outcome, witness.join())
    });
    let witness = witness.map_err(|_| "the witness has panicked")?;
    for (number, (name, began, ended)) in times.iter().enumerate() {
        let next = times.get(number + 1).map(|(_, next, _)| *next);
        let felt = |all: &[(Instant, String)]| {
            let own = all
                .iter()
                .filter(|(at, _)| at >= began && next.is_none_or(|next| *at < next));
            let own: Vec<&(Instant, String)> = own.collect();
            match own.last() {
                None => "not felt".to_owned(),
                Some((at, why)) => format!(
                    "{} times, until {:?} after its end ({})",
                    own.len(),
                    at.saturating_duration_since(*ended),
                    why.chars().take(100).collect::<String>()
                ),
            }
        };
        println!(
            "{name}:\n  spans refused: {}\n  queries unanswered: {}",
            felt(&witness.refused),
            felt(&witness.unanswered)
        );
    }
    println!("{} of {} troubles", times.len(), count + lasting.len());
    let wrong = &witness.wrong;
    assert!(wrong.is_empty(), "{wrong:#?}\n{}", cluster.logs());
    outcome?;
    let ledger = load.stop()?;
    println!(
        "{} spans acknowledged, {} traces of the witness",
        ledger.acknowledged_spans(),
        witness.acknowledged
    );
    check(&cluster.face, &ledger)?;
    cluster.wait_for_blocks()?;
    check(&cluster.face, &ledger)
}
