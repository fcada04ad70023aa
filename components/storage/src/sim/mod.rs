//! The simulated store: in the simulator, it stands behind [`crate::Storage`] whatever the configuration names.
//!
//! Every process of a simulation has one, or several have clones of the same. Crashes do not touch it. Each operation takes at least one wait
//! and is a point at which the process may crash (see [`vivace_shards::sim::io_step`]); the operation has then happened or not, by seed.
//! An upload is there as a whole once it is finished, and not at all before.
//!
//! Retries are below what is simulated: a fault is what remains after them, and reaches the caller.

mod conditional;
mod fault;
mod quirks;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::ops::{Bound, Range};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use chrono::{DateTime, Utc};
use vivace_shards::sim::{self, Durable};
use vivace_shards::{rand, time};

pub(crate) use conditional::{get_versioned, put_if};
pub use fault::{Effect, Fault, Faults, Operation};
pub use quirks::{Conditions, Quirks};

use crate::error::Error;
use crate::info::{ObjectInfo, Page, PageRequest};

/// Keys of one page of a listing.
const PAGE_KEYS: usize = 1_000;

/// How long a request over a cut route is retried, and how often.
const CUT_TIMEOUT: Duration = Duration::from_secs(60);
const CUT_RETRY: Duration = Duration::from_secs(1);

const PACKET_BYTES: u64 = 1_400;

struct Object {
    bytes: Bytes,
    last_modified: DateTime<Utc>,
}

/// A simulated store. Tests get hold of it with `sim.durable(process, SimStore::new)`. Clones are the same store.
#[derive(Clone, Default)]
pub struct SimStore {
    objects: Rc<RefCell<BTreeMap<String, Object>>>,
    faults: Rc<RefCell<Faults>>,
    injected: Rc<RefCell<Vec<Fault>>>,
    quirks: Rc<Cell<Quirks>>,
    write_interval: Rc<Cell<Duration>>,
    writes: Rc<Cell<u64>>,
    requests: Rc<RefCell<BTreeMap<Operation, u64>>>,
    largest: Rc<RefCell<BTreeMap<String, usize>>>,
    /// The requests of this handle get no response.
    is_cut: Rc<Cell<bool>>,
    /// Its reads of more than one packet get no response.
    loses_large_reads: Rc<Cell<bool>>,
}

impl Durable for SimStore {
    /// The store is another machine.
    fn on_crash(&self, _: &mut dyn FnMut(u64) -> u64) {}
}

/// The current simulated process's store; none on real shards and outside of shards.
pub(crate) fn current() -> Option<Rc<SimStore>> {
    sim::durable(SimStore::new)
}

pub(crate) fn write_interval() -> Duration {
    current().map_or(Duration::ZERO, |store| store.write_interval.get())
}

fn count_write(key: &str, bytes: &Bytes) {
    let Some(store) = current() else { return };
    store.writes.set(store.writes.get() + 1);
    let mut largest = store.largest.borrow_mut();
    let size = largest.entry(key.to_owned()).or_default();
    *size = bytes.len().max(*size);
}

fn name() -> Arc<str> {
    "simulated store".into()
}

fn gone(operation: Operation, key: &str) -> Error {
    failure(operation, key, "the simulated process is gone")
}

fn failure(operation: Operation, key: &str, cause: &str) -> Error {
    Error::Unavailable {
        store: name(),
        operation: operation.verb(),
        key: key.to_owned(),
        cause: cause.to_owned(),
    }
}

/// The store's time; the simulated clock says it outside of shards, too, as the start of the world.
fn now() -> DateTime<Utc> {
    let nanos = i64::try_from(time::unix_nanos()).unwrap_or(i64::MAX);
    DateTime::from_timestamp_nanos(nanos)
}

impl SimStore {
    /// An empty store without faults.
    pub fn new() -> Self {
        Self::default()
    }

    /// The same store, over a route of its own. Clones of it share that route.
    #[must_use]
    pub fn with_own_route(&self) -> Self {
        Self {
            is_cut: Rc::default(),
            loses_large_reads: Rc::default(),
            ..self.clone()
        }
    }

    /// While the route is cut, requests hang until their timeout.
    pub fn set_cut(&self, is_cut: bool) {
        self.is_cut.set(is_cut);
    }

    /// An MTU black hole: reads of large ranges hang until their timeout.
    pub fn set_loses_large_reads(&self, loses: bool) {
        self.loses_large_reads.set(loses);
    }

    /// All objects by key.
    pub fn objects(&self) -> BTreeMap<String, Bytes> {
        let objects = self.objects.borrow();
        let entry = |(key, object): (&String, &Object)| (key.clone(), object.bytes.clone());
        objects.iter().map(entry).collect()
    }

    /// Puts an object behind everybody's back.
    pub fn insert(&self, key: &str, bytes: impl Into<Bytes>) {
        let object = Object {
            bytes: bytes.into(),
            last_modified: now(),
        };
        self.objects.borrow_mut().insert(key.to_owned(), object);
    }

    /// Removes an object behind everybody's back. False if there was none.
    pub fn remove(&self, key: &str) -> bool {
        self.objects.borrow_mut().remove(key).is_some()
    }

    /// Faults that happen by seed from now on, instead of those set before.
    pub fn set_faults(&self, faults: Faults) {
        *self.faults.borrow_mut() = faults;
    }

    /// Lets a certain fault happen from now on.
    pub fn inject(&self, fault: Fault) {
        self.injected.borrow_mut().push(fault);
    }

    /// How the store behaves from now on.
    pub fn set_quirks(&self, quirks: Quirks) {
        self.quirks.set(quirks);
    }

    pub fn quirks(&self) -> Quirks {
        self.quirks.get()
    }

    /// Sets what [`crate::Storage::write_interval`] returns. Faster writes are not throttled.
    pub fn set_write_interval(&self, interval: Duration) {
        self.write_interval.set(interval);
    }

    /// The number of writes that have taken effect, conditional or not.
    pub fn writes(&self) -> u64 {
        self.writes.get()
    }

    /// The number of requests of a kind so far, failed ones included.
    pub fn requests(&self, operation: Operation) -> u64 {
        self.requests.borrow().get(&operation).copied().unwrap_or(0)
    }

    /// The size in bytes of the largest content that was written to an object.
    pub fn largest(&self, key: &str) -> usize {
        self.largest.borrow().get(key).copied().unwrap_or(0)
    }

    /// Fills the store up, or makes room.
    pub fn set_full(&self, is_full: bool) {
        self.set_quirks(Quirks {
            is_full,
            ..self.quirks()
        });
    }

    /// From now on nothing goes wrong, and there is room. Other quirks stay.
    pub fn heal(&self) {
        self.set_full(false);
        self.set_faults(Faults::default());
        self.injected.borrow_mut().clear();
    }

    fn strike(&self, operation: Operation, key: &str) -> Option<Effect> {
        let injected = fault::strike(&mut self.injected.borrow_mut(), operation, key);
        injected.or_else(|| self.faults.borrow().strike(rand::below))
    }

    /// One operation that happens whole or not at all. `action` may run twice.
    async fn perform<T>(
        &self,
        operation: Operation,
        key: &str,
        action: impl Fn(&mut BTreeMap<String, Object>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        *self.requests.borrow_mut().entry(operation).or_default() += 1;
        hang_while(&self.is_cut, operation, key).await?;
        let effect = self.strike(operation, key);
        let mut late = match effect {
            Some(Effect::Late(delay)) => delay,
            _ => Duration::ZERO,
        };
        if !late.is_zero() {
            // It happens at some moment of this time.
            let way = late.mul_f64(rand::below(1000) as f64 / 1000.0);
            time::sleep(way).await;
            late -= way;
        }
        let page_time = self.quirks().page_time;
        if operation == Operation::List && !page_time.is_zero() {
            time::sleep(page_time).await;
        }
        let run = || match operation {
            Operation::Put | Operation::Write | Operation::Copy if self.quirks().is_full => {
                Err(Error::Full {
                    store: name(),
                    key: key.to_owned(),
                    cause: "507 Insufficient Storage".to_owned(),
                })
            }
            _ => action(&mut self.objects.borrow_mut()),
        };
        if sim::io_step().await {
            if rand::below(2) == 0 {
                // Nobody will ever hear of how it went.
                let _ = run();
            }
            sim::crash_now().await;
            return pending().await;
        }
        match effect {
            Some(Effect::Refused) => Err(failure(operation, key, "503 Service Unavailable")),
            Some(Effect::Denied) => Err(Error::Permission {
                store: name(),
                key: key.to_owned(),
                cause: "403 Forbidden".to_owned(),
            }),
            Some(Effect::LostAnswer) => {
                // Done, but nobody hears of it.
                let _ = run();
                Err(failure(operation, key, "the connection was cut"))
            }
            Some(Effect::Repeated) => {
                let first = run();
                // As a client does that lost the first answer.
                run().or(first)
            }
            Some(Effect::Late(_)) => {
                let done = run();
                time::sleep(late).await;
                done
            }
            None => run(),
        }
    }
}

async fn hang_while(is_lost: &Cell<bool>, operation: Operation, key: &str) -> Result<(), Error> {
    let began = time::Instant::now();
    while is_lost.get() {
        if began.elapsed() >= CUT_TIMEOUT {
            return Err(failure(operation, key, "the request timed out"));
        }
        time::sleep(CUT_RETRY).await;
    }
    Ok(())
}

async fn perform<T>(
    operation: Operation,
    key: &str,
    action: impl Fn(&mut BTreeMap<String, Object>) -> Result<T, Error>,
) -> Result<T, Error> {
    let store = current().ok_or_else(|| gone(operation, key))?;
    store.perform(operation, key, action).await
}

fn find<'a>(objects: &'a BTreeMap<String, Object>, key: &str) -> Result<&'a Object, Error> {
    objects.get(key).ok_or_else(|| Error::NotFound {
        store: name(),
        key: key.to_owned(),
    })
}

fn info(object: &Object) -> ObjectInfo {
    ObjectInfo {
        size: object.bytes.len() as u64,
        last_modified: object.last_modified,
    }
}

pub(crate) async fn put(key: &str, bytes: Bytes) -> Result<(), Error> {
    let action = |objects: &mut BTreeMap<String, Object>| {
        count_write(key, &bytes);
        let (bytes, last_modified) = (bytes.clone(), now());
        let object = Object {
            bytes,
            last_modified,
        };
        objects.insert(key.to_owned(), object);
        Ok(())
    };
    perform(Operation::Put, key, action).await
}

pub(crate) async fn get(key: &str) -> Result<Bytes, Error> {
    let action = |objects: &mut BTreeMap<String, Object>| Ok(find(objects, key)?.bytes.clone());
    perform(Operation::Get, key, action).await
}

pub(crate) async fn get_range(key: &str, range: Range<u64>) -> Result<Bytes, Error> {
    if let Some(store) = current().filter(|_| range.end.saturating_sub(range.start) > PACKET_BYTES)
    {
        hang_while(&store.loses_large_reads, Operation::Get, key).await?;
    }
    let action = |objects: &mut BTreeMap<String, Object>| {
        let bytes = &find(objects, key)?.bytes;
        let len = bytes.len() as u64;
        let (start, end) = (range.start.min(len), range.end.min(len));
        let asked = range.end.saturating_sub(range.start);
        let got = end.saturating_sub(start);
        let place = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        if got == asked {
            return Ok(bytes.slice(place(start)..place(start + got)));
        }
        Err(Error::WrongLength {
            store: name(),
            key: key.to_owned(),
            asked,
            got,
        })
    };
    perform(Operation::Get, key, action).await
}

pub(crate) async fn head(key: &str) -> Result<Option<ObjectInfo>, Error> {
    let action = |objects: &mut BTreeMap<String, Object>| Ok(objects.get(key).map(info));
    perform(Operation::Head, key, action).await
}

pub(crate) async fn delete(key: &str) -> Result<(), Error> {
    let action = |objects: &mut BTreeMap<String, Object>| {
        objects.remove(key);
        Ok(())
    };
    perform(Operation::Delete, key, action).await
}

pub(crate) async fn copy(from: &str, to: &str) -> Result<(), Error> {
    let action = |objects: &mut BTreeMap<String, Object>| {
        let (bytes, last_modified) = (find(objects, from)?.bytes.clone(), now());
        let object = Object {
            bytes,
            last_modified,
        };
        objects.insert(to.to_owned(), object);
        Ok(())
    };
    perform(Operation::Copy, from, action).await
}

/// One page of a listing. Its token is its last key.
pub(crate) async fn page(request: &PageRequest) -> Result<Page, Error> {
    let prefix = request.prefix.as_str();
    let action = |objects: &mut BTreeMap<String, Object>| {
        let from = match request.token.as_ref().or(request.after.as_ref()) {
            Some(after) => Bound::Excluded(after.as_str()),
            None => Bound::Included(prefix),
        };
        let mut under = objects
            .range::<str, _>((from, Bound::Unbounded))
            .take_while(|(key, _)| key.starts_with(prefix))
            .filter(|(key, _)| !(request.is_shallow && key[prefix.len()..].contains('/')))
            .map(|(key, object)| (key.as_str(), info(object)));
        let listed: Vec<_> = under.by_ref().take(PAGE_KEYS).collect();
        let next = under.next().and(listed.last());
        let next = next.map(|(key, _)| (*key).to_owned());
        Ok(Page::new(listed.iter().copied(), request.wanted, next))
    };
    perform(Operation::List, prefix, action).await
}

/// The names between `prefix` and the next slash.
pub(crate) async fn folders(prefix: &str) -> Result<Vec<String>, Error> {
    let action = |objects: &mut BTreeMap<String, Object>| {
        let under = objects.range(prefix.to_owned()..);
        let under = under.map_while(|(key, _)| key.strip_prefix(prefix));
        let names = under.filter_map(|rest| Some(rest.split_once('/')?.0));
        let names: BTreeSet<&str> = names.collect();
        Ok(names.into_iter().map(str::to_owned).collect())
    };
    perform(Operation::List, prefix, action).await
}

/// What is uploaded piece by piece.
pub(crate) struct SimUpload {
    key: String,
    written: BytesMut,
}

impl SimUpload {
    pub(crate) fn new(key: &str) -> Self {
        Self {
            key: key.to_owned(),
            written: BytesMut::new(),
        }
    }

    pub(crate) async fn write(&mut self, bytes: Bytes) -> Result<(), Error> {
        let key = self.key.as_str();
        perform(Operation::Write, key, |_| Ok(())).await?;
        self.written.extend_from_slice(&bytes);
        Ok(())
    }

    pub(crate) async fn finish(self) -> Result<(), Error> {
        put(&self.key, self.written.freeze()).await
    }
}
