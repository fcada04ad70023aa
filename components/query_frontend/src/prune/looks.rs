//! Which spans look alike: those with one service, name, kind and status, and equal attributes of `group_by`.

use std::hash::{BuildHasher as _, RandomState};

use regex::Regex;
use vivace_model::{SpanView, ValueView};

use super::summary::IS_SUMMARY;
use crate::params::Pruning;
use crate::spans::SERVICE_NAME;

/// Hashes what spans look like. The hash has a random key for each lookup, so no input makes different spans alike.
pub struct Looks<'p> {
    group_by: Option<&'p Regex>,
    hasher: RandomState,
}

impl<'p> Looks<'p> {
    pub fn new(pruning: &'p Pruning) -> Self {
        Self {
            group_by: pruning.group_by.as_ref(),
            hasher: RandomState::new(),
        }
    }

    /// Also tells whether the span is a summary already.
    pub fn of(&self, span: &SpanView<'_>) -> (u64, bool) {
        let mut of_resource = span.resource().attributes();
        let service = match of_resource.find(|(key, _)| *key == SERVICE_NAME) {
            Some((_, ValueView::String(name))) => Some(name),
            _ => None,
        };
        // A sum is the same for any order.
        let (mut attributes, mut is_summary) = (0u64, false);
        for (key, value) in span.attributes() {
            is_summary |= key == IS_SUMMARY && matches!(value, ValueView::Bool(true));
            if self.group_by.is_some_and(|keys| keys.is_match(key)) {
                let pair = self.hasher.hash_one((key, self.value(value)));
                attributes = attributes.wrapping_add(pair);
            }
        }
        let own = (span.name(), span.kind(), span.status_code());
        (self.hasher.hash_one((service, own, attributes)), is_summary)
    }

    /// Recurses as deep as the value, which its batch bounds.
    fn value(&self, value: ValueView<'_>) -> u64 {
        let (hasher, kind) = (&self.hasher, std::mem::discriminant(&value));
        let bits = match value {
            ValueView::Empty => 0,
            ValueView::String(text) => hasher.hash_one(text),
            ValueView::Bool(flag) => flag.into(),
            ValueView::Int(number) => number.cast_unsigned(),
            ValueView::Double(number) => number.to_bits(),
            ValueView::Bytes(bytes) => hasher.hash_one(bytes),
            ValueView::Array(list) => {
                list.fold(0, |all, one| hasher.hash_one((all, self.value(one))))
            }
            ValueView::KvList(list) => list.fold(0, |all, (key, one)| {
                hasher.hash_one((all, key, self.value(one)))
            }),
        };
        hasher.hash_one((kind, bits))
    }
}
