//! The ceiling of a shard's connections, in memory and in number.
//!
//! Above it, a new connection is closed after its first request, so only the surplus reconnects. Closing the connection that has been
//! idle the longest would hit the exporter that sends next, and so every exporter in turn.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use slab::Slab;
use vivace_sort::ColdSort;

use super::guard::Activity;
use super::options::{DEFAULT_MAX_CONNECTIONS, ServerOptions};
use crate::memory::{self, Charge, Kind};
use crate::time::{Instant, sleep};
use crate::{Class, context, shard_count, spawn};

/// A connection that was used more recently may be about to send, or to flush its response.
const MIN_IDLE: Duration = Duration::from_secs(1);

/// A connection that has been idle for so long gives way to new ones. SDKs export every 5 s.
const LONG_IDLE: Duration = Duration::from_secs(30);

/// For how long an HTTP/2 client may take to acknowledge the GOAWAY. Calls that it has sent by then are served.
const GOAWAY_GRACE: Duration = Duration::from_secs(1);

/// How often idle connections are looked for while the shard is above its ceiling.
const SEARCH_INTERVAL: Duration = Duration::from_millis(50);

/// The connections of all listeners of a shard.
#[derive(Default)]
pub(super) struct ShardConnections {
    open: RefCell<Slab<(Rc<Activity>, Waker)>>,
    bytes: Cell<u64>,
    max_bytes: u64,
    max_count: Cell<usize>,
    is_evicting: Cell<bool>,
}

impl ShardConnections {
    /// Returns those of this shard, for one of its listeners.
    pub fn of(listener: &ServerOptions) -> Rc<Self> {
        let max_bytes = memory::ceiling(Kind::Connection) / shard_count() as u64;
        let all = context::current().local(|| Self {
            max_bytes,
            ..Self::default()
        });
        // Idle connections must take neither a listener's last places nor the file descriptors of the log.
        let descriptors = crate::runtime::open_files_limit() / shard_count();
        let places = listener.connection_limit().max(DEFAULT_MAX_CONNECTIONS);
        let count = (places - 1).min(descriptors / 4 * 3);
        all.max_count.update(|known| known.max(count));
        all
    }

    pub fn is_full(&self) -> bool {
        self.bytes.get() > self.max_bytes || self.open.borrow().len() > self.max_count.get()
    }

    /// Runs a connection, and charges its buffers. Returns false if it was evicted.
    pub async fn run(
        self: Rc<Self>,
        activity: &Rc<Activity>,
        mut connection: Pin<&mut dyn Future<Output = ()>>,
    ) -> bool {
        let waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        let key = self.open.borrow_mut().insert((Rc::clone(activity), waker));
        let mut entry = ConnectionEntry {
            all: self,
            key,
            charge: memory::charge(0, Kind::Connection),
        };
        // Its first request may be there already, and must find it counted.
        entry.resize(activity.memory_bytes());
        poll_fn(|context| {
            // An evicted connection sends its GOAWAY here, and serves a request that has just arrived.
            let poll = connection.as_mut().poll(context);
            let evicted_at = activity.evicted_at.get();
            let is_over = |at: Instant| !activity.is_h2() || at.elapsed() >= GOAWAY_GRACE;
            if evicted_at.is_some_and(is_over) && activity.idle_time() >= MIN_IDLE {
                return Poll::Ready(false);
            }
            entry.resize(activity.memory_bytes());
            poll.map(|()| evicted_at.is_none())
        })
        .await
    }

    /// Evicts the connections that have been idle for long, down to seven eighths of the ceiling. The newest idle ones follow only if
    /// the others have grown beyond the ceiling, or if they leave the listener no places for the surplus.
    fn evict_idle(&self) {
        let open = self.open.borrow();
        let entries = open.iter().map(|(_, entry)| entry);
        let staying = Vec::from_iter(entries.filter(|(one, _)| one.evicted_at.get().is_none()));
        let (mut bytes, mut young_bytes, mut idle) = (0, 0, Vec::new());
        for entry @ (activity, _) in staying.iter().copied() {
            bytes += activity.memory_bytes();
            if activity.opened_at.elapsed() < MIN_IDLE {
                young_bytes += activity.memory_bytes();
            }
            let time = activity.idle_time();
            if time >= MIN_IDLE {
                idle.push((
                    (time >= LONG_IDLE).then_some(time),
                    activity.opened_at,
                    entry,
                ));
            }
        }
        idle.cold_sort_by_key(|(long_idle, opened_at, _)| (*long_idle, *opened_at));
        let mut count = staying.len();
        while let Some((long_idle, _, (activity, waker))) = idle.pop() {
            let max_bytes = match long_idle {
                Some(_) => self.max_bytes / 8 * 7,
                None => self.max_bytes.saturating_add(young_bytes),
            };
            if bytes <= max_bytes && count <= self.max_count.get() / 8 * 7 {
                break;
            }
            (bytes, count) = (bytes - activity.memory_bytes(), count - 1);
            activity.evicted_at.set(Some(Instant::now()));
            waker.wake_by_ref();
        }
    }

    /// To be called when a request begins. Returns whether its connection is new and above the ceiling, and so ends with the response.
    pub fn evicts_as_surplus(&self, activity: &Activity) -> bool {
        let is_surplus = activity.is_new() && self.is_full();
        if is_surplus {
            activity.evicted_at.update(|at| at.or(Some(Instant::now())));
        }
        is_surplus
    }
}

/// A connection's place among those of its shard.
struct ConnectionEntry {
    all: Rc<ShardConnections>,
    key: usize,
    /// It is never refused: a full server must still answer that it is.
    charge: Charge,
}

impl ConnectionEntry {
    fn resize(&mut self, bytes: u64) {
        let before = self.charge.bytes();
        if bytes == before {
            return;
        }
        self.charge.resize(bytes);
        self.all
            .bytes
            .update(|sum| sum - before + self.charge.bytes());
        if self.all.is_full() && !self.all.is_evicting.replace(true) {
            let all = Rc::clone(&self.all);
            let evict = async move {
                while all.is_full() {
                    all.evict_idle();
                    sleep(SEARCH_INTERVAL).await;
                }
                all.is_evicting.set(false);
            };
            spawn(Class::Ingest, evict).detach();
        }
    }
}

impl Drop for ConnectionEntry {
    fn drop(&mut self) {
        self.all.open.borrow_mut().remove(self.key);
        self.all.bytes.update(|sum| sum - self.charge.bytes());
    }
}
