//! What a trace did, in lists of a bounded length.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

use foldhash::fast::RandomState;

use crate::limits::SUMMARY_ENTRIES;
use crate::skeleton::{Extent, Node, Skeleton, TOP, usage};

/// Each list has the most important entries first, so a shorter one is its beginning.
#[derive(Debug, Default)]
pub struct Summary {
    /// The span that names the trace.
    pub root: Option<Node>,
    pub start: u64,
    pub duration: u64,
    pub errors: u32,
    /// Spans whose parent is not in the trace.
    pub orphans: u32,
    /// The most ancestors that a span has.
    pub max_depth: u32,
    /// Spans with their time on the critical path, by that time; and the number of all that have any.
    pub critical_path: Vec<(Node, u64)>,
    pub critical_spans: usize,
    pub slowest: Vec<Node>,
    /// Those without a failed descendant first, since they are the likely causes; then by start.
    pub failed: Vec<Node>,
    /// By the number of spans.
    pub services: Vec<(String, ServiceTotals)>,
    pub service_count: usize,
    pub llm_spans: u32,
    /// By the number of tokens.
    pub models: Vec<(String, ModelTotals)>,
    pub model_count: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServiceTotals {
    pub spans: u32,
    pub errors: u32,
    pub duration: u64,
    pub self_time: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModelTotals {
    pub spans: u32,
    pub input_tokens: u64,
    pub output_tokens: u64,
}

/// Input and output tokens of a span's descendants.
#[derive(Clone, Copy, Default)]
struct TokensBelow {
    /// Of all calls.
    counted: [u64; 2],
    /// Of the spans that have no other span with tokens between it and them.
    nearest: [u64; 2],
}

impl TokensBelow {
    /// One equal count is enough: layers differ in whether cached and reasoning tokens count.
    fn is_repeated_by(&self, own: [u64; 2]) -> bool {
        let is_equal = |sum: [u64; 2]| sum.iter().zip(own).any(|(sum, own)| *sum == own && own > 0);
        is_equal(self.counted) || is_equal(self.nearest)
    }
}

fn add_tokens(sum: &mut [u64; 2], more: [u64; 2]) {
    *sum = [0, 1].map(|at| sum[at].saturating_add(more[at]));
}

/// The lowest of some values, ascending.
fn first<T: Ord>(all: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    let mut kept = BinaryHeap::with_capacity(SUMMARY_ENTRIES);
    for one in all {
        if kept.len() < SUMMARY_ENTRIES {
            kept.push(one);
        } else if let Some(mut last) = kept.peek_mut()
            && one < *last
        {
            *last = one;
        }
    }
    kept.into_sorted_vec().into_iter()
}

/// The part of a summary that follows from the critical time of each span.
pub(crate) fn critical_path(times: &[u64]) -> Summary {
    let on_path = || (0..).zip(times).filter(|(_, time)| **time > 0);
    let longest = first(on_path().map(|(node, time): (Node, _)| (Reverse(*time), node)));
    Summary {
        critical_path: longest.map(|(time, node)| (node, time.0)).collect(),
        critical_spans: on_path().count(),
        ..Summary::default()
    }
}

impl Skeleton {
    /// Completes a summary. `bottom_up` has each node before its parent.
    pub(crate) fn summarize(&self, mut summary: Summary, bottom_up: &[Node]) -> Summary {
        let spans = || (0 as Node..).zip(&self.spans);
        let mut extent = Extent::default();
        let mut services: HashMap<u32, ServiceTotals, RandomState> = HashMap::default();
        for (span, self_time) in self.spans.iter().zip(&self.self_times) {
            extent.add(span);
            summary.errors += u32::from(span.is_error());
            let totals = services.entry(span.service).or_default();
            totals.spans += 1;
            totals.errors += u32::from(span.is_error());
            totals.duration = totals.duration.saturating_add(span.duration());
            totals.self_time = totals.self_time.saturating_add(*self_time);
        }
        (summary.start, summary.duration) = (extent.start, extent.end - extent.start);
        let ranked = services.iter();
        let ranked = ranked.map(|(name, all)| (Reverse(all.spans), self.texts.get(*name), name));
        summary.services = first(ranked)
            .map(|(_, text, name)| (text.to_owned(), services[name]))
            .collect();
        summary.service_count = services.len();

        let roots = spans().filter(|(node, _)| {
            self.parents[*node as usize] == TOP && self.cycles.binary_search(node).is_err()
        });
        // As `Identity::root_order`.
        let root = roots.min_by_key(|(_, span)| {
            (
                span.start.wrapping_sub(1),
                span.id,
                Reverse(span.duration()),
            )
        });
        summary.root = root.map(|(node, _)| node);
        let placeholders = &self.counts[self.spans.len()..];
        summary.orphans = placeholders.iter().map(|counts| counts.children).sum();
        summary.max_depth = self
            .counts
            .iter()
            .map(|counts| counts.depth)
            .max()
            .unwrap_or(0);

        let slowest = first(spans().map(|(node, span)| (Reverse(span.duration()), node)));
        summary.slowest = slowest.map(|(_, node)| node).collect();
        let failed = spans().filter(|(_, span)| span.is_error());
        let failed =
            failed.map(|(node, _)| (self.counts[node as usize].failed_descendants > 0, node));
        summary.failed = first(failed).map(|(_, node)| node).collect();
        self.add_models(&mut summary, bottom_up);
        summary
    }

    /// Each call counts once. Agents and further layers of instrumentation repeat the tokens of the calls below them, but a call may also
    /// have other calls below it, through its tools.
    fn add_models(&self, summary: &mut Summary, bottom_up: &[Node]) {
        let mut models: HashMap<u32, ModelTotals, RandomState> = HashMap::default();
        // Only of nodes that have tokens below them.
        let mut tokens_below: HashMap<Node, TokensBelow, RandomState> = HashMap::default();
        for &node in bottom_up {
            let mut below = tokens_below.remove(&node).unwrap_or_default();
            let span = self.spans.get(node as usize);
            if let Some(usage) = span.and_then(|span| usage(span, &self.usages)) {
                summary.llm_spans += 1;
                let totals = models.entry(usage.model).or_default();
                totals.spans += 1;
                let is_call = match self.texts.get(usage.model) {
                    "" => below.counted == [0, 0],
                    _ => !below.is_repeated_by(usage.tokens),
                };
                if is_call {
                    totals.input_tokens = totals.input_tokens.saturating_add(usage.tokens[0]);
                    totals.output_tokens = totals.output_tokens.saturating_add(usage.tokens[1]);
                    add_tokens(&mut below.counted, usage.tokens);
                }
                if usage.tokens != [0, 0] {
                    below.nearest = usage.tokens;
                }
            }
            if let Some(parent) = self.parent(node).filter(|_| below.counted != [0, 0]) {
                let of_parent = tokens_below.entry(parent).or_default();
                add_tokens(&mut of_parent.counted, below.counted);
                add_tokens(&mut of_parent.nearest, below.nearest);
            }
        }
        let ranked = models.iter().map(|(model, totals)| {
            let tokens = totals.input_tokens.saturating_add(totals.output_tokens);
            (Reverse(tokens), self.texts.get(*model), model)
        });
        summary.models = first(ranked)
            .map(|(_, text, model)| (text.to_owned(), models[model]))
            .collect();
        summary.model_count = models.len();
    }
}
