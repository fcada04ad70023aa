//! Where the time of a request has gone, for its log line and for `stats=all`. It is collected while the request's future is polled, so
//! a query that fails or times out has it too.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use vivace_protocol::access::Grant;
use vivace_protocol::internal::Cost;
use vivace_shards::time::Instant;

use crate::equal_queries::SharedRun;

thread_local! {
    static CURRENT: RefCell<Option<Rc<QueryStats>>> = const { RefCell::new(None) };
}

#[derive(Clone, Copy)]
pub enum Phase {
    LiveData,
    Blocks,
    /// Traces that lie in several places are put together and evaluated.
    Joins,
}

#[derive(Clone, Copy, Default)]
pub struct PhaseStats {
    /// For how long any of its jobs was under way. Phases may overlap.
    pub time: Duration,
    pub bytes: u64,
    /// The jobs that are under way, and when the first of them began.
    running: Option<(u32, Instant)>,
}

#[derive(Default)]
pub struct QueryStats {
    strategies: RefCell<Vec<&'static str>>,
    phases: [Cell<PhaseStats>; 3],
    /// The request has had its line in the log.
    pub(crate) is_logged: Cell<bool>,
    pub(crate) principal: Arc<str>,
    /// The TraceQL that was scheduled last.
    pub(crate) query: RefCell<Arc<str>>,
    pub(crate) cpu_time: Cell<Duration>,
    /// The run that equal requests wait for.
    pub(crate) led_run: Rc<Cell<Weak<SharedRun>>>,
}

impl QueryStats {
    pub(crate) fn of_request(grant: &Grant) -> Rc<Self> {
        Rc::new(Self {
            principal: Arc::clone(&grant.principal.name),
            led_run: Rc::clone(&Self::current().led_run),
            ..Self::default()
        })
    }

    /// Returns the bytes of the jobs that have ended.
    pub(crate) fn inspected_bytes(&self) -> u64 {
        self.phases()
            .iter()
            .map(|phase| phase.bytes)
            .fold(0, u64::saturating_add)
    }

    /// Those of the request that is being polled. Outside a request they go nowhere.
    pub fn current() -> Rc<Self> {
        CURRENT.with_borrow(Clone::clone).unwrap_or_default()
    }

    pub(crate) async fn collect<F: Future>(self: &Rc<Self>, work: F) -> F::Output {
        let mut work = pin!(work);
        poll_fn(|context| {
            let outer = CURRENT.replace(Some(Rc::clone(self)));
            let poll = work.as_mut().poll(context);
            CURRENT.set(outer);
            poll
        })
        .await
    }

    pub fn add_strategy(&self, strategy: &'static str) {
        let mut all = self.strategies.borrow_mut();
        if !all.contains(&strategy) {
            all.push(strategy);
        }
    }

    /// In the order in which they began.
    pub(crate) fn strategies(&self) -> String {
        self.strategies.borrow().join(",")
    }

    pub(crate) fn phases(&self) -> [PhaseStats; 3] {
        self.phases.each_ref().map(Cell::get)
    }

    /// As `additionalMetrics`. The value of a strategy is its position.
    pub(crate) fn metrics(&self, cost: &Cost) -> BTreeMap<String, i64> {
        let mut all = BTreeMap::new();
        for (name, phase) in ["liveData", "blocks", "joins"]
            .into_iter()
            .zip(self.phases())
        {
            all.insert(format!("{name}Nanos"), phase.time.as_nanos() as i64);
            all.insert(format!("{name}Bytes"), phase.bytes as i64);
        }
        let sources = &cost.sources;
        for (name, spans) in [
            ("rollupSpans", sources.rollup_spans),
            ("projectionSpans", sources.projection_spans),
            ("scannedSpans", cost.scanned_spans()),
        ] {
            all.insert(name.into(), spans as i64);
        }
        all.extend(
            sources
                .scan_reasons()
                .iter()
                .map(|reason| (format!("scanReason.{reason}"), 1)),
        );
        for (position, strategy) in (1..).zip(&*self.strategies.borrow()) {
            all.insert(format!("strategy.{strategy}"), position);
        }
        all
    }
}

/// Work of a phase, until this is dropped.
pub struct PhaseTimer(Rc<QueryStats>, Phase);

impl PhaseTimer {
    pub fn start(phase: Phase) -> Self {
        let timer = Self(QueryStats::current(), phase);
        timer.update(|stats| stats.running.get_or_insert_with(|| (0, Instant::now())).0 += 1);
        timer
    }

    pub fn add_bytes(&self, bytes: u64) {
        self.update(|stats| stats.bytes = stats.bytes.saturating_add(bytes));
    }

    fn update(&self, change: impl FnOnce(&mut PhaseStats)) {
        let cell = &self.0.phases[self.1 as usize];
        let mut stats = cell.get();
        change(&mut stats);
        cell.set(stats);
    }
}

impl Drop for PhaseTimer {
    fn drop(&mut self) {
        self.update(|stats| match stats.running.take() {
            Some((1, since)) => stats.time += since.elapsed(),
            others => stats.running = others.map(|(count, since)| (count - 1, since)),
        });
    }
}
