//! Equal requests share a response, which saves the merging and encoding that shared jobs leave to each of them.
//!
//! A run answers all that arrived before it took its view. So no response lacks a span, or has a redacted trace, that was
//! acknowledged before its request. A later request starts the next run, and a run goes on while any of its clients waits.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, pending, select};
use tokio::sync::watch;
use vivace_messages::TraceSourceError;
use vivace_protocol::internal::Caller;
use vivace_shards::time::timeout;
use vivace_shards::{Class, spawn};

use crate::answer::Encoded;
use crate::limits::EQUAL_QUERY_WAIT;
use crate::stats::QueryStats;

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

#[derive(Clone)]
pub enum RunState {
    /// Further requests may join.
    Open,
    Begun,
    /// None: it has no outcome to share, so its followers have to run themselves.
    Ended(Option<Box<Outcome>>),
}

/// Each follower of a run has a receiver.
pub type SharedRun = watch::Sender<RunState>;

/// The newest run for each key.
#[derive(Default)]
pub struct EqualQueries(Mutex<HashMap<Key, Arc<SharedRun>>>);

/// The request that runs for its followers.
pub struct Leader {
    all: Arc<EqualQueries>,
    key: Key,
    run: Arc<SharedRun>,
    outcome: Option<Box<Outcome>>,
}

pub enum Role {
    Leader(Leader),
    Follower(Box<Outcome>),
}

impl EqualQueries {
    fn runs(&self) -> MutexGuard<'_, HashMap<Key, Arc<SharedRun>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the request has another one's outcome, or has to run itself.
    pub async fn join(self: &Arc<Self>, callers: &[Caller], request: String) -> Role {
        let key = Key {
            callers: callers.to_vec(),
            request,
        };
        loop {
            let (newest, leader) = self.follow_or_lead(&key);
            if let Some(leader) = leader {
                // Before the wait, so that the run also goes on for its followers if this client leaves during it.
                QueryStats::current()
                    .led_run
                    .set(Arc::downgrade(&leader.run));
                let _ = timeout(EQUAL_QUERY_WAIT, outcome_of(newest)).await;
                return Role::Leader(leader);
            }
            if let Some(outcome) = outcome_of(newest).await {
                return Role::Follower(outcome);
            }
        }
    }

    /// Subscribes to the newest run. Unless that is open, it also adds the next one.
    fn follow_or_lead(
        self: &Arc<Self>,
        key: &Key,
    ) -> (Option<watch::Receiver<RunState>>, Option<Leader>) {
        let mut runs = self.runs();
        let newest = runs.get(key).map(|run| run.subscribe());
        let is_open = newest
            .iter()
            .any(|run| matches!(*run.borrow(), RunState::Open));
        let leader = (!is_open).then(|| {
            let run = Arc::new(SharedRun::new(RunState::Open));
            runs.insert(key.clone(), Arc::clone(&run));
            Leader {
                all: Arc::clone(self),
                key: key.clone(),
                run,
                outcome: None,
            }
        });
        (newest, leader)
    }
}

async fn outcome_of(run: Option<watch::Receiver<RunState>>) -> Option<Box<Outcome>> {
    let mut run = run?;
    loop {
        if let RunState::Ended(outcome) = &*run.borrow_and_update() {
            return outcome.clone();
        }
        run.changed().await.ok()?;
    }
}

impl Leader {
    /// Has to precede the query's first view. Returns whether other requests may get the outcome.
    pub fn begin(&self) -> bool {
        self.run.send_replace(RunState::Begun);
        !self.run.is_closed()
    }

    pub fn finish(mut self, outcome: Outcome) {
        self.outcome = Some(Box::new(outcome));
    }
}

impl Drop for Leader {
    fn drop(&mut self) {
        let mut runs = self.all.runs();
        if runs
            .get(&self.key)
            .is_some_and(|newest| Arc::ptr_eq(newest, &self.run))
        {
            runs.remove(&self.key);
        }
        self.run.send_replace(RunState::Ended(self.outcome.take()));
    }
}

/// The handler of a request. If it is dropped while it leads a run, it goes on in a task of its own until the followers have left.
pub struct DetachableHandler<T: 'static> {
    work: LocalBoxFuture<'static, T>,
    stats: Rc<QueryStats>,
}

impl<T> DetachableHandler<T> {
    pub async fn run(work: LocalBoxFuture<'static, T>) -> T {
        let mut handler = Self {
            work,
            stats: Rc::default(),
        };
        handler.stats.collect(&mut handler.work).await
    }
}

impl<T> Drop for DetachableHandler<T> {
    fn drop(&mut self) {
        let run = self.stats.led_run.take().upgrade();
        if let Some(run) = run.filter(|run| !run.is_closed()) {
            let work = std::mem::replace(&mut self.work, pending().boxed_local());
            spawn(Class::Query, async move {
                select(work, pin!(run.closed())).await;
            })
            .detach();
        }
    }
}
