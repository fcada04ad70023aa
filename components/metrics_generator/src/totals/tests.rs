//! Registries of several shards and their totals.

use std::collections::BTreeMap;

use proptest::prelude::*;
use vivace_config::blocks::tenant_limits::HistogramKind;
use vivace_model::TraceId;

use super::*;
use crate::amount::Amount;
use crate::registry::Family;
use crate::registry::{
    FamilyId, Metric, MetricKind, NativeShape, Registry, RegistrySettings, Shape,
};

const STALE_MS: i64 = 900_000;
const NOW: i64 = 1_700_000_000_000;

fn totals_settings(limiter: LimiterType, most: u64) -> TotalsSettings {
    TotalsSettings {
        limiter,
        max_active_series: most,
        max_active_entities: most,
        max_values: 0,
        stale_ms: STALE_MS,
        sanitization: SpanNameSanitization::Off,
    }
}

fn unlimited() -> Totals {
    Totals::new(totals_settings(LimiterType::Series, 0))
}

fn family(kind: HistogramKind, borders: &[f64]) -> Family {
    let shape = Shape::new(borders, kind, NativeShape::new(2.0, 100, 60_000));
    Family {
        name: "test",
        metrics: vec![
            Metric::new("calls", MetricKind::Counter),
            Metric::new("seconds", MetricKind::Histogram(shape)),
            Metric::new("info", MetricKind::Info),
        ],
    }
}

/// A registry with one family whose labels are `a` and `b`.
struct Shard {
    registry: Registry,
    family: FamilyId,
}

impl Shard {
    fn new(kind: HistogramKind, borders: &[f64]) -> Self {
        Self::with(kind, borders, 0)
    }

    fn limited(max_values: usize) -> Self {
        Self::with(HistogramKind::Classic, &[1.0, 2.0], max_values)
    }

    fn with(kind: HistogramKind, borders: &[f64], max_values: usize) -> Self {
        let mut registry = Registry::new(RegistrySettings {
            external_labels: vec![(Arc::from("host"), Arc::from("h"))],
            max_label_name_length: 10,
            max_label_value_length: 5,
            max_values,
            max_entries: 1000,
            stale_ms: STALE_MS,
            compare_patterns: false,
        });
        Self {
            family: registry.family(family(kind, borders), 2),
            registry,
        }
    }

    fn classic() -> Self {
        Self::new(HistogramKind::Classic, &[1.0, 2.0])
    }

    fn entry(&mut self, a: &str, b: &str) -> crate::registry::EntryId {
        let symbols = &mut self.registry.symbols;
        let key = [symbols.intern(a), symbols.intern(b)];
        self.registry.entry(self.family, &key, NOW, |key, symbols| {
            let names = ["a", "b"].map(Arc::from);
            names
                .into_iter()
                .zip(key.iter().map(|&symbol| symbols.text(symbol)))
                .collect()
        })
    }

    fn count(&mut self, a: &str, b: &str, amount: Amount) {
        let entry = self.entry(a, b);
        self.registry.store(self.family).add(entry, 0, amount);
    }

    fn observe(&mut self, a: &str, seconds: f64, trace: u8) {
        let (entry, nanos) = (self.entry(a, ""), (seconds * 1e9) as u64);
        let exemplar = (NOW + i64::from(trace), TraceId([trace; 16]));
        let store = self.registry.store(self.family);
        store.observe(entry, 1, nanos, Amount::ONE, exemplar);
    }
}

fn name_of(sample: &Sample) -> String {
    let labels = sample.all_labels();
    let labels = labels
        .iter()
        .filter(|(name, _)| !["__name__", "host"].contains(name));
    let labels: Vec<String> = labels
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    format!("{}{{{}}}", sample.name, labels.join(","))
}

/// The samples of a moment by series, and those before it.
fn collect(totals: &mut Totals, now_ms: i64) -> (BTreeMap<String, SampleValue>, Vec<Sample>) {
    let (mut now, mut before) = (BTreeMap::new(), Vec::new());
    totals.collect(now_ms, |sample| {
        if sample.at_ms == now_ms {
            let old = now.insert(name_of(&sample), sample.value);
            assert_eq!(old, None, "twice in one collection");
        } else {
            before.push(sample);
        }
    });
    (now, before)
}

fn numbers(totals: &mut Totals, now_ms: i64) -> BTreeMap<String, f64> {
    let numbers = collect(totals, now_ms)
        .0
        .into_iter()
        .filter_map(|(name, value)| match value {
            SampleValue::Number(number) => Some((name, number)),
            _ => None,
        });
    numbers.collect()
}

fn expect(found: &BTreeMap<String, f64>, expected: &[(&str, f64)]) {
    let expected = expected
        .iter()
        .map(|(name, value)| ((*name).to_owned(), *value));
    assert_eq!(*found, expected.collect());
}

#[test]
fn series_begin_with_a_zero_in_the_minute_before() {
    let (mut shard, mut totals) = (Shard::classic(), unlimited());
    shard.count("x", "y", Amount::whole(3));
    shard.observe("x", 1.0, 1);
    let info = shard.entry("x", "info of x");
    shard.registry.store(shard.family).inform(info, 2);
    totals.add(shard.registry.take(NOW), NOW);
    let (now, before) = collect(&mut totals, 1_700_000_045_123);
    let value = |name: &str| now.get(name).cloned();
    assert_eq!(value("calls{a=x,b=y}"), Some(SampleValue::Number(3.0)));
    assert_eq!(value("info{a=x,b=info }"), Some(SampleValue::Number(1.0)));
    assert_eq!(
        value("seconds_bucket{a=x,le=1}"),
        Some(SampleValue::Number(1.0))
    );
    assert_eq!(now.len(), 1 + 5 + 1);
    // All but the gauge.
    assert_eq!(before.len(), 1 + 5);
    for sample in &before {
        assert_eq!(
            (sample.at_ms, &sample.value),
            (1_699_999_979_000 + 60_000, &SampleValue::Number(0.0))
        );
        assert!(sample.all_labels().contains(&("host", "h")));
    }
    assert!(collect(&mut totals, NOW + 60_000).1.is_empty());
    assert_eq!(totals.stats().active_series, 7);
}

#[test]
fn long_labels_are_cut_and_said() {
    let mut shard = Shard::classic();
    shard.count("longer than five", "y", Amount::ONE);
    let mut totals = unlimited();
    totals.add(shard.registry.take(NOW), NOW);
    assert_eq!(totals.stats().cut_labels, [(Arc::from("a"), 1)].into());
    expect(&numbers(&mut totals, NOW), &[("calls{a=longe,b=y}", 1.0)]);
}

#[test]
fn what_is_beyond_the_limit_of_series_goes_to_the_overflow() {
    let mut shard = Shard::classic();
    let mut totals = Totals::new(totals_settings(LimiterType::Series, 3));
    for a in ["1", "2", "3", "4", "5"] {
        shard.count(a, "", Amount::ONE);
    }
    shard.observe("1", 0.5, 0);
    totals.add(shard.registry.take(NOW), NOW);
    let found = numbers(&mut totals, NOW);
    assert_eq!(found["calls{metric_overflow=true}"], 2.0);
    assert_eq!(found["seconds_count{metric_overflow=true}"], 1.0);
    assert_eq!(found.len(), 3 + 1 + 5);
    let stats = totals.stats();
    assert_eq!((stats.active_series, stats.active_entities), (3, 3));
    assert_eq!(
        stats.limited,
        [(Arc::from("calls"), 2), (Arc::from("seconds"), 1)].into()
    );

    // Known series go on, and room that becomes free is used.
    shard.count("1", "", Amount::ONE);
    shard.count("5", "", Amount::ONE);
    totals.configure(totals_settings(LimiterType::Series, 0));
    totals.add(shard.registry.take(NOW), NOW);
    let found = numbers(&mut totals, NOW);
    assert_eq!((found["calls{a=1}"], found["calls{a=5}"]), (2.0, 1.0));
}

#[test]
fn entities_are_limited_as_a_whole() {
    let mut shard = Shard::classic();
    let mut totals = Totals::new(totals_settings(LimiterType::Entity, 1));
    for a in ["1", "2"] {
        shard.count(a, "", Amount::ONE);
        shard.observe(a, 0.5, 0);
    }
    totals.add(shard.registry.take(NOW), NOW);
    let found = numbers(&mut totals, NOW);
    assert_eq!(found["calls{a=1}"], 1.0);
    assert_eq!(found["calls{metric_overflow=true}"], 1.0);
    assert_eq!(found.len(), 2 * 6);
    assert_eq!(totals.stats().active_entities, 1);
}

#[test]
fn a_label_with_too_many_values_costs_that_label_only() {
    let mut settings = totals_settings(LimiterType::Series, 0);
    settings.max_values = 3;
    let mut totals = Totals::new(settings.clone());
    let mut shards = [Shard::classic(), Shard::limited(3)];
    let mut push = |totals: &mut Totals, now_ms| {
        for shard in &mut shards {
            for a in 0..10 {
                shard.count(&format!("{a}"), "b", Amount::ONE);
            }
            totals.add(shard.registry.take(now_ms), now_ms);
        }
    };
    push(&mut totals, NOW);
    let found = numbers(&mut totals, NOW);
    let overflow = "calls{a=__cardinality_overflow__,b=b}";
    expect(
        &found,
        &[
            ("calls{a=0,b=b}", 2.0),
            ("calls{a=1,b=b}", 2.0),
            ("calls{a=2,b=b}", 2.0),
            (overflow, 14.0),
        ],
    );
    // Seven sets of one shard, and one of the other.
    assert_eq!(totals.stats().limited_values, [(Arc::from("a"), 8)].into());

    // Other values get room when those are gone.
    let later = NOW + STALE_MS + 1;
    numbers(&mut totals, later);
    shards[0].count("new", "b", Amount::ONE);
    totals.add(shards[0].registry.take(later), later);
    assert_eq!(numbers(&mut totals, later)["calls{a=new,b=b}"], 1.0);
}

#[test]
fn a_shard_keeps_no_more_labels_than_its_limit() {
    let mut shard = Shard::classic();
    for a in 0..1100 {
        shard.count(&a.to_string(), "", Amount::ONE);
    }
    let mut totals = unlimited();
    totals.add(shard.registry.take(NOW), NOW);
    let found = numbers(&mut totals, NOW);
    assert_eq!(
        (found.len(), found["calls{metric_overflow=true}"]),
        (1001, 100.0)
    );
}

#[test]
fn idle_series_end_with_a_marker_and_begin_anew() {
    let (mut shard, mut totals) = (Shard::classic(), unlimited());
    shard.count("old", "", Amount::ONE);
    shard.observe("old", 0.5, 0);
    shard.count("used", "", Amount::ONE);
    totals.add(shard.registry.take(NOW), NOW);
    assert_eq!(numbers(&mut totals, NOW + STALE_MS).len(), 7);

    let later = NOW + STALE_MS + 1;
    shard.count("used", "", Amount::ONE);
    totals.add(shard.registry.take(later), later);
    let (now, _) = collect(&mut totals, later);
    let stale = now
        .iter()
        .filter(|(_, value)| **value == SampleValue::Stale);
    let stale: Vec<&str> = stale.map(|(name, _)| name.as_str()).collect();
    assert_eq!(
        stale,
        [
            "calls{a=old}",
            "seconds_bucket{a=old,le=+Inf}",
            "seconds_bucket{a=old,le=1}",
            "seconds_bucket{a=old,le=2}",
            "seconds_count{a=old}",
            "seconds_sum{a=old}",
        ]
    );
    assert_eq!(now["calls{a=used}"], SampleValue::Number(2.0));
    assert_eq!(
        (totals.stats().active_series, totals.stats().series_removed),
        (1, 6)
    );
    expect(&numbers(&mut totals, later), &[("calls{a=used}", 2.0)]);

    shard.count("old", "", Amount::ONE);
    totals.add(shard.registry.take(later), later);
    let (now, before) = collect(&mut totals, later);
    assert_eq!(
        (&now["calls{a=old}"], before.len()),
        (&SampleValue::Number(1.0), 1)
    );
}

#[test]
fn the_last_trace_of_each_bucket_is_shown_once() {
    let (mut one, mut other, mut totals) = (Shard::classic(), Shard::classic(), unlimited());
    one.observe("x", 0.5, 3);
    one.observe("x", 0.6, 1);
    one.observe("x", 5.0, 0);
    other.observe("x", 0.7, 2);
    for shard in [&mut one, &mut other] {
        totals.add(shard.registry.take(NOW), NOW);
    }
    let mut exemplars = Vec::new();
    for _ in 0..2 {
        totals.collect(NOW, |sample| {
            exemplars.extend(
                sample
                    .exemplar
                    .map(|exemplar| (sample.le.clone(), exemplar)),
            );
        });
    }
    let [(le, exemplar)] = &exemplars[..] else {
        panic!("{exemplars:?}");
    };
    assert_eq!(
        (le.as_deref(), exemplar.trace_id),
        (Some("1"), TraceId([3; 16]))
    );
    assert_eq!((exemplar.seconds(), exemplar.at_ms), (0.5, NOW + 3));
}

#[test]
fn native_histograms_beside_classic_ones() {
    for kind in [HistogramKind::Native, HistogramKind::Both] {
        let (mut shard, mut totals) = (Shard::new(kind, &[1.0]), unlimited());
        for (seconds, trace) in [(0.0, 1), (0.75, 2), (1.0, 3), (3.0, 4)] {
            shard.observe("x", seconds, trace);
        }
        totals.add(shard.registry.take(NOW), NOW);
        let (now, before) = collect(&mut totals, NOW);
        let SampleValue::Native(native) = &now["seconds{a=x}"] else {
            panic!("{now:?}");
        };
        assert_eq!(native.buckets, [(0, 2.0), (2, 1.0)]);
        assert_eq!(
            (native.schema, native.zero_count, native.count),
            (0, 1.0, 4.0)
        );
        assert_eq!((native.sum, native.exemplars.len()), (4.75, 2));
        let classic = if kind == HistogramKind::Both { 4 } else { 0 };
        assert_eq!((now.len(), before.len()), (1 + classic, 1 + classic));
        assert_eq!(totals.stats().active_series, 1 + classic as u64);
    }
}

#[test]
fn other_borders_begin_anew_and_counters_go_on() {
    let (mut old, mut new, mut totals) = (
        Shard::classic(),
        Shard::new(HistogramKind::Classic, &[5.0]),
        unlimited(),
    );
    for shard in [&mut old, &mut new] {
        shard.count("x", "", Amount::ONE);
        shard.observe("x", 0.5, 0);
        totals.add(shard.registry.take(NOW), NOW);
    }
    let found = numbers(&mut totals, NOW);
    assert_eq!(
        (found["calls{a=x}"], found["seconds_count{a=x}"]),
        (2.0, 1.0)
    );
    assert_eq!(found["seconds_bucket{a=x,le=5}"], 1.0);
    assert_eq!((found.len() as u64, totals.stats().active_series), (5, 5));
}

/// An observation: shard, label `a`, nanoseconds, multiplier.
type Observation = (usize, u8, u64, f64);

proptest! {
    #[test]
    fn totals_are_those_of_a_naive_model_on_any_number_of_shards(
        observations in prop::collection::vec(
            (0..4_usize, 0..5_u8, 0..4_000_000_000_u64, 0.1..50.0_f64), 0..200),
        taken in prop::collection::vec(0..200_usize, 0..5),
    ) {
        let run = |shards: usize, order: &[Observation]| {
            let mut all: Vec<Shard> = (0..shards).map(|_| Shard::classic()).collect();
            let mut totals = unlimited();
            for (at, &(shard, a, nanos, weight)) in order.iter().enumerate() {
                let own = &mut all[shard % shards];
                let entry = own.entry(&a.to_string(), "");
                let store = own.registry.store(own.family);
                let weight = Amount::multiplier(weight).unwrap();
                store.add(entry, 0, weight);
                store.observe(entry, 1, nanos, weight, (0, TraceId::default()));
                if taken.contains(&at) {
                    totals.add(own.registry.take(NOW), NOW);
                }
            }
            for shard in all.iter_mut().rev() {
                totals.add(shard.registry.take(NOW), NOW);
            }
            numbers(&mut totals, NOW)
        };
        let found = run(4, &observations);
        // Equal to the last bit.
        let backwards: Vec<Observation> = observations.iter().rev().copied().collect();
        prop_assert_eq!(&run(1, &backwards), &found);

        let mut model: BTreeMap<String, f64> = BTreeMap::new();
        for &(_, a, nanos, weight) in &observations {
            let seconds = nanos as f64 / 1e9;
            let mut add = |name: String, value| *model.entry(name).or_default() += value;
            add(format!("calls{{a={a}}}"), weight);
            add(format!("seconds_count{{a={a}}}"), weight);
            add(format!("seconds_sum{{a={a}}}"), weight * seconds);
            for (le, border) in [("1", 1.0), ("2", 2.0), ("+Inf", f64::INFINITY)] {
                let inside = if seconds <= border { weight } else { 0.0 };
                add(format!("seconds_bucket{{a={a},le={le}}}"), inside);
            }
        }
        prop_assert_eq!(model.len(), found.len());
        for (name, value) in &model {
            prop_assert!((found[name] - value).abs() < 1e-6, "{} {} {}", name, value, found[name]);
        }
    }
}
