//! Chooses how a query is evaluated, from the query, the caller and the sizes of its view. `whole.rs` executes the choice.

use vivace_engine::{AnswerOptions, Order};

use super::limits::WholeTraceLimits;

/// A step in the plan of a query. A search may have enough before the last one, which is right for every query that gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strategy {
    /// Each span counts on its own.
    Spans,
    /// Evaluates units as if no trace were split, for so many traces. Unless it `tries_all`, it gives up if the first units have few.
    Speculative {
        limit: usize,
        tries_all: bool,
    },
    /// The same on live data alone.
    Candidates {
        limit: usize,
    },
    /// Evaluates only the traces with a value that every match needs. If they are few, that ends the query.
    Needle,
    /// Evaluates ever more of the newest blocks, for traces that start at `until` at the latest.
    NewestFirst {
        until: u64,
    },
    Exact(SplitSearch),
}

/// How the split traces are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SplitSearch {
    /// The query frontend compares all IDs.
    CachedOverlap,
    /// Jobs compare ranges of IDs, in several rounds if the split traces do not fit into memory.
    IdRanges,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QueryShape {
    pub needs_whole_traces: bool,
    /// The default, unless it is a search.
    pub options: AnswerOptions,
    /// The caller has a label policy.
    pub is_restricted: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ViewSize {
    pub blocks: usize,
    pub block_traces: u64,
    pub live_parts: usize,
    pub live_records: u64,
}

impl ViewSize {
    pub fn may_have_split_traces(self) -> bool {
        self.blocks + self.live_parts > 1
    }
}

impl SplitSearch {
    pub fn choose(view: ViewSize, limits: &WholeTraceLimits) -> Self {
        match view.may_have_split_traces() && view.block_traces > limits.listed_view {
            true => Self::IdRanges,
            false => Self::CachedOverlap,
        }
    }
}

impl Strategy {
    /// Returns the steps of a query, cheapest first.
    pub fn choose(query: QueryShape, view: ViewSize, limits: &WholeTraceLimits) -> Vec<Self> {
        let QueryShape {
            needs_whole_traces,
            options,
            is_restricted,
        } = query;
        if !needs_whole_traces {
            return vec![Self::Spans];
        }
        let (mut steps, is_large) = (Vec::new(), view.block_traces > limits.small_view);
        if view.may_have_split_traces() {
            // Sizes count hidden spans, so they must not choose which traces a restricted reader's limit lets through.
            match options.enough() {
                Some(limit) if is_large || is_restricted => steps.push(Self::Speculative {
                    limit,
                    tries_all: is_restricted,
                }),
                // The split traces of a small view are cheap to find.
                Some(limit) if view.live_parts > 0 => steps.push(Self::Candidates { limit }),
                _ => {}
            }
            if !is_restricted && (is_large || view.live_records > limits.small_live) {
                steps.push(Self::Needle);
            }
            if !is_restricted && is_large && options.order == Order::Newest && options.limit > 0 {
                steps.push(Self::NewestFirst {
                    until: options.from.map_or(u64::MAX, |from| from.nanos),
                });
            }
        }
        steps.push(Self::Exact(SplitSearch::choose(view, limits)));
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::Strategy::*;
    use super::*;

    #[test]
    fn the_query_the_caller_and_the_view_choose_the_steps() {
        let limits = WholeTraceLimits {
            small_view: 100,
            listed_view: 1000,
            small_live: 10,
            ..WholeTraceLimits::of(1 << 30, 0, 1)
        };
        let query = |order, limit| QueryShape {
            needs_whole_traces: true,
            options: AnswerOptions {
                order,
                limit,
                ..AnswerOptions::default()
            },
            is_restricted: false,
        };
        let restricted = |query| QueryShape {
            is_restricted: true,
            ..query
        };
        let view = |blocks, block_traces, live_records: u64| ViewSize {
            blocks,
            block_traces,
            live_parts: live_records.min(1) as usize,
            live_records,
        };
        let (metrics, search, newest) = (
            query(Order::Any, 0),
            query(Order::Any, 20),
            query(Order::Newest, 20),
        );
        let (overlap, ranges) = (
            Exact(SplitSearch::CachedOverlap),
            Exact(SplitSearch::IdRanges),
        );
        let speculative = |tries_all| Speculative {
            limit: 20,
            tries_all,
        };
        #[rustfmt::skip]
        let table: [(_, _, &[_]); 14] = [
            (QueryShape::default(),     view(9, 5000, 50), &[Spans]),
            (search,                    view(1, 5000, 0),  &[overlap]),
            (search,                    view(0, 0, 50),    &[overlap]),
            (search,                    view(2, 100, 0),   &[overlap]),
            (search,                    view(2, 100, 10),  &[Candidates { limit: 20 }, overlap]),
            (search,                    view(2, 100, 11),  &[Candidates { limit: 20 }, Needle, overlap]),
            (search,                    view(2, 101, 0),   &[speculative(false), Needle, overlap]),
            (metrics,                   view(2, 1000, 0),  &[Needle, overlap]),
            (metrics,                   view(2, 1001, 0),  &[Needle, ranges]),
            (newest,                    view(2, 100, 5),   &[overlap]),
            (newest,                    view(2, 5000, 5),  &[Needle, NewestFirst { until: u64::MAX }, ranges]),
            (query(Order::Slowest, 20), view(2, 5000, 5),  &[Needle, ranges]),
            (restricted(search),        view(2, 10, 50),   &[speculative(true), overlap]),
            (restricted(newest),        view(2, 5000, 50), &[ranges]),
        ];
        for (query, view, steps) in table {
            assert_eq!(
                Strategy::choose(query, view, &limits),
                steps,
                "{query:?} {view:?}"
            );
        }
    }
}
