//! The text of `/metrics`. With many tenants, it leaves out the series that say nothing (docs/monitoring.md).

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;

use prometheus::proto::{Metric, MetricFamily, MetricType};
use vivace_shards::metrics::{encode, registry};
use vivace_shards::time::Instant;

/// Up to this many tenants, every series is exported.
const FEW_TENANTS: usize = 100;
/// How long the counters of a tenant are exported after the last change of any of them. They go together, so that no ratio loses its
/// numerator alone.
const IDLE: Duration = Duration::from_secs(15 * 60);
const TENANT_LABELS: [&str; 2] = ["tenant", "user"];
/// Prefixes of the metrics of work that goes on for idle tenants too, such as retention. It does not keep their other series exported.
const BACKEND_WORK: [&str; 3] = ["tempo_backend_", "tempodb_", "vivace_backend_"];
/// Gauges for which a missing series means the same as 0. For others it does not: an alert fires if
/// `tempodb_blocklist_tenant_index_builder` is 0.
const AMOUNTS: [&str; 11] = [
    "tempo_backend_scheduler_jobs_active",
    "tempo_backend_scheduler_jobs_pending",
    "tempo_live_store_live_trace_bytes",
    "tempo_live_store_live_traces",
    "tempo_query_frontend_queue_length",
    "tempodb_backend_bytes_total",
    "tempodb_backend_objects_total",
    "tempodb_blocklist_tenant_index_age_seconds",
    "tempodb_compaction_outstanding_blocks",
    "vivace_backend_scheduler_outstanding_oldest_seconds",
    "vivace_blocklist_unreadable_blocks",
];

/// The metrics of the process as Prometheus text.
pub fn render_metrics() -> String {
    static ACTIVITY: LazyLock<Mutex<Activity>> = LazyLock::new(Mutex::default);
    let mut families = registry().gather();
    // After a panic, tenants only count as active for longer.
    let mut activity = ACTIVITY.lock().unwrap_or_else(PoisonError::into_inner);
    activity.thin_out(&mut families, Instant::now());
    drop(activity);
    encode(&families)
}

/// What the last scrape saw. It has two entries for a tenant at most, and none for a tenant without series.
#[derive(Default)]
struct Activity {
    hasher: RandomState,
    /// By [`Activity::group`]: a checksum of the counts, and since when it has been the same.
    groups: HashMap<u64, (u64, Instant)>,
}

impl Activity {
    fn thin_out(&mut self, families: &mut [MetricFamily], now: Instant) {
        let all = families.iter().flat_map(MetricFamily::get_metric);
        let tenants = all.filter_map(tenant_of).collect::<HashSet<_>>().len();
        if tenants <= FEW_TENANTS {
            self.groups = HashMap::new();
            return;
        }
        self.observe(families, now);
        for family in families {
            let mut series = family.take_metric();
            // Scrapers miss names without a series.
            let mut is_first = true;
            series.retain(|one| std::mem::take(&mut is_first) || self.matters(family, one, now));
            family.set_metric(series);
        }
    }

    fn observe(&mut self, families: &[MetricFamily], now: Instant) {
        let mut groups = HashMap::with_capacity(self.groups.len());
        for family in families {
            for series in family.get_metric() {
                if let (Some(tenant), Some(count)) = (tenant_of(series), count_of(family, series)) {
                    let group = groups.entry(self.group(family, tenant));
                    let (sum, _) = group.or_insert((0_u64, now));
                    *sum = sum.wrapping_add(count);
                }
            }
        }
        for (group, (sum, since)) in &mut groups {
            if let Some(before) = self.groups.get(group).filter(|before| before.0 == *sum) {
                *since = before.1;
            }
        }
        self.groups = groups;
    }

    /// Identifies the counters and histograms that are exported or left out together.
    fn group(&self, family: &MetricFamily, tenant: &str) -> u64 {
        let is_backend_work = (BACKEND_WORK.iter()).any(|prefix| family.name().starts_with(prefix));
        self.hasher.hash_one((tenant, is_backend_work))
    }

    fn matters(&self, family: &MetricFamily, series: &Metric, now: Instant) -> bool {
        let Some(tenant) = tenant_of(series) else {
            return true;
        };
        match family.get_field_type() {
            MetricType::GAUGE => {
                series.get_gauge().get_value() != 0.0 || !AMOUNTS.contains(&family.name())
            }
            MetricType::HISTOGRAM if series.get_histogram().get_sample_count() == 0 => false,
            MetricType::COUNTER | MetricType::HISTOGRAM => {
                let group = self.groups.get(&self.group(family, tenant));
                group.is_none_or(|(_, since)| now < since.saturating_add(IDLE))
            }
            _ => true,
        }
    }
}

fn tenant_of(series: &Metric) -> Option<&str> {
    let mut labels = series.get_label().iter();
    let label = labels.find(|label| TENANT_LABELS.contains(&label.name()))?;
    Some(label.value())
}

/// A number that grows with every change of a counter or histogram.
fn count_of(family: &MetricFamily, series: &Metric) -> Option<u64> {
    match family.get_field_type() {
        MetricType::COUNTER => Some(series.get_counter().get_value().to_bits()),
        MetricType::HISTOGRAM => Some(series.get_histogram().get_sample_count()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use vivace_shards::metrics::computed::Computed;

    use super::*;

    const SPANS: &str = "tempo_distributor_spans_received_total";
    const DISCARDED: &str = "tempo_discarded_spans_total";
    const JOBS: &str = "tempo_backend_scheduler_jobs_created_total";
    const LIVE: &str = "tempo_live_store_live_traces";
    const BUILDER: &str = "tempodb_blocklist_tenant_index_builder";
    const LATE: &str = "tempo_spans_distance_in_past_seconds";

    /// Tenant `t7` has `spans` spans, all of them live and late, and `jobs` jobs. The others have one of each, and nothing live or late.
    fn families(tenants: usize, spans: u64, jobs: u64) -> Vec<MetricFamily> {
        let mut counters = [SPANS, DISCARDED, JOBS].map(|name| Computed::counter(name, "Help."));
        let mut gauges = [LIVE, BUILDER].map(|name| Computed::gauge(name, "Help."));
        let mut late = Computed::histogram(LATE, "Help.");
        for number in 0..tenants {
            let name = format!("t{number}");
            let labels = [("tenant", name.as_str())];
            let (spans, jobs, live) = match number {
                7 => (spans, jobs, spans),
                _ => (1, 1, 0),
            };
            for (counter, value) in counters.iter_mut().zip([spans, 0, jobs]) {
                counter.push(&labels, value as f64);
            }
            for (gauge, value) in gauges.iter_mut().zip([live, 0]) {
                gauge.push(&labels, value as f64);
            }
            late.push_histogram(&labels, &[1.0], &[0, live], 0.0);
        }
        let mut plain = Computed::counter("requests_total", "Help.");
        plain.push(&[("route", "a")], 0.0);
        plain.push(&[("route", "b")], 0.0);
        let all = counters.into_iter().chain(gauges).chain([late, plain]);
        all.filter_map(Computed::finish).collect()
    }

    /// The names of the metrics that have this tenant.
    fn names<'f>(families: &'f [MetricFamily], tenant: &str) -> Vec<&'f str> {
        let is_of = |series: &Metric| tenant_of(series) == Some(tenant);
        let with = (families.iter()).filter(|family| family.get_metric().iter().any(is_of));
        with.map(MetricFamily::name).collect()
    }

    #[test]
    fn few_tenants_keep_every_series() {
        let (mut activity, start) = (Activity::default(), Instant::now());
        for now in [start, start + IDLE * 2] {
            let mut scraped = families(FEW_TENANTS, 1, 1);
            activity.thin_out(&mut scraped, now);
            assert_eq!(encode(&scraped), encode(&families(FEW_TENANTS, 1, 1)));
        }
    }

    #[test]
    fn many_tenants_lose_zeros_at_once_and_counters_while_they_are_idle() {
        let (mut activity, start) = (Activity::default(), Instant::now());
        let mut scrape = |after: Duration, spans, jobs| {
            let mut scraped = families(FEW_TENANTS + 1, spans, jobs);
            activity.thin_out(&mut scraped, start + after);
            scraped
        };
        let all = [SPANS, DISCARDED, JOBS, LIVE, BUILDER, LATE];
        let first = scrape(Duration::ZERO, 1, 1);
        assert_eq!(names(&first, "t7"), all);
        assert_eq!(names(&first, "t8"), [SPANS, DISCARDED, JOBS, BUILDER]);
        assert_eq!(names(&scrape(IDLE / 2, 1, 1), "t7"), all);

        let idle = scrape(IDLE, 1, 1);
        assert_eq!(names(&idle, "t7"), [LIVE, BUILDER]);
        assert_eq!(names(&idle, "t8"), [BUILDER]);
        assert_eq!(names(&idle, "t0"), all);
        assert!(encode(&idle).contains("requests_total{route=\"b\"} 0\n"));

        assert_eq!(names(&scrape(IDLE * 2, 1, 2), "t7"), [JOBS, LIVE, BUILDER]);
        let back = scrape(IDLE * 3, 2, 2);
        assert_eq!(names(&back, "t7"), [SPANS, DISCARDED, LIVE, BUILDER, LATE]);
        assert!(encode(&back).contains(&format!("{SPANS}{{tenant=\"t7\"}} 2\n")));
    }
}
