//! TraceQL, the language: tree, text and types; see README.md.

pub mod ast;
mod chain;
mod error;
pub mod fold;
pub mod hints;
pub mod ids;
mod lexer;
pub mod limits;
mod list;
mod never;
mod parse;
mod query;
pub mod regex;
mod selector;
pub mod tag_filter;
pub mod text;
pub mod types;
mod validate;
pub mod wire;

pub use self::regex::{Matcher, RegexError};
pub use ast::{
    Aggregate, Arithmetic, Attribute, BinaryOp, Body, Compare, Element, Expr, Field, Form, Hint,
    Intrinsic, Kind, MathOp, MetricsExpr, MetricsFunction, MetricsQuery, Pipeline, Query, Relation,
    ScalarExpr, ScalarFilter, Scope, SecondStage, SpansetExpr, SpansetOp, Static, Status, UnaryOp,
};
pub use error::ParseError;
pub use hints::{ComparedFields, Exemplars, Hints, Sample};
pub use list::{has_empty_list, without_lists};
pub use never::NeverMatches;
pub use parse::parse;
pub use query::reads_tree;
pub use selector::{AccessFilter, AllowedAttribute, LabelRules, Selector, SelectorError};
pub use tag_filter::{Condition, TagFilter, TooManyGroups, tag_filter};
pub use types::Type;
pub use validate::{ValidationError, validate};
