//! Makes little data take each strategy of queries over whole traces, and tells which were taken.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use vivace_model::TraceId;
use vivace_query_frontend_io::WholeTraceLimits;
use vivace_shards::metrics::counter_vec;

use crate::draw::pick;

pub const STRATEGIES: [&str; 6] = [
    "speculative",
    "needle",
    "newest_first",
    "cached_overlap",
    "id_ranges",
    "rounds",
];

/// Every view is large.
pub const LOW: WholeTraceLimits = WholeTraceLimits {
    small_view: 0,
    listed_view: 0,
    small_live: 0,
    first_units: 1,
    needle_traces: 8,
    newest_traces: 1,
    ranges: 2,
    range_traces: u64::MAX,
    round_parts: 1 << 20,
    range_others: 1 << 20,
    joined_traces: 1 << 16,
};

/// For a view with about so many traces.
pub fn low_limits(traces: u64) -> WholeTraceLimits {
    let share = |parts: u64| (traces / parts).max(1);
    WholeTraceLimits {
        listed_view: pick(&[0, 0, 0, share(4), u64::MAX]),
        first_units: pick(&[1, 3, 100]),
        needle_traces: pick(&[2, 8, 256]),
        ranges: pick(&[1, 2, 7]),
        range_traces: pick(&[share(5), u64::MAX, u64::MAX]),
        round_parts: pick(&[share(2), 1 << 20]) as usize,
        range_others: pick(&[share(4), 1 << 20]) as usize,
        joined_traces: pick(&[share(10), 1 << 16]) as usize,
        ..LOW
    }
}

/// A bijection.
fn mixed(number: u64) -> u128 {
    let odd = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (odd ^ odd >> 29).into()
}

fn id(bits: u128) -> TraceId {
    TraceId(bits.to_be_bytes())
}

/// Random; of 64 bits; with a time first, where numbers follow the time; counting up; counting down from the highest.
pub const ID_SHAPES: [fn(u64) -> TraceId; 5] = [
    |number| id(mixed(number) << 64 | mixed(!number)),
    |number| id(mixed(number)),
    |number| id(u128::from(0x6900_0000 + number / 8) << 96 | mixed(number)),
    |number| id(number.into()),
    |number| id(u128::MAX - u128::from(number - 1)),
];

/// How often each strategy has been started on this shard.
pub fn started() -> [u64; 6] {
    let name = "vivace_query_frontend_whole_trace_strategies_total";
    let counters = counter_vec(name, "Strategies.", &["strategy"]);
    STRATEGIES.map(|strategy| counters.with_label_values(&[strategy]).get())
}

/// The strategies of some requests, over all seeds.
#[derive(Clone, Debug, Default)]
pub struct Taken(Rc<RefCell<BTreeMap<&'static str, u64>>>);

impl Taken {
    pub async fn during<F: Future>(&self, requests: F) -> F::Output {
        let before = started();
        let output = requests.await;
        for ((strategy, before), now) in STRATEGIES.into_iter().zip(before).zip(started()) {
            *self.0.borrow_mut().entry(strategy).or_default() += now - before;
        }
        output
    }

    /// In the order of `STRATEGIES`.
    pub fn names(&self) -> Vec<&'static str> {
        let counts = self.0.borrow();
        let is_taken = |name: &&str| counts.get(*name).is_some_and(|count| *count > 0);
        STRATEGIES.into_iter().filter(is_taken).collect()
    }
}
