//! Sees shards that do not come back from a task.
//!
//! A poll that was too long is counted when it ends. One that never ends would not be seen by
//! anyone on its shard, so the thread that started the shards looks at their pulses.

use std::panic::Location;
use std::ptr;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use super::cpu_set_changes::CpuSetWatcher;
use super::run::Run;
use crate::exec::Load;
use crate::limits::{WATCHDOG_PATIENCE, WATCHDOG_PERIOD};
use crate::metrics;

/// What others can see of a shard at work. It is written at each poll, so it shares no cache line with another shard's.
#[repr(align(128))]
pub(crate) struct Pulse {
    pub(crate) load: Load,
    /// The time that the shard has spent in tasks. Only the shard writes it.
    pub(crate) busy_nanos: AtomicU64,
    /// When the shard began the turn it is in; 0 while it waits in its driver.
    turn: AtomicU64,
    /// Where the task that it polls was spawned.
    /// Relaxed: a location is never written, and a site that does not belong to `turn` only misleads a log line.
    site: AtomicPtr<Location<'static>>,
}

impl Default for Pulse {
    fn default() -> Self {
        Pulse {
            load: Load::default(),
            busy_nanos: AtomicU64::new(0),
            turn: AtomicU64::new(0),
            site: AtomicPtr::new(ptr::null_mut()),
        }
    }
}

impl Pulse {
    pub(crate) fn begin_turn(&self, now_nanos: u64) {
        self.turn.store(now_nanos.max(1), Ordering::Relaxed);
    }

    pub(crate) fn end_turn(&self) {
        self.turn.store(0, Ordering::Relaxed);
    }

    pub(crate) fn polls(&self, site: &'static Location<'static>) {
        self.site
            .store(ptr::from_ref(site).cast_mut(), Ordering::Relaxed);
    }

    #[allow(unsafe_code, reason = "an atomic reference has no safe form")]
    fn site(&self) -> Option<&'static Location<'static>> {
        let site = self.site.load(Ordering::Relaxed);
        // SAFETY: the pointer is null or was made from a `&'static Location` in `polls`, the only
        // place that stores it; nobody ever writes through it.
        unsafe { site.as_ref() }
    }
}

/// Watches the shards until the run is over. For the thread that started them.
pub(super) fn watch(run: &Run) {
    let mut warned: Vec<u64> = vec![0; run.pulses().len()];
    let mut cpu_set = CpuSetWatcher::new();
    while !run.is_over() {
        thread::park_timeout(WATCHDOG_PERIOD);
        cpu_set.check();

        let now = crate::time::Instant::now().as_nanos();
        for (shard, (pulse, warned)) in run.pulses().iter().zip(&mut warned).enumerate() {
            let turn = pulse.turn.load(Ordering::Relaxed);
            let held = Duration::from_nanos(now.saturating_sub(turn));
            if turn == 0 || turn == *warned || held < WATCHDOG_PATIENCE {
                continue;
            }
            *warned = turn;
            let site = pulse.site().map(ToString::to_string).unwrap_or_default();
            tracing::error!(
                shard,
                site,
                ?held,
                "shard is blocked by a task that has not yielded"
            );
            metrics::counter_vec(
                "vivace_shard_stuck_total",
                "Number of times a task blocked a shard for more than one second.",
                &["shard", "site"],
            )
            .with_label_values(&[shard.to_string(), site])
            .inc();
        }
    }
}
