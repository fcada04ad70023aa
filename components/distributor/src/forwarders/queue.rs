//! One forwarder on one shard: a queue for each tenant with requests under way, and its workers.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use vivace_limits::Throttle;
use vivace_otlp_client::OtlpClient;
use vivace_shards::memory::{Charge, Kind, try_charge};
use vivace_shards::time::Instant;
use vivace_shards::{Class, breathe, spawn};

use super::filter::ForwarderFilter;
use super::metrics::{Metrics, QueueMetrics};
use super::settings::ForwarderSettings;
use crate::forwarders::limits::{LOG_LINES_PER_SECOND, QUEUE_REQUESTS, QUEUE_WORKERS, QUEUES};

pub struct ForwarderQueue {
    pub name: String,
    endpoints: Vec<OtlpClient>,
    filter: Option<Arc<ForwarderFilter>>,
    /// Most bytes of requests that wait or are being sent, and how many there are.
    room: u64,
    bytes: Cell<u64>,
    /// A queue is here while it has a worker.
    queues: RefCell<HashMap<Rc<str>, Rc<Queue>>>,
    log: RefCell<Throttle>,
}

struct Queue {
    tenant: Rc<str>,
    waiting: RefCell<VecDeque<(Bytes, Charge)>>,
    /// Of requests that wait or are being sent.
    bytes: Cell<u64>,
    workers: Cell<usize>,
    metrics: QueueMetrics,
}

impl ForwarderQueue {
    pub fn new(settings: &ForwarderSettings, room: u64) -> Self {
        Self {
            name: settings.name.clone(),
            endpoints: settings
                .endpoints
                .iter()
                .cloned()
                .map(OtlpClient::new)
                .collect(),
            filter: settings.filter.clone(),
            room,
            bytes: Cell::new(0),
            queues: RefCell::default(),
            log: RefCell::new(Throttle::per_second(LOG_LINES_PER_SECOND)),
        }
    }

    pub fn is_busy(&self) -> bool {
        !self.queues.borrow().is_empty()
    }

    /// Queues a request or drops it. Never waits.
    pub fn push(self: &Rc<Self>, tenant: &str, request: &Bytes, metrics: &Metrics) {
        let known = self.queues.borrow().get(tenant).cloned();
        let queue = known.unwrap_or_else(|| {
            Rc::new(Queue {
                tenant: tenant.into(),
                waiting: RefCell::default(),
                bytes: Cell::new(0),
                workers: Cell::new(0),
                metrics: metrics.of(&self.name, tenant),
            })
        });
        queue.metrics.queued.inc();
        let bytes = request.len() as u64;
        let charge = match self.admit(&queue, bytes) {
            Ok(charge) => charge,
            Err(why) => {
                queue.metrics.dropped.inc();
                return self.warn(tenant, "dropping a request for a forwarder", why);
            }
        };
        self.bytes.update(|all| all + bytes);
        queue.bytes.update(|own| own + bytes);
        queue.metrics.length.inc();
        (queue.waiting.borrow_mut()).push_back((request.clone(), charge));
        if queue.workers.get() == 0 {
            (self.queues.borrow_mut()).insert(Rc::clone(&queue.tenant), Rc::clone(&queue));
        }
        if queue.workers.get() < QUEUE_WORKERS {
            queue.workers.update(|workers| workers + 1);
            spawn(Class::Background, Rc::clone(self).work(queue)).detach();
        }
    }

    fn admit(&self, queue: &Queue, bytes: u64) -> Result<Charge, &'static str> {
        if self.endpoints.is_empty() {
            return Err("it is disabled because its configuration is invalid");
        }
        let is_new = queue.workers.get() == 0;
        // A tenant leaves half of the room to the others, unless this is its only request.
        let is_greedy = !is_new && queue.bytes.get() + bytes > self.room / 2;
        if queue.waiting.borrow().len() >= QUEUE_REQUESTS || is_greedy {
            return Err("the tenant's queue is full");
        }
        if self.bytes.get() + bytes > self.room || (is_new && self.queues.borrow().len() >= QUEUES)
        {
            return Err("the forwarder's queues are full");
        }
        try_charge(bytes, Kind::Background).map_err(|_| "memory is short")
    }

    async fn work(self: Rc<Self>, queue: Rc<Queue>) {
        let next = || queue.waiting.borrow_mut().pop_front();
        while let Some((request, charge)) = next() {
            queue.metrics.length.dec();
            self.send(&queue, request).await;
            self.bytes.update(|all| all - charge.bytes());
            queue.bytes.update(|own| own - charge.bytes());
            breathe().await;
        }
        queue.workers.update(|workers| workers - 1);
        if queue.workers.get() == 0 {
            self.queues.borrow_mut().remove(&queue.tenant);
        }
    }

    /// One try at each endpoint.
    async fn send(&self, queue: &Queue, request: Bytes) {
        let request = match &self.filter {
            Some(filter) => {
                let kept = filter.apply(&request).await;
                drop(request);
                kept.into()
            }
            None => request,
        };
        if request.is_empty() {
            return;
        }
        let send = async |endpoint: &OtlpClient| {
            let sent = endpoint.send_for(&queue.tenant, request.clone()).await;
            queue.metrics.pushes.inc();
            if let Err(why) = sent {
                queue.metrics.failures.inc();
                self.warn(&queue.tenant, "failed to forward spans", &why);
            }
        };
        join_all(self.endpoints.iter().map(send)).await;
    }

    fn warn(&self, tenant: &str, msg: &str, error: &str) {
        if let Some(suppressed) = self.log.borrow_mut().pass(Instant::now().as_nanos()) {
            tracing::warn!(msg, forwarder = self.name, tenant, error, suppressed);
        }
    }
}
