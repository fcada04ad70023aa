//! Questions that others ask a tree.

use crate::ast::{
    Attribute, BinaryOp, Body, Compare, Element, Expr, Field, Form, Intrinsic, MetricsExpr,
    Pipeline, Query, SpansetExpr, SpansetOp, Static,
};
use crate::lexer::{Lexer, Token, words};

impl Query {
    pub fn is_metrics(&self) -> bool {
        matches!(self.body, Body::Metrics(_))
    }

    /// What a search runs: of a metrics query the pipeline before the function (traceql.md §4.3). `None` for arithmetic between
    /// metrics queries, which a search cannot run, and for filters of scalar pipelines, which nothing can.
    pub fn search_pipeline(&self) -> Option<&Pipeline> {
        match &self.body {
            Body::Spans(pipeline) => Some(pipeline),
            Body::ScalarFilter(_) => None,
            Body::Metrics(metrics) => match metrics {
                MetricsExpr::Query(query) => Some(&query.pipeline),
                MetricsExpr::Stages { inner, .. } => match &**inner {
                    MetricsExpr::Query(query) => Some(&query.pipeline),
                    _ => None,
                },
                MetricsExpr::Constant(_) | MetricsExpr::Math { .. } => None,
            },
        }
    }
}

impl Pipeline {
    /// No span can pass, so nothing has to be read. `false` says nothing.
    pub fn is_trivially_false(&self) -> bool {
        self.elements.iter().any(|element| match element {
            Element::Spanset(expr) => expr.is_trivially_false(),
            Element::Scalar(_) | Element::By(_) | Element::Coalesce | Element::Select(_) => false,
        })
    }
}

impl SpansetExpr {
    fn is_trivially_false(&self) -> bool {
        match self {
            Self::Filter(expr) => expr.is_trivially_false(),
            Self::Pipeline(pipeline) => pipeline.is_trivially_false(),
            Self::Binary { op, left, right } => match op {
                SpansetOp::Or => left.is_trivially_false() && right.is_trivially_false(),
                // The right spans that stand in the relation to none: with nothing on the left these are all.
                SpansetOp::Structural {
                    form: Form::Negated,
                    ..
                } => right.is_trivially_false(),
                SpansetOp::And | SpansetOp::Structural { .. } => {
                    left.is_trivially_false() || right.is_trivially_false()
                }
            },
        }
    }
}

impl Expr {
    pub(crate) fn is_trivially_false(&self) -> bool {
        match self {
            Self::Static(value) => *value == Static::Bool(false),
            Self::Binary { op, left, right } => match op {
                BinaryOp::And => left.is_trivially_false() || right.is_trivially_false(),
                BinaryOp::Or => left.is_trivially_false() && right.is_trivially_false(),
                BinaryOp::Compare(_) | BinaryOp::Arithmetic(_) => false,
            },
            _ => false,
        }
    }

    /// Calls `visit` with every field, from left to right, repeats included.
    pub fn fields(&self, visit: &mut impl FnMut(&Field)) {
        match self {
            Self::Static(_) => {}
            Self::Field(field) => visit(field),
            Self::Unary { inner, .. } | Self::Exists(inner) | Self::NotExists(inner) => {
                inner.fields(visit);
            }
            Self::Binary { left, right, .. } => {
                left.fields(visit);
                right.fields(visit);
            }
        }
    }

    /// It reads something of the span.
    pub fn has_field(&self) -> bool {
        match self {
            Self::Static(_) => false,
            Self::Field(_) => true,
            Self::Unary { inner, .. } | Self::Exists(inner) | Self::NotExists(inner) => {
                inner.has_field()
            }
            Self::Binary { left, right, .. } => left.has_field() || right.has_field(),
        }
    }
}

impl Field {
    /// Whether it is read on the parent span.
    pub fn is_of_parent(&self) -> bool {
        match self {
            Self::Intrinsic(intrinsic) => intrinsic.in_parent().is_some(),
            Self::Attribute(attribute) => attribute.parent,
        }
    }

    /// Whether it is computed from the tree of parent IDs, which only the whole trace has.
    pub fn is_of_tree(&self) -> bool {
        match self {
            Self::Intrinsic(intrinsic) => intrinsic.is_of_tree(),
            Self::Attribute(attribute) => attribute.parent,
        }
    }
}

/// Whether a text names a field that [`Field::is_of_tree`]. It need not parse: filters of tag requests may be half-typed.
pub fn reads_tree(text: &str) -> bool {
    if !text.contains("parent") && !text.contains("Time") {
        return false;
    }
    let (mut lexer, mut scope) = (Lexer::new(text), None);
    loop {
        let Ok(lexed) = lexer.next() else {
            if lexer.skip().is_empty() {
                return false;
            }
            continue;
        };
        match (scope.take(), lexed.token) {
            (_, Token::End) => return false,
            (_, Token::Attribute(Attribute { parent: true, .. })) => return true,
            (_, Token::Scope(next)) => scope = Some(next),
            (Some(scope), Token::Word(word))
                if words::scoped_intrinsic(scope, word).is_some_and(Intrinsic::is_of_tree) =>
            {
                return true;
            }
            _ => {}
        }
    }
}

impl Compare {
    /// The operator that holds where this one does not, of values that can be compared.
    pub fn negated(self) -> Self {
        match self {
            Self::Equal => Self::NotEqual,
            Self::NotEqual => Self::Equal,
            Self::Less => Self::GreaterEqual,
            Self::LessEqual => Self::Greater,
            Self::Greater => Self::LessEqual,
            Self::GreaterEqual => Self::Less,
            Self::Regex => Self::NotRegex,
            Self::NotRegex => Self::Regex,
        }
    }

    /// The operator with its sides exchanged: `5 < x` is `x > 5`.
    pub fn mirrored(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessEqual => Self::GreaterEqual,
            Self::Greater => Self::Less,
            Self::GreaterEqual => Self::LessEqual,
            same => same,
        }
    }
}
