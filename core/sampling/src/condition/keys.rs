//! Which attribute a condition cannot hold without.
//!
//! The engine has a fixed cost for each comparison and batch. An attribute policy asks both spans and resources, and usually only
//! one of them has the key, so it pays to look first.

use std::sync::Arc;

use vivace_model::{Owner, View};
use vivace_traceql::{BinaryOp, Expr, Field, Scope};

use super::{any_of, is_service_name};

#[derive(Clone, PartialEq)]
pub(crate) struct Key(Owner, Arc<str>);

impl Key {
    pub fn is_in(&self, view: &View<'_>) -> bool {
        let keys = view.owned_attributes(self.0).keys();
        let (keys, _) = keys.as_bytes().as_chunks::<4>();
        // The low bits are the type of the value.
        let has = |id| keys.iter().any(|key| u32::from_le_bytes(*key) >> 4 == id);
        view.find_string(&self.1).is_some_and(|id| has(id.0))
    }
}

/// The alternatives of a condition, grouped by the key that they need.
pub(crate) fn by_key(expr: &Expr) -> impl Iterator<Item = (Option<Key>, Expr)> + use<> {
    let mut groups: Vec<(Option<Key>, Vec<Expr>)> = Vec::new();
    let mut waiting = vec![expr];
    while let Some(expr) = waiting.pop() {
        if let Expr::Binary {
            op: BinaryOp::Or,
            left,
            right,
        } = expr
        {
            waiting.extend([&**right, left]);
            continue;
        }
        let key = needed(expr);
        match groups.iter_mut().find(|(of, _)| *of == key) {
            Some((_, group)) => group.push(expr.clone()),
            None => groups.push((key, vec![expr.clone()])),
        }
    }
    groups.into_iter().map(|(key, group)| (key, any_of(group)))
}

fn needed(expr: &Expr) -> Option<Key> {
    let Expr::Binary { op, left, right } = expr else {
        return None;
    };
    match (op, &**left, &**right) {
        (BinaryOp::And, ..) => needed(left).or_else(|| needed(right)),
        (
            BinaryOp::Compare(_),
            Expr::Field(field @ Field::Attribute(attribute)),
            Expr::Static(_),
        ) => {
            let owner = match attribute.scope {
                Scope::Span => Owner::Span,
                Scope::Event => Owner::Event,
                Scope::Resource if !is_service_name(field) => Owner::Resource,
                _ => return None,
            };
            Some(Key(owner, attribute.key.clone()))
        }
        _ => None,
    }
}
