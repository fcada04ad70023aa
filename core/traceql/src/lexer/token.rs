//! What a query text is made of (traceql.md §1.2).

use std::sync::Arc;

use super::words;
use crate::ast::{Attribute, Scope};

#[derive(Clone, Debug, PartialEq)]
pub enum Token<'a> {
    BraceOpen,
    BraceClose,
    ParenOpen,
    ParenClose,
    Comma,
    Pipe,
    /// One of `words::OPERATORS`.
    Operator(&'static str),
    String(Arc<str>),
    Int(i64),
    Float(f64),
    /// Nanoseconds.
    Duration(i64),
    Attribute(Attribute),
    /// `span:` and the like, without the colon.
    Scope(&'static str),
    /// A keyword, or an identifier that only hints may have.
    Word(&'a str),
    End,
}

impl<'a> Token<'a> {
    /// What errors call it. An attribute is told by its first part.
    pub fn name(&self) -> &'a str {
        match self {
            Self::BraceOpen => "{",
            Self::BraceClose => "}",
            Self::ParenOpen => "(",
            Self::ParenClose => ")",
            Self::Comma => ",",
            Self::Pipe => "|",
            Self::Operator(text) => text,
            Self::String(_) => "STRING",
            Self::Int(_) => "INTEGER",
            Self::Float(_) => "FLOAT",
            Self::Duration(_) => "DURATION",
            Self::Attribute(Attribute { parent: true, .. }) => "parent.",
            Self::Attribute(Attribute { scope, .. }) => match scope {
                Scope::Unscoped => ".",
                Scope::Span => "span.",
                Scope::Resource => "resource.",
                Scope::Event => "event.",
                Scope::Link => "link.",
                Scope::Instrumentation => "instrumentation.",
            },
            Self::Scope(scope) => match *scope {
                "trace" => "trace:",
                "span" => "span:",
                "parent" => "parent:",
                "event" => "event:",
                "link" => "link:",
                _ => "instrumentation:",
            },
            Self::Word(word) if words::is_keyword(word) => word,
            Self::Word(_) => "IDENTIFIER",
            Self::End => "$end",
        }
    }
}
