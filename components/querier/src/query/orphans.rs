//! The querier's share of the search for parents before a query's range: which queries need it, and which blocks may have them.
//! The query frontend runs the search (`query_frontend/io/src/queries/parents.rs`).

use std::pin::pin;
use std::sync::Arc;

use vivace_admission::DataSource;
use vivace_block::BlockMeta;
use vivace_boxed::boxed;
use vivace_columns::Column;
use vivace_engine::Plan;
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, Question};
use vivace_traceql::{
    BinaryOp, Compare, Element, Expr, Field, Intrinsic, Kind, Pipeline, SpansetExpr, Static, parse,
};

use super::plan::{Evaluation, QueryPlan};
use super::split::needle::own_terms;
use super::view::TenantView;
use crate::sidecar::Reads;
use crate::{Error, Querier};

/// The TraceQL condition for consumers that name a parent which their trace lacks.
pub const ORPHAN_CONSUMERS: &str = "kind = consumer && !(nestedSetParent < 0) && parent:kind = nil";

const QUEUE_TIME: Intrinsic = Intrinsic::QueueTime;

/// The comparisons that select the receiving span of a message.
const CONSUMERS: [(Intrinsic, Kind); 2] = [
    (Intrinsic::Kind, Kind::Consumer),
    (Intrinsic::ParentKind, Kind::Producer),
];

/// The comparisons that select consumers, producers, or their children.
const MESSAGING: [(Intrinsic, Kind); 4] = [
    CONSUMERS[0],
    CONSUMERS[1],
    (Intrinsic::Kind, Kind::Producer),
    (Intrinsic::ParentKind, Kind::Consumer),
];

impl QueryPlan {
    /// Returns the condition for the orphan consumers whose parents could change the result of the plan's question. None: it is no
    /// search or metrics query about queues.
    ///
    /// A pipeline is about queues if it reads `span:queueTime`, or if it needs whole traces and a filter requires a consumer or a
    /// producer. So `kind = server || kind = consumer` is not.
    pub fn orphan_consumers(&self, question: &Question) -> Option<String> {
        let text = match question {
            Question::Search(search) => &search.query,
            Question::Metrics(metrics) => &metrics.query,
            Question::Tags(_) | Question::Causes(_) => return None,
        };
        let is_named = |word: &&str| text.contains(*word);
        if !self.needs_whole_traces() || !["queueTime", "consumer", "producer"].iter().any(is_named)
        {
            return None;
        }
        // For each pipeline about queues, the terms that a consumer must pass to matter. None: every consumer may.
        let mut by_pipeline = Vec::new();
        let mut add = |pipeline: &Pipeline, plan: &Plan, reads_queue_time: bool| {
            let is_messaging = requires_messaging(pipeline);
            if reads_queue_time || (plan.needs_whole_traces() && is_messaging) {
                by_pipeline.push(match pipeline.elements.first() {
                    // The terms on a producer, or on a consumer's child, say nothing about the orphan above it.
                    Some(Element::Spanset(SpansetExpr::Filter(first)))
                        if plan.is_simple() && (!is_messaging || requires(first, &CONSUMERS)) =>
                    {
                        own_terms(first)
                    }
                    _ => None,
                });
            }
        };
        match &self.evaluation {
            Evaluation::Search(search) => {
                let columns = search.plan.looked().columns;
                let reads_queue_time = columns.contains(&Column::Intrinsic(QUEUE_TIME));
                let query = parse(text).ok()?;
                add(query.search_pipeline()?, &search.plan, reads_queue_time);
            }
            Evaluation::Metrics(count) => {
                for (leaf, plan) in count.metrics.leaves().iter().zip(&count.plans) {
                    let reads_queue_time = leaf.fields().contains(&Field::Intrinsic(QUEUE_TIME));
                    add(leaf.pipeline(), plan, reads_queue_time);
                }
            }
            Evaluation::Tags(_) | Evaluation::Causes(_) => {}
        }
        let alternatives = by_pipeline.into_iter();
        let alternatives = alternatives.map(|terms| Some(format!("({})", terms?)));
        match alternatives.collect::<Option<Vec<_>>>() {
            Some(none) if none.is_empty() => None,
            Some(some) => Some(format!("{ORPHAN_CONSUMERS} && ({})", some.join(" || "))),
            None => Some(ORPHAN_CONSUMERS.into()),
        }
    }
}

/// Whether some filter of a pipeline passes only consumers, producers, or their children.
fn requires_messaging(pipeline: &Pipeline) -> bool {
    fn in_spanset(expr: &SpansetExpr) -> bool {
        match expr {
            SpansetExpr::Filter(filter) => requires(filter, &MESSAGING),
            SpansetExpr::Binary { left, right, .. } => in_spanset(left) || in_spanset(right),
            SpansetExpr::Pipeline(pipeline) => requires_messaging(pipeline),
        }
    }
    let mut elements = pipeline.elements.iter();
    elements.any(|element| matches!(element, Element::Spanset(expr) if in_spanset(expr)))
}

/// Whether a filter passes only spans for which one of some fields has its kind.
fn requires(filter: &Expr, kinds: &[(Intrinsic, Kind)]) -> bool {
    let Expr::Binary { op, left, right } = filter else {
        return false;
    };
    match (op, &**left, &**right) {
        (BinaryOp::And, ..) => requires(left, kinds) || requires(right, kinds),
        (BinaryOp::Or, ..) => requires(left, kinds) && requires(right, kinds),
        (BinaryOp::Compare(Compare::Equal), Expr::Field(field), Expr::Static(value))
        | (BinaryOp::Compare(Compare::Equal), Expr::Static(value), Expr::Field(field)) => {
            matches!(
                (field, value),
                (Field::Intrinsic(field), Static::Kind(kind)) if kinds.contains(&(*field, *kind))
            )
        }
        _ => false,
    }
}

/// The blocks of a view that may have some traces.
pub struct CandidateBlocks {
    /// Each block with the traces that it may have, newest block first.
    pub blocks: Vec<(Arc<BlockMeta>, Vec<TraceId>)>,
    /// Some old blocks were not looked at, because of the limit on bloom filters.
    pub is_cut: bool,
}

impl Querier {
    /// Looks for some ascending traces in trace indexes, and in the bloom filters of the newest `max_filters` blocks without an index.
    #[boxed]
    pub async fn candidate_blocks(
        &self,
        view: &TenantView,
        ids: &[TraceId],
        max_filters: usize,
    ) -> Result<CandidateBlocks, Error> {
        let search = pin!(async {
            let (mut metas, mut unindexed) = (view.blocks.to_vec(), 0);
            if metas.len() > max_filters {
                let all = Vec::from_iter(view.blocks.iter().map(|meta| &**meta));
                let reads = Reads::default();
                let indexed = self.ask_indexes(&view.tenant, &all, ids, &reads).await;
                let mut indexed = indexed.into_iter();
                metas.retain(|_| match indexed.next().flatten() {
                    Some(traces) => !traces.is_empty(),
                    None => {
                        unindexed += 1;
                        unindexed <= max_filters
                    }
                });
            }
            let cost = &mut Cost::default();
            let found = self.blocks_with(&view.tenant, &metas, ids, cost).await?;
            let with_meta = |(at, traces): (usize, _)| (Arc::clone(&metas[at]), traces);
            Ok(CandidateBlocks {
                blocks: found.into_iter().map(with_meta).collect(),
                is_cut: unindexed > max_filters,
            })
        });
        self.gate().run(DataSource::Blocks, search).await
    }
}

#[cfg(test)]
mod tests {
    use vivace_engine::AnswerOptions;
    use vivace_protocol::internal::{Caller, MetricsQuestion, QueryJob, SearchQuestion};
    use vivace_query_metrics::MetricsRequest;

    use super::*;

    fn orphan_consumers(text: &str) -> Option<String> {
        let question = match parse(text).unwrap().is_metrics() {
            true => Question::Metrics(MetricsQuestion {
                query: text.into(),
                request: MetricsRequest {
                    start: 0,
                    end: 10,
                    step: 10,
                    is_instant: true,
                    exemplars: 0,
                    max_series: 0,
                },
                allow_unsafe_hints: false,
            }),
            false => Question::Search(SearchQuestion {
                query: text.into(),
                window: 0..=10,
                options: AnswerOptions::default(),
            }),
        };
        let job = QueryJob {
            caller: Caller::unrestricted("a"),
            question,
            dedicated: Arc::default(),
            excluded: Default::default(),
        };
        let plan = QueryPlan::new(&job).unwrap();
        plan.orphan_consumers(&job.question)
    }

    #[test]
    fn only_queries_about_queues_look_for_orphans() {
        for text in [
            "{ kind = consumer }",
            "{ kind = consumer } | rate() by (name)",
            "{ kind = server || kind = consumer } | rate() by (parent:name)",
            "{ kind != consumer } >> { name = `producer` }",
            "{ span.queueTime > 1 && parent:name = `a` }",
            "({ kind = consumer } | rate()) / ({ parent:name = `a` } | rate())",
        ] {
            assert_eq!(orphan_consumers(text), None, "{text}");
        }
        for (text, own_terms) in [
            ("{ span:queueTime > 1s }", None),
            ("{} | select(span:queueTime)", None),
            ("{ name = `a` } | max(span:queueTime) > 1s", None),
            ("{ name = `a` } | by(span:queueTime)", None),
            ("{ parent:kind = producer } | rate()", None),
            ("{ kind = producer } !> { name = `a` }", None),
            ("{ kind = producer && rootName = `a` }", None),
            ("{ name = `a` && parent:kind = consumer } | rate()", None),
            (
                "{ name = `a` && parent:kind = producer } | rate()",
                Some("name = `a`"),
            ),
            (
                "{} >> { kind = producer || consumer = kind } | rate()",
                None,
            ),
            (
                "{ name = `a` && rootName = `b` } | max_over_time(span:queueTime)",
                Some("name = `a`"),
            ),
            (
                "{ kind = consumer && span.a = 1 } | rate() by (rootName)",
                Some("kind = consumer && span.a = 1"),
            ),
            (
                "({ name = `a` && span:queueTime > 1s } | rate()) / ({} | rate())",
                Some("name = `a`"),
            ),
            (
                "({ name = `a` } | sum_over_time(span:queueTime)) / ({ name = `b` && span:queueTime > 0s } | rate())",
                Some("name = `a` || name = `b`"),
            ),
            (
                "({ name = `a` } | sum_over_time(span:queueTime)) / ({ span:queueTime > 0s } | rate())",
                None,
            ),
        ] {
            let expected = match own_terms {
                Some(terms) => format!("{{ {ORPHAN_CONSUMERS} && ({terms}) }}"),
                None => format!("{{ {ORPHAN_CONSUMERS} }}"),
            };
            let found = format!("{{ {} }}", orphan_consumers(text).expect(text));
            assert_eq!(parse(&found).unwrap(), parse(&expected).unwrap(), "{text}");
        }
    }
}
