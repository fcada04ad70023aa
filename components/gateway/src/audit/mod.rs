//! The audit log: a bounded queue of events, and the task that writes them.

mod sink;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use chrono::{DateTime, SecondsFormat};
use futures_util::future::{Either, select};
use prometheus::IntCounter;
use serde_json::{Map, Value};
use tokio::sync::Notify;
use vivace_access::Problem;
use vivace_access::chain::Head;
use vivace_config::blocks::gateway::{Audit as Settings, AuditSink};
use vivace_shards::mailbox::{Reply, oneshot};
use vivace_shards::time::{Instant, timeout, unix_nanos};
use vivace_shards::{BoxError, side};

use self::sink::Sink;
use crate::gateway::lock;
use crate::limits::{AUDIT_CHECKPOINT, AUDIT_DENIALS, AUDIT_QUEUE, SECOND, WAIT};
use crate::metrics::Metrics;

#[derive(Clone, Debug, Default)]
pub struct Event(Map<String, Value>);

impl Event {
    /// `result`: `allow`, `deny` or `error`.
    pub fn new(action: &str, result: &str) -> Self {
        let time = DateTime::from_timestamp_nanos(unix_nanos() as i64);
        let event = Self::default().with("ts", time.to_rfc3339_opts(SecondsFormat::Millis, true));
        event.with("action", action).with("result", result)
    }

    /// A null value is left out.
    #[must_use]
    pub fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.set(field, value);
        self
    }

    pub fn set(&mut self, field: &str, value: impl Into<Value>) {
        let value = value.into();
        if !value.is_null() {
            self.0.insert(field.to_owned(), value);
        }
    }
}

/// Source, reason and principal: denials that have these in common are summed up.
pub type DenialKey = (IpAddr, &'static str, Option<Arc<str>>);

#[derive(Default)]
struct Queue {
    events: Vec<Event>,
    /// Wait until `events` are synced.
    changes: Vec<Reply<bool>>,
    /// The first of each kind in this second, and their number.
    denials: BTreeMap<DenialKey, (Event, u64)>,
    /// Not told in the log yet.
    dropped: u64,
}

pub struct Audit {
    /// None: there is no audit log.
    sink: Option<Arc<Mutex<Sink>>>,
    queue: Mutex<Queue>,
    urgent: Notify,
    dropped: IntCounter,
}

impl Audit {
    pub fn open(settings: &Settings, replica: &str, metrics: &Metrics) -> Result<Self, BoxError> {
        let sink = (settings.sink != AuditSink::None).then(|| Sink::open(settings, replica));
        let sink = sink.transpose().map_err(|error| {
            format!(
                "failed to open gateway.audit.path {}: {error}",
                settings.path
            )
        })?;
        Ok(Self {
            sink: sink.map(|sink| Arc::new(Mutex::new(sink))),
            queue: Mutex::default(),
            urgent: Notify::new(),
            dropped: metrics.audit_dropped.clone(),
        })
    }

    pub fn is_enabled(&self) -> bool {
        self.sink.is_some()
    }

    /// Never waits. What does not fit the queue is counted.
    pub fn record(&self, event: Event) {
        if !self.is_enabled() {
            return;
        }
        let mut queue = lock(&self.queue);
        match queue.events.len() {
            AUDIT_QUEUE.. => self.count_dropped(&mut queue, 1),
            length => {
                queue.events.push(event);
                if length == AUDIT_QUEUE / 2 {
                    self.urgent.notify_one();
                }
            }
        }
    }

    pub fn record_denial(&self, key: DenialKey, event: impl FnOnce() -> Event) {
        if !self.is_enabled() {
            return;
        }
        let mut queue = lock(&self.queue);
        if queue.denials.len() < AUDIT_DENIALS || queue.denials.contains_key(&key) {
            queue.denials.entry(key).or_insert_with(|| (event(), 0)).1 += 1;
        } else {
            self.count_dropped(&mut queue, 1);
        }
    }

    /// Resolves when the event is written and synced.
    pub async fn record_durably(&self, event: Event) -> Result<(), Problem> {
        if !self.is_enabled() {
            return Ok(());
        }
        let (reply, promise) = oneshot();
        {
            let mut queue = lock(&self.queue);
            if queue.events.len() < 2 * AUDIT_QUEUE {
                queue.events.push(event);
                queue.changes.push(reply);
            }
        }
        self.urgent.notify_one();
        match timeout(WAIT, promise).await {
            Ok(Ok(true)) => Ok(()),
            _ => Err(Problem::new(
                503,
                "audit_unavailable",
                "the change was not made, because the audit log can't be written",
            )),
        }
    }

    fn count_dropped(&self, queue: &mut Queue, events: u64) {
        queue.dropped += events;
        self.dropped.inc_by(events);
    }

    /// Writes events until `stop`, and then those that are left.
    pub async fn run(&self, stop: impl Future) {
        let Some(sink) = &self.sink else {
            stop.await;
            return;
        };
        let mut stop = pin!(stop);
        let (mut summed_at, mut logged_at) = (Instant::now(), Instant::now());
        let (mut head, mut logged, mut is_failing) = (Head::default(), Head::default(), false);
        loop {
            let due = pin!(timeout(
                SECOND.saturating_sub(summed_at.elapsed()),
                self.urgent.notified()
            ));
            let is_last = matches!(select(stop.as_mut(), due).await, Either::Left(_));
            let with_denials = is_last || summed_at.elapsed() >= SECOND;
            if with_denials {
                summed_at = Instant::now();
            }
            match self.flush(sink, with_denials).await {
                Ok(None) => {}
                Ok(Some(written)) => (head, is_failing) = (written, false),
                Err(_) if is_failing => {}
                Err(error) => {
                    is_failing = true;
                    tracing::error!(
                        %error,
                        "failed to write the audit log; changes to tokens and access policies are refused, and other events dropped; check gateway.audit.sink and its disk"
                    );
                }
            }
            if head != logged && (is_last || logged_at.elapsed() >= AUDIT_CHECKPOINT) {
                (logged, logged_at) = (head, Instant::now());
                tracing::info!(seq = head.seq, head = %head.hash, "audit log checkpoint");
            }
            if is_last {
                return;
            }
        }
    }

    /// None: there was nothing to write.
    async fn flush(
        &self,
        sink: &Arc<Mutex<Sink>>,
        with_denials: bool,
    ) -> Result<Option<Head>, BoxError> {
        let mut taken = {
            let mut queue = lock(&self.queue);
            let mut taken = std::mem::take(&mut *queue);
            if !with_denials {
                queue.denials = std::mem::take(&mut taken.denials);
            }
            taken
        };
        let (lost, must_sync) = (taken.dropped, !taken.changes.is_empty());
        let mut events = std::mem::take(&mut taken.events);
        let count =
            events.len() as u64 + taken.denials.values().map(|(_, count)| count).sum::<u64>();
        events.extend(
            taken
                .denials
                .into_values()
                .map(|(event, count)| event.with("count", count)),
        );
        if lost > 0 {
            events.push(Event::new("audit.dropped", "error").with("dropped", lost));
        }
        if events.is_empty() {
            return Ok(None);
        }
        let sink = Arc::clone(sink);
        let written = async {
            Ok(Some(
                side::blocking(move || lock(&sink).write(events, must_sync)).await??,
            ))
        }
        .await;
        if written.is_err() {
            let mut queue = lock(&self.queue);
            queue.dropped += lost;
            self.count_dropped(&mut queue, count);
        }
        for change in taken.changes {
            let _ = change.send(written.is_ok());
        }
        written
    }
}
