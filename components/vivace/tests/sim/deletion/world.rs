//! A running deployment, and what its clients do: send, redact, query.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use http::Request;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1 as otlp;
use serde_json::Value;
use tempfile::TempDir;
use tracing::subscriber::DefaultGuard;
use vivace_backend_scheduler::Criteria;
use vivace_backend_scheduler::grpc::SchedulerGrpcClient;
use vivace_shards::grpc;
use vivace_shards::http::client::{Client, Version};
use vivace_shards::time::{Instant, sleep};

use super::deployment::{Mode, Ports, SAMPLING, Setup};
use super::ledger::{Fate, Ledger, Redaction, Span, Trace};
use super::scan::{marker, markers_in};
use crate::cluster_world::{Cluster, Member};
use crate::common::{Result, export_request, hex, list, with_params};
use crate::sampling::books::{SAMPLED, is_within, span_id};
use crate::sampling::clients::exchange;
use crate::sampling::world::{self as sampling, FLOOR};

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);
pub const DOCUMENT: &str = "vivace_redactions.json";
/// The Unix time at which a simulated world begins.
const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// A block with so many random bytes is large enough for a sidecar.
const LARGE: usize = 80_000;

/// What a world can find.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Violation {
    Returned,
    NotReleased,
    Lost,
    RedactedInBucket,
    RedactedOnDisk,
    ExpiredInBucket,
    DroppedOnDisk,
    OldOnDisk,
    /// The world could not go on.
    Aborted,
}

pub struct World {
    pub base: sampling::World,
    pub setup: Setup,
    pub ledger: RefCell<Ledger>,
    /// The first case of each kind. A world goes on, so that one fault hides no other.
    pub violations: RefCell<BTreeMap<Violation, String>>,
    /// A member that is down or paused until it is brought back.
    pub away: Cell<Option<usize>>,
    /// Answers with 200 or 404 to queries of a tenant with redacted spans.
    pub answers: Cell<usize>,
    ports: Vec<Ports>,
    _samples: TempDir,
    _log: DefaultGuard,
}

impl World {
    pub fn start(seed: u64, setup: Setup) -> Result<Self> {
        // Each collection syncs.
        let samples = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new())?;
        let (cluster, ports) = setup.deploy(seed, samples.path());
        let ledger = Ledger::default();
        let log = ledger.done.watch();
        let base = sampling::World::start(cluster, SAMPLING, 1, None)?;
        if setup.is_sampled {
            base.change_policies(FLOOR)?;
        }
        if setup.is_sampled || setup.mode != Mode::OneProcess {
            base.go_on(25 * SECOND)?;
        }
        Ok(Self {
            base,
            setup,
            ledger: RefCell::new(ledger),
            violations: RefCell::default(),
            away: Cell::new(None),
            answers: Cell::new(0),
            ports,
            _samples: samples,
            _log: log,
        })
    }

    pub fn cluster(&self) -> &Cluster {
        &self.base.cluster
    }

    pub fn now(&self) -> Instant {
        self.cluster().sim.now()
    }

    pub fn below(&self, n: usize) -> usize {
        self.cluster().sim.below(n as u64) as usize
    }

    pub fn one_in(&self, n: usize) -> bool {
        self.below(n) == 0
    }

    pub fn any<T>(&self, all: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all = Vec::from_iter(all);
        (!all.is_empty()).then(|| all.swap_remove(self.below(all.len())))
    }

    pub fn report(&self, violation: Violation, what: String) {
        let what = format!("at {:.1}: {what}", self.now().as_nanos() as f64 / 1e9);
        self.base.tell((violation, &what));
        (self.violations.borrow_mut().entry(violation)).or_insert(what);
    }

    /// Time passes while all processes are suspended, which costs nothing.
    pub fn skip(&self, time: Duration) -> Result {
        let cluster = self.cluster();
        let set_paused = |is_paused| {
            for (number, member) in cluster.members.iter().enumerate() {
                if self.away.get() != Some(number) {
                    cluster.sim.set_paused(member.process, is_paused);
                }
            }
        };
        set_paused(true);
        cluster.sim.run_for(time)?;
        set_paused(false);
        Ok(())
    }

    /// Of the members that are not away.
    pub fn ports(&self, kind: fn(&Ports) -> Option<u16>) -> Vec<u16> {
        let there = (self.ports.iter()).filter(|one| self.away.get() != Some(one.member));
        there.filter_map(kind).collect()
    }

    /// The member of a cluster that holds the scheduler's lease, unless it is away.
    pub fn active_scheduler(&self) -> Result<Option<&Member>> {
        for one in (self.ports.iter()).filter(|one| self.away.get() != Some(one.member)) {
            let Some(grpc) = one.scheduler else { continue };
            let page = get(grpc - 1, SAMPLED, "/status/backendscheduler".to_owned());
            let (.., page) = self.base.call(async move { Ok(page.await) })?;
            if serde_json::from_slice::<Value>(&page).is_ok_and(|page| page["active"] == true) {
                return Ok(Some(&self.cluster().members[one.member]));
            }
        }
        Ok(None)
    }

    /// A trace without spans. `may_be_dropped`: else its spans are errors, which the policies keep.
    pub fn begin(&self, tenant: &'static str, may_be_dropped: bool) -> usize {
        let mut id = [0; 16];
        while id == [0; 16] || is_within(&id, FLOOR) {
            id.fill_with(|| self.below(256) as u8);
        }
        let is_sampled = self.setup.is_sampled && tenant == SAMPLED;
        let traces = &mut self.ledger.borrow_mut().traces;
        traces.push(Trace {
            id,
            tenant,
            begun: self.now(),
            is_sampled,
            is_dropped: is_sampled && may_be_dropped,
            redaction: None,
        });
        traces.len() - 1
    }

    /// Sends a new span once, and returns its number.
    pub fn send(&self, trace: usize, is_large: bool) -> Result<usize> {
        let mut ledger = self.ledger.borrow_mut();
        let (number, own) = (ledger.spans.len(), &ledger.traces[trace]);
        let value = Some(any_value::Value::StringValue(marker(number)));
        let attributes = vec![KeyValue {
            key: "marker".to_owned(),
            value: Some(AnyValue { value }),
            ..KeyValue::default()
        }];
        let padding = (0..if is_large { LARGE / 4 } else { 0 }).map(|_| self.below(1 << 32));
        let message = padding.map(|random| format!("{random:08x}")).collect();
        let start = EPOCH.as_nanos() as u64 + self.now().as_nanos() - 1_000_000_000;
        let span = otlp::Span {
            trace_id: own.id.to_vec(),
            span_id: span_id(number).to_vec(),
            parent_span_id: vec![0xff; 8],
            name: "request".to_owned(),
            start_time_unix_nano: start,
            end_time_unix_nano: start + 1000,
            attributes,
            status: Some(otlp::Status {
                code: if own.is_dropped { 0 } else { 2 },
                message,
            }),
            ..otlp::Span::default()
        };
        ledger.spans.push(Span {
            trace,
            request: export_request(vec![span]).into(),
            sends: Vec::new(),
            is_excused: false,
        });
        drop(ledger);
        self.resend(number)?;
        Ok(number)
    }

    /// Sends a span's request once more.
    pub fn resend(&self, span: usize) -> Result {
        let tenant = self.ledger.borrow().trace_of(span).tenant;
        let body = self.ledger.borrow().spans[span].request.clone();
        let port = self.any(self.ports(|one| one.receiver));
        let port = port.ok_or("no receiver is there")?;
        let sent = self.base.call(async move {
            let post = Request::post("/v1/traces").header("content-type", "application/x-protobuf");
            match exchange(port, tenant, post, body).await {
                Some((200, answer)) if answer.is_empty() => Ok((Instant::now(), true)),
                None | Some((429 | 503, _)) => Ok((Instant::now(), false)),
                Some(other) => Err(format!("span {span} is rejected: {other:?}").into()),
            }
        })?;
        let mut ledger = self.ledger.borrow_mut();
        ledger.spans[span].sends.push(sent);
        self.base.tell((ledger.describe(span), sent.1));
        Ok(())
    }

    /// Redacts traces of one tenant, by their IDs or by a query, and tries until that is acknowledged.
    pub fn redact(&self, traces: &[usize]) -> Result {
        let ledger = self.ledger.borrow();
        let tenant = ledger.traces[traces[0]].tenant;
        let findable = traces.iter().map(|trace| {
            let span = self
                .needed()
                .into_iter()
                .find(|at| ledger.spans[*at].trace == *trace)?;
            Some(format!("span.marker = {:?}", marker(span)))
        });
        let ids = traces.iter().map(|trace| ledger.traces[*trace].id);
        let by_id = Criteria::TraceIds(ids.collect());
        let mut criteria = match findable.collect::<Option<Vec<_>>>() {
            Some(conditions) if self.one_in(3) => Criteria::Query {
                text: format!("{{ {} }}", conditions.join(" || ")),
                window: None,
            },
            _ => by_id.clone(),
        };
        drop(ledger);
        let began = self.now();
        let (batch, acknowledged) = loop {
            let port = self.any(self.ports(|one| one.scheduler));
            let submit = submit(
                port.ok_or("no scheduler is there")?,
                tenant,
                criteria.clone(),
            );
            match self.base.call(async move { Ok(submit.await) })? {
                Ok(submitted) => break submitted,
                Err(why) if self.now() - began > 30 * MINUTE => {
                    return Err(format!("the redaction is still refused: {why}").into());
                }
                Err(why) => self.base.tell(("refused", why.to_string())),
            }
            // A query is refused while its results are partial, and matches nothing if the attempt has taken effect.
            criteria = by_id.clone();
            self.base.go_on(3 * SECOND)?;
        };
        self.base.tell(("redacted", &batch, traces, &criteria));
        self.note_redaction(traces, batch, acknowledged);
        Ok(())
    }

    pub fn note_redaction(&self, traces: &[usize], batch: String, acknowledged: Instant) {
        let mut ledger = self.ledger.borrow_mut();
        for trace in traces {
            ledger.traces[*trace].redaction = Some(ledger.redactions.len());
        }
        let tenant = ledger.traces[traces[0]].tenant;
        ledger.redactions.push(Redaction {
            tenant,
            batch,
            acknowledged,
            released: None,
        });
    }

    /// Whether the bucket lists no redaction any more. Notes the releases.
    pub fn are_released(&self) -> bool {
        let stored = self.cluster().bucket.objects().remove(DOCUMENT);
        let stored = stored.unwrap_or_else(|| "{}".into());
        let Ok(document) = serde_json::from_slice::<Value>(&stored) else {
            return false;
        };
        let listed = list(&document["redactions"]);
        let ledger = &mut *self.ledger.borrow_mut();
        for (number, redaction) in ledger.redactions.iter_mut().enumerate() {
            let entry = listed.iter().find(|one| one["tenant"] == redaction.tenant);
            let ids = entry
                .and_then(|entry| BASE64_STANDARD.decode(entry["traceIds"].as_str()?).ok())
                .unwrap_or_default();
            let mut own = ledger
                .traces
                .iter()
                .filter(|trace| trace.redaction == Some(number));
            if !own.any(|trace| ids.as_chunks().0.contains(&trace.id)) {
                redaction.released.get_or_insert(self.now());
            }
        }
        listed.is_empty()
    }

    /// The spans that must be found now.
    pub fn needed(&self) -> Vec<usize> {
        let ledger = self.ledger.borrow();
        let has_time = |span: &usize| {
            self.now() + 5 * MINUTE < ledger.trace_of(*span).begun + self.setup.block_retention
        };
        ledger.spans_that(Fate::Kept).filter(has_time).collect()
    }

    /// Asks each query frontend for a redacted trace, so many times and ever more slowly, and one of them some other query. No answer
    /// may have a redacted span, whether it is partial or not.
    pub fn look(&self, times: u32) -> Result {
        let ledger = self.ledger.borrow();
        let Some(span) = self.any(ledger.spans_that(Fate::Redacted)) else {
            return Ok(());
        };
        let (tenant, id) = (ledger.trace_of(span).tenant, hex(&ledger.trace_of(span).id));
        drop(ledger);
        let ports = self.ports(|one| one.query);
        let other = self
            .any(ports.clone())
            .map(|port| (port, self.any_query(&id)));
        let answers = self.base.call(async move {
            let mut answers = Vec::new();
            for time in 0..times {
                sleep(SECOND / 20 * time * time).await;
                for port in &ports {
                    answers.push(get(*port, tenant, format!("/api/v2/traces/{id}")).await);
                }
            }
            if let Some((port, path)) = other {
                answers.push(get(port, tenant, path).await);
            }
            Ok(answers)
        })?;
        for (question, status, body) in answers {
            self.answers
                .update(|answers| answers + usize::from(matches!(status, 200 | 404)));
            self.judge(&question, &body);
        }
        Ok(())
    }

    fn judge(&self, question: &str, answer: &[u8]) {
        let ledger = self.ledger.borrow();
        if let Some(span) = markers_in(answer).find(|span| ledger.fate(*span) == Fate::Redacted) {
            let what = format!("{question} returns {}", ledger.describe(span));
            self.report(Violation::Returned, what);
        }
    }

    /// One whose answer has markers.
    fn any_query(&self, id: &str) -> String {
        let end = EPOCH.as_secs() + self.now().as_nanos() / 1_000_000_000 + 1;
        let (path, query, reach) = match self.below(5) {
            0 => return format!("/api/traces/{id}"),
            1 => ("/api/search", "{ } | select(span.marker)", 100),
            2 => ("/api/search", "{ span.marker != nil }", 1),
            3 => ("/api/v2/search/tag/span.marker/values", "{ }", 100),
            _ => (
                "/api/metrics/query",
                "{ } | count_over_time() by (span.marker)",
                2,
            ),
        };
        let (start, end) = ((end - reach * 3600).to_string(), end.to_string());
        let params = [
            ("q", query),
            ("start", &start),
            ("end", &end),
            ("limit", "1000"),
        ];
        with_params(path, &params)
    }

    /// Waits until lookups find each span that must be there.
    pub fn find_kept(&self) -> Result {
        let (began, mut found) = (self.now(), BTreeSet::new());
        while let Some(span) = self.needed().into_iter().find(|span| !found.contains(span)) {
            let ledger = self.ledger.borrow();
            let (tenant, id) = (ledger.trace_of(span).tenant, hex(&ledger.trace_of(span).id));
            let port = self
                .any(self.ports(|one| one.query))
                .ok_or("nobody answers")?;
            let lookup = get(port, tenant, format!("/api/v2/traces/{id}"));
            let (question, status, body) = self.base.call(async move { Ok(lookup.await) })?;
            self.judge(&question, &body);
            found.extend(markers_in(&body));
            if !found.contains(&span) {
                if self.now() - began > 10 * MINUTE {
                    let what = format!("{}: {status} {body:?}", ledger.describe(span));
                    self.report(Violation::Lost, what);
                    break;
                }
                self.base.go_on(5 * SECOND)?;
            }
        }
        Ok(())
    }
}

/// The question, the status or 0, and the body.
pub async fn get(port: u16, tenant: &str, path: String) -> (String, u16, Bytes) {
    let get = Request::get(&path).header("accept", "application/json");
    let (status, body) = (exchange(port, tenant, get, Bytes::new()).await).unwrap_or_default();
    assert_ne!(status, 400, "{path}: {body:?}");
    (format!("{port}{path}"), status, body)
}

/// Returns the batch, and the time of the acknowledgement.
pub async fn submit(port: u16, tenant: &str, criteria: Criteria) -> Result<(String, Instant)> {
    let http = Client::connect(([127, 0, 0, 1], port).into(), Version::Http2).await?;
    let scheduler = SchedulerGrpcClient::new(grpc::client::Client::new(http), 2 * MINUTE);
    let submitted = scheduler.redact(tenant, &criteria, false).await?;
    Ok((submitted.batch, Instant::now()))
}
