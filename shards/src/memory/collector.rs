//! The budget in `/metrics`.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGauge, IntGaugeVec, Opts};

use super::uploads::ABORTED_UPLOADS;
use super::{Kind, Pool};

/// The registry of metrics is static, so it needs a way to the pools. Only tests have more than one with a limit.
static POOLS: Mutex<Vec<Weak<Pool>>> = Mutex::new(Vec::new());

pub(super) fn export(pool: &Arc<Pool>) {
    let mut all = POOLS.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|known| known.strong_count() > 0);
    all.push(Arc::downgrade(pool));
}

/// Adds up the shards' counters when it is asked.
pub(crate) struct BudgetCollector {
    used: IntGaugeVec,
    limit: IntGauge,
}

impl BudgetCollector {
    pub(crate) fn new() -> Self {
        // Invariant: constant valid names build.
        Self {
            used: IntGaugeVec::new(
                Opts::new(
                    "vivace_memory_used_bytes",
                    "Bytes charged to the memory budget, by use.",
                ),
                &["kind"],
            )
            .expect("valid constant names build"),
            limit: IntGauge::new(
                "vivace_memory_limit_bytes",
                "The memory budget of the process; 0 when there is no limit.",
            )
            .expect("a valid constant name builds"),
        }
    }
}

impl Collector for BudgetCollector {
    fn desc(&self) -> Vec<&Desc> {
        let mut descs = self.used.desc();
        descs.extend(self.limit.desc());
        descs.extend(ABORTED_UPLOADS.desc());
        descs
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let all = POOLS.lock().unwrap_or_else(PoisonError::into_inner);
        let pools: Vec<Arc<Pool>> = all.iter().filter_map(Weak::upgrade).collect();
        drop(all);
        let whole = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        for label in Kind::ALL.map(|kind| kind.rule().label) {
            let kinds = Vec::from_iter(
                Kind::ALL
                    .into_iter()
                    .filter(|kind| kind.rule().label == label),
            );
            let used = pools.iter().map(|pool| pool.used_for(&kinds)).sum();
            self.used.with_label_values(&[label]).set(whole(used));
        }
        let limits = pools
            .iter()
            .map(|pool| pool.limit.load(std::sync::atomic::Ordering::Relaxed));
        self.limit
            .set(whole(limits.filter(|limit| *limit != u64::MAX).sum()));
        let mut families = self.used.collect();
        families.extend(self.limit.collect());
        families.extend(ABORTED_UPLOADS.collect());
        families
    }
}
