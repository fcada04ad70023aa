//! Estimates of what a tenant would have without limits, against a tenant that has none.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::support::{NOW_MS, Shards, Span, Value, settings};
use vivace_config::blocks::generator::LimiterType;
use vivace_config::blocks::tenant_limits::{GeneratorLimits, SpanNameSanitization};
use vivace_config::types::mins;
use vivace_metrics_generator::{DemandEstimates, GeneratorSettings, SeriesStats};

const STALE_MS: i64 = 15 * 60_000;
const STEP_MS: i64 = 60_000;

struct Tenant {
    shards: Shards,
    now_ms: i64,
}

impl Tenant {
    fn new(settings: &GeneratorSettings) -> Self {
        Self {
            shards: Shards::new(settings, 3),
            now_ms: NOW_MS,
        }
    }

    /// Counts spans, and makes samples of this moment.
    fn collect(&mut self, spans: &[Span]) -> DemandEstimates {
        spans.chunks(1000).for_each(|part| self.shards.push(part));
        self.shards.take(self.now_ms);
        let totals = &mut self.shards.totals;
        totals.collect(self.now_ms, |_| ());
        let estimates = totals.estimate(self.now_ms);
        self.now_ms += STEP_MS;
        estimates
    }

    fn stats(&self) -> &SeriesStats {
        self.shards.totals.stats()
    }
}

/// The same numbers in each run.
struct Random(u64);

impl Random {
    fn below(&mut self, most: u64) -> u64 {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (self.0 >> 33) % most
    }
}

/// 64,000 different spans, of which some have equal labels.
fn spans(names: impl Fn(u64) -> &'static str) -> Vec<Span> {
    let mut random = Random(1);
    let ids = (0..=255_u8).flat_map(|trace| (1..=250_u8).map(move |id| (trace, id)));
    let span = |(trace, id)| Span {
        trace,
        id,
        name: names(random.below(1000)),
        attributes: vec![
            ("user", Value::Int(random.below(20_000) as i64)),
            ("zone", Value::Int(random.below(5) as i64)),
        ],
        ..Span::default()
    };
    ids.map(span).collect()
}

fn tenant(edit: impl FnOnce(&mut LimiterType, &mut GeneratorLimits)) -> GeneratorSettings {
    let processors = ["span-metrics", "host-info"];
    let (settings, problems) = settings(&processors, |config, limits| {
        config.registry.stale_duration = mins(15);
        limits.processor.span_metrics.dimensions = vec!["user".into(), "zone".into()];
        edit(&mut config.limiter_type, limits);
    });
    assert_eq!(problems, []);
    settings
}

fn expect(found: u64, wanted: u64, what: &str) {
    let error = (found as f64 - wanted as f64).abs() / wanted as f64;
    assert!(error < 0.05, "{what}: {found}, not {wanted}");
}

fn values(spans: &[Span]) -> BTreeMap<&'static str, u64> {
    let mut all: HashMap<&str, HashSet<String>> = HashMap::new();
    for span in spans {
        let name = [("span_name", Value::from(span.name))];
        for (label, value) in span.attributes.iter().chain(&name) {
            all.entry(label).or_default().insert(format!("{value:?}"));
        }
    }
    let counts = all
        .iter()
        .map(|(label, values)| (*label, values.len() as u64));
    counts.collect()
}

#[test]
fn estimates_are_near_what_there_is_without_limits() {
    let all = spans(|number| ["get", "put", "list"][number as usize % 3]);
    let mut free = Tenant::new(&tenant(|_, _| {}));
    let exact = free.collect(&all);
    let wanted = free.stats();
    // What has series is not estimated.
    assert_eq!(
        (exact.series, exact.entities),
        (wanted.active_series, wanted.active_entities)
    );
    assert!(wanted.active_entities > 50_000);
    assert_eq!((exact.series_by_pattern, exact.values.len()), (None, 0));

    type Edit = fn(&mut LimiterType, &mut GeneratorLimits);
    let limits: [(&str, Edit); 5] = [
        ("series", |_, limits| limits.max_active_series = 1000),
        ("many series", |_, limits| {
            limits.max_active_series = 500_000
        }),
        ("entities", |limiter, limits| {
            *limiter = LimiterType::Entity;
            limits.max_active_entities = 10_000;
        }),
        ("values", |_, limits| {
            limits.max_cardinality_per_label = 1000
        }),
        ("all", |_, limits| {
            limits.max_active_series = 100_000;
            limits.max_cardinality_per_label = 3000;
        }),
    ];
    for (name, edit) in limits {
        let mut tenant = Tenant::new(&tenant(edit));
        // Again and again, and some first: they have series when the others come.
        tenant.collect(&all[..2000]);
        let found = tenant.collect(&all);
        assert!(tenant.stats().active_entities < wanted.active_entities / 2 + 10_000);
        expect(found.series, wanted.active_series, name);
        expect(found.entities, wanted.active_entities, name);
        if found.values.is_empty() {
            continue;
        }
        for (label, wanted) in values(&all) {
            expect(found.values[label], wanted, label);
        }
    }
}

#[test]
fn estimates_fall_when_labels_do_not_come_any_more() {
    let all = spans(|_| "get");
    let mut tenant = Tenant::new(&tenant(|_, limits| {
        limits.max_active_series = 1000;
        limits.max_cardinality_per_label = 100;
    }));
    let high = tenant.collect(&all);
    let mut low = tenant.collect(&[]);
    assert_eq!(low, high);
    while tenant.now_ms < NOW_MS + STALE_MS / 8 * 9 + STEP_MS {
        low = tenant.collect(&[]);
    }
    assert_eq!((low.series, low.entities), (0, 0));
    assert!(low.values.values().all(|&values| values == 0), "{low:?}");
}

#[test]
fn dry_run_tells_what_patterns_would_change_and_changes_nothing() {
    let names: Vec<&str> = (0..1000)
        .map(|id| &*format!("GET /users/{id}/cart").leak())
        .collect();
    let mut all = spans(|number| names[number as usize]);
    all.iter_mut()
        .for_each(|span| _ = span.attributes.remove(0));
    let run = |sanitization, most| {
        let settings = tenant(|_, limits| {
            limits.span_name_sanitization = Some(sanitization);
            limits.max_active_series = most;
        });
        let mut tenant = Tenant::new(&settings);
        let estimates = tenant.collect(&all);
        (estimates, tenant.stats().clone())
    };
    let (off, wanted) = run(SpanNameSanitization::Off, 0);
    let (enabled, few) = run(SpanNameSanitization::Enabled, 0);
    assert_eq!(enabled.series_by_pattern, Some(few.active_series));
    assert!(few.active_series * 50 < wanted.active_series);
    for most in [0, 1000] {
        let (dry, stats) = run(SpanNameSanitization::DryRun, most);
        if most == 0 {
            assert_eq!((dry.series, &stats), (off.series, &wanted));
        }
        expect(dry.series, wanted.active_series, "without patterns");
        let by_pattern = dry.series_by_pattern.unwrap();
        assert!(
            by_pattern.abs_diff(few.active_series) <= 200,
            "{by_pattern} {few:?}"
        );
    }
}
