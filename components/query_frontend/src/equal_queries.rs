//! Equal requests share a response, which saves the merging and encoding that shared jobs leave to each of them.
//!
//! They run one at a time, and a run answers all that arrived before it took its view. So no response lacks a span, or has a
//! redacted trace, that was acknowledged before its request.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{Mutex as FairMutex, OwnedMutexGuard};
use vivace_messages::TraceSourceError;
use vivace_protocol::internal::Caller;

use crate::answer::Encoded;

/// The callers with their policies, and all else of the request that its response depends on.
#[derive(Clone, PartialEq, Eq)]
struct Key {
    callers: Vec<Caller>,
    request: String,
}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.callers
            .iter()
            .for_each(|caller| caller.tenant.hash(state));
        self.request.hash(state);
    }
}

type Outcome = Result<Encoded, TraceSourceError>;

#[derive(Default)]
pub struct EqualQueries(Mutex<HashMap<Key, Weak<Group>>>);

/// The equal requests that are under way.
struct Group {
    all: Arc<EqualQueries>,
    key: Key,
    arrivals: AtomicU64,
    last_run: Arc<FairMutex<Run>>,
}

#[derive(Default)]
struct Run {
    /// The requests that had arrived when it began.
    covers: u64,
    outcome: Option<Outcome>,
}

/// The request that runs for its group. If it is dropped without an outcome, the next one runs.
pub struct Leader {
    run: OwnedMutexGuard<Run>,
    group: Arc<Group>,
}

pub enum Role {
    Leader(Leader),
    Follower(Box<Outcome>),
}

impl EqualQueries {
    /// Waits until the request has another one's outcome, or has to run itself.
    pub async fn join(self: &Arc<Self>, callers: &[Caller], request: String) -> Role {
        let group = self.group(Key {
            callers: callers.to_vec(),
            request,
        });
        let number = group.arrivals.fetch_add(1, SeqCst);
        let mut run = Arc::clone(&group.last_run).lock_owned().await;
        if let Some(outcome) = run.outcome.as_ref().filter(|_| number < run.covers) {
            return Role::Follower(Box::new(outcome.clone()));
        }
        run.outcome = None;
        Role::Leader(Leader { run, group })
    }

    fn group(self: &Arc<Self>, key: Key) -> Arc<Group> {
        let mut groups = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        groups.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let group = Arc::new(Group {
                all: Arc::clone(self),
                key: key.clone(),
                arrivals: AtomicU64::new(0),
                last_run: Arc::default(),
            });
            groups.insert(key, Arc::downgrade(&group));
            group
        })
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let mut groups = self.all.0.lock().unwrap_or_else(PoisonError::into_inner);
        if groups
            .get(&self.key)
            .is_some_and(|group| group.strong_count() == 0)
        {
            groups.remove(&self.key);
        }
    }
}

impl Leader {
    /// Has to precede each view that the query takes. Returns whether other requests may get the outcome.
    pub fn begin(&mut self) -> bool {
        self.run.covers = self.group.arrivals.load(SeqCst);
        self.run.covers > 1
    }

    pub fn finish(mut self, outcome: Outcome) {
        self.run.outcome = Some(outcome);
    }
}
