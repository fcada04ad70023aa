//! The documented differences between Tempo and Vivace, and what in a query or a trace must hold for each.

use std::collections::BTreeSet;

use vivace_traceql::{
    Aggregate, Arithmetic, BinaryOp, Body, Compare, Element, Expr, Field, Form, Intrinsic,
    MetricsExpr, MetricsFunction, MetricsQuery, Pipeline, Query, Relation, ScalarExpr, Scope,
    SpansetExpr, SpansetOp, Static, UnaryOp,
};

use super::answer::{Item, Items, first};

/// The page that has a heading for each rule, and for unexplained differences.
pub const MANUAL: &str = "docs/get-started/compare.md";

/// A documented difference, by its heading in the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule(pub &'static str);

macro_rules! rules {
    ($($name:ident = $heading:literal,)*) => {
        $(pub const $name: Rule = Rule($heading);)*
        #[cfg(test)]
        pub const ALL: &[Rule] = &[$($name),*];
    };
}

rules! {
    SPLIT_TRACE = "Traces in several blocks",
    DUPLICATES = "Duplicate spans",
    BLOCK_TIMES = "Spans outside the times of their block",
    NEGATIVE_DURATION = "Spans that end before they start",
    TREE = "Unusual roots and parents",
    NUMBERS = "Integers and floats",
    MANY_VALUES = "Arrays and repeated keys",
    UNION = "Union operators",
    EVALUATION = "Conditions that Tempo evaluates differently",
    EXTENSION = "Queries that only Vivace answers",
    QUANTILES = "Quantiles",
    SMALL_VALUES = "Small values and floats in histograms",
    MISSING_VALUES = "Sums over missing values",
    COMPARE = "The compare function",
    DEDICATED_COLUMNS = "Tags in dedicated columns",
    UNSEARCHABLE_TAGS = "Tags that no query can match",
    TAG_FILTERS = "Filters of tag requests",
    INTRINSIC_VALUES = "Values of intrinsics",
}

impl Rule {
    pub fn place(self) -> String {
        format!("{MANUAL}#{}", self.0.to_lowercase().replace(' ', "-"))
    }
}

/// The conditions of the spans on the sides of a union operator.
#[derive(Clone)]
pub struct UnionSides {
    pub both: String,
    /// The side of the ancestors, or either side for siblings.
    pub upper: String,
}

/// The parts of a query on which rules depend.
#[derive(Default)]
pub struct QueryFacts {
    pub fields: Vec<Field>,
    /// Fields that are compared with a literal.
    pub comparisons: Vec<(Field, Compare, Static)>,
    /// Fields whose values are grouped or aggregated.
    aggregated: Vec<Field>,
    pub unions: Vec<UnionSides>,
    pub metrics: Vec<MetricsQuery>,
    is_structural: bool,
    /// The query has a form whose result in Tempo follows from its storage, on any data.
    pub has_tempo_accident: bool,
    has_select: bool,
    event_filters: usize,
}

impl QueryFacts {
    pub fn of(query: Option<&Query>) -> Self {
        let mut facts = Self::default();
        match query.map(|query| &query.body) {
            Some(Body::Spans(pipeline)) => facts.pipeline(pipeline),
            Some(Body::Metrics(metrics)) => facts.metrics(metrics),
            _ => {}
        }
        facts.has_tempo_accident |= facts.event_filters > 1 || facts.reads(Intrinsic::ChildCount);
        let compared = facts.comparisons.iter().map(|(field, ..)| field);
        facts.is_structural |= compared.chain(&facts.aggregated).any(is_nested_set);
        facts
    }

    fn reads(&self, intrinsic: Intrinsic) -> bool {
        self.fields.contains(&Field::Intrinsic(intrinsic))
    }

    fn metrics(&mut self, metrics: &MetricsExpr) {
        match metrics {
            MetricsExpr::Query(query) => {
                self.pipeline(&query.pipeline);
                let read = query.by.iter().chain(measured_field(&query.function));
                self.fields.extend(read.clone().cloned());
                self.aggregated.extend(read.cloned());
                self.metrics.push(query.clone());
            }
            MetricsExpr::Math { left, right, .. } => [left, right]
                .into_iter()
                .for_each(|side| self.metrics(side)),
            MetricsExpr::Stages { inner, .. } => self.metrics(inner),
            MetricsExpr::Constant(_) => {}
        }
    }

    fn pipeline(&mut self, pipeline: &Pipeline) {
        for element in &pipeline.elements {
            self.has_tempo_accident |= self.has_select && !matches!(element, Element::Select(_));
            let aggregated = match element {
                Element::By(expr) => Some(expr),
                Element::Scalar(filter) => match &filter.left {
                    ScalarExpr::Aggregate(
                        Aggregate::Max(expr)
                        | Aggregate::Min(expr)
                        | Aggregate::Avg(expr)
                        | Aggregate::Sum(expr),
                    ) => Some(expr),
                    _ => None,
                },
                _ => None,
            };
            if let Some(expr) = aggregated {
                self.has_tempo_accident |=
                    *expr == Expr::Field(Field::Intrinsic(Intrinsic::TraceRootName));
                expr.fields(&mut |field| self.aggregated.push(field.clone()));
                self.expression(expr);
            } else if let Element::Spanset(spanset) = element {
                self.spanset(spanset);
            } else if let Element::Select(fields) = element {
                self.has_select = true;
                self.fields.extend(fields.iter().cloned());
            }
        }
    }

    fn spanset(&mut self, spanset: &SpansetExpr) {
        match spanset {
            SpansetExpr::Filter(expr) => {
                let known = self.fields.len();
                self.expression(expr);
                self.event_filters += usize::from(
                    self.fields[known..]
                        .iter()
                        .any(|field| field.to_string().starts_with("event")),
                );
            }
            SpansetExpr::Pipeline(pipeline) => self.pipeline(pipeline),
            SpansetExpr::Binary { op, left, right } => {
                self.is_structural |= matches!(op, SpansetOp::Structural { .. });
                if let (
                    SpansetOp::Structural {
                        form: Form::Union,
                        relation,
                    },
                    SpansetExpr::Filter(left),
                    SpansetExpr::Filter(right),
                ) = (op, &**left, &**right)
                {
                    self.unions.push(UnionSides {
                        both: format!("({left}) && ({right})"),
                        upper: match relation {
                            Relation::Child | Relation::Descendant => format!("({left})"),
                            Relation::Parent | Relation::Ancestor => format!("({right})"),
                            Relation::Sibling => format!("(({left}) || ({right}))"),
                        },
                    });
                }
                self.spanset(left);
                self.spanset(right);
            }
        }
    }

    fn expression(&mut self, expr: &Expr) {
        match expr {
            Expr::Static(_) => {}
            Expr::Field(field) => self.fields.push(field.clone()),
            Expr::Unary { inner, .. } | Expr::Exists(inner) | Expr::NotExists(inner) => {
                self.has_tempo_accident |= matches!(
                    (expr, &**inner),
                    (
                        Expr::Unary {
                            op: UnaryOp::Not,
                            ..
                        },
                        Expr::Binary { .. }
                    )
                );
                self.expression(inner);
            }
            Expr::Binary { op, left, right } => {
                let is_bare = |side: &Expr| matches!(side, Expr::Field(_) | Expr::Static(_));
                self.has_tempo_accident |= match (op, &**left, &**right) {
                    (BinaryOp::Compare(op), Expr::Field(field), Expr::Static(literal)) => {
                        self.comparisons.push((field.clone(), *op, literal.clone()));
                        let is_span_id = matches!(
                            field,
                            Field::Intrinsic(
                                Intrinsic::SpanId | Intrinsic::ParentId | Intrinsic::LinkSpanId
                            )
                        );
                        let is_orphan_test = *field == Field::Intrinsic(Intrinsic::NestedSetParent)
                            && (*op, literal) == (Compare::Equal, &Static::Int(0));
                        is_orphan_test || (is_span_id && literal.text().starts_with("00"))
                    }
                    (BinaryOp::Compare(op), Expr::Static(_), _) => op.mirrored() != *op,
                    (BinaryOp::Or, left, right) => is_bare(left) || is_bare(right),
                    (op, ..) => *op == BinaryOp::Arithmetic(Arithmetic::Power),
                };
                self.expression(left);
                self.expression(right);
            }
        }
    }

    /// The rule that applies because the query reads something unusual that these spans have.
    pub fn rule_for(&self, spans: &Items) -> Option<Rule> {
        let is_integer = |value: &String| value.parse::<i64>().is_ok();
        let is_float = |value: &String| value.parse::<f64>().is_ok() && !is_integer(value);
        let is_array = |value: &String| value.starts_with('[');
        let has = |field, test: &dyn Fn(&String) -> bool| {
            values_of(field, spans)
                .iter()
                .any(|values| values.iter().any(test))
        };
        let has_other_number = self
            .comparisons
            .iter()
            .any(|(field, _, literal)| match literal {
                // Tempo reads an aggregated attribute whatever its type.
                _ if self.aggregated.contains(field) => false,
                Static::Int(_) => has(field, &is_float),
                Static::Float(_) => has(field, &is_integer),
                _ => false,
            });
        let negates_array = (self.comparisons.iter()).any(|(field, op, _)| {
            matches!(op, Compare::NotEqual | Compare::NotRegex) && has(field, &is_array)
        });
        let is_repeated = |field| {
            values_of(field, spans)
                .iter()
                .any(|values| values.len() > 1)
        };
        if has_other_number
            || self
                .aggregated
                .iter()
                .any(|field| has(field, &is_float) && has(field, &is_integer))
        {
            Some(NUMBERS)
        } else if negates_array
            || self.aggregated.iter().any(|field| has(field, &is_array))
            || self.fields.iter().any(is_repeated)
        {
            Some(MANY_VALUES)
        } else {
            let reads_root =
                self.reads(Intrinsic::TraceRootName) || self.reads(Intrinsic::TraceRootService);
            ((self.is_structural && has_unusual_tree(spans))
                || (reads_root && has_unusual_root(spans)))
            .then_some(TREE)
        }
    }
}

pub fn is_nested_set(field: &Field) -> bool {
    matches!(
        field,
        Field::Intrinsic(
            Intrinsic::NestedSetLeft | Intrinsic::NestedSetRight | Intrinsic::NestedSetParent
        )
    )
}

/// The field whose values a metrics function reads.
pub fn measured_field(function: &MetricsFunction) -> Option<&Field> {
    use MetricsFunction::*;
    match function {
        MinOverTime(field)
        | MaxOverTime(field)
        | SumOverTime(field)
        | AvgOverTime(field)
        | HistogramOverTime(field)
        | QuantileOverTime(field, _) => Some(field),
        Rate | CountOverTime | Compare { .. } => None,
    }
}

/// The values of an attribute, for each span or resource that has it.
fn values_of<'s>(field: &Field, spans: &'s Items) -> Vec<&'s Vec<String>> {
    let Field::Attribute(attribute) = field else {
        return Vec::new();
    };
    let scopes = match attribute.scope {
        Scope::Unscoped => vec!["span", "resource"],
        scope => vec![scope.name()],
    };
    let names = scopes
        .into_iter()
        .map(|scope| format!("{scope}.{}", attribute.key));
    names
        .flat_map(|name| spans.values().filter_map(move |span| span.get(&name)))
        .collect()
}

const NO_PARENT: &str = "0000000000000000";

/// Whether the trace has several roots, a span that is its own parent, or a root without a service name.
pub fn has_unusual_root(spans: &Items) -> bool {
    let has_parent = |span, parent: &str| first::<String>(span, "parent") == parent;
    let roots = Vec::from_iter(spans.values().filter(|span| has_parent(span, NO_PARENT)));
    let is_unnamed = |root| {
        matches!(
            first::<String>(root, "resource.service.name").strip_prefix('"'),
            None | Some("\"" | "unknown_service\"")
        )
    };
    roots.len() > 1
        || roots.into_iter().any(is_unnamed)
        || spans.iter().any(|(id, span)| has_parent(span, id))
}

/// Whether the spans are anything but one tree with distinct IDs.
pub fn has_unusual_tree(spans: &Items) -> bool {
    let parents = BTreeSet::from_iter(spans.values().map(|span| first::<String>(span, "parent")));
    // A lookup gives the server half of a Zipkin span the lowest ID that is free.
    let shares_id =
        |(id, span): (&String, &Item)| id.starts_with("000000000000") || span["kind"].len() > 1;
    let has_orphan = parents
        .iter()
        .any(|parent| parent != NO_PARENT && !spans.contains_key(parent));
    has_orphan
        || !parents.contains(NO_PARENT)
        || has_unusual_root(spans)
        || spans.iter().any(shares_id)
}
