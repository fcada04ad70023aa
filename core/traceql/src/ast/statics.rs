//! Typed literals and values.

use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Status {
    Error,
    Ok,
    Unset,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    Unspecified,
    Internal,
    Client,
    Server,
    Producer,
    Consumer,
}

/// A literal of a query, or a value that a query made (traceql.md §4.1). Queries have no literals for lists and nil stands only beside
/// `=` and `!=`, so the parser never puts those into an `Expr::Static`.
#[derive(Clone, Debug)]
pub enum Static {
    Nil,
    Int(i64),
    Float(f64),
    String(Arc<str>),
    Bool(bool),
    /// Nanoseconds.
    Duration(i64),
    Status(Status),
    Kind(Kind),
    IntArray(Vec<i64>),
    FloatArray(Vec<f64>),
    StringArray(Vec<Arc<str>>),
    BoolArray(Vec<bool>),
    /// Elements of several types: an attribute that stands several times on its owner. None of them is an array.
    MixedArray(Vec<Static>),
}

/// The same type and the same value; floats by their bits, so that NaN equals itself.
impl PartialEq for Static {
    fn eq(&self, other: &Self) -> bool {
        let bits = |values: &[f64]| {
            values
                .iter()
                .map(|value| value.to_bits())
                .collect::<Vec<_>>()
        };
        match (self, other) {
            (Self::Nil, Self::Nil) => true,
            (Self::Int(a), Self::Int(b)) | (Self::Duration(a), Self::Duration(b)) => a == b,
            (Self::Float(a), Self::Float(b)) => a.to_bits() == b.to_bits(),
            (Self::String(a), Self::String(b)) => a == b,
            (Self::Bool(a), Self::Bool(b)) => a == b,
            (Self::Status(a), Self::Status(b)) => a == b,
            (Self::Kind(a), Self::Kind(b)) => a == b,
            (Self::IntArray(a), Self::IntArray(b)) => a == b,
            (Self::FloatArray(a), Self::FloatArray(b)) => bits(a) == bits(b),
            (Self::StringArray(a), Self::StringArray(b)) => a == b,
            (Self::BoolArray(a), Self::BoolArray(b)) => a == b,
            (Self::MixedArray(a), Self::MixedArray(b)) => a == b,
            _ => false,
        }
    }
}

impl Eq for Static {}

impl Static {
    /// Returns the integer that is equal to a double, if there is one.
    #[inline]
    pub fn whole_number(number: f64) -> Option<i64> {
        let whole = number as i64;
        (whole as f64 == number && whole != i64::MAX).then_some(whole)
    }

    /// An array of scalars; of one type where that is so.
    pub fn array(elements: Vec<Self>) -> Self {
        fn all<T>(elements: &[Static], value: impl Fn(&Static) -> Option<T>) -> Option<Vec<T>> {
            elements.iter().map(value).collect()
        }
        let strings = all(&elements, |one| match one {
            Self::String(text) => Some(text.clone()),
            _ => None,
        });
        let ints = || {
            all(&elements, |one| match one {
                Self::Int(value) => Some(*value),
                _ => None,
            })
        };
        let floats = || {
            all(&elements, |one| match one {
                Self::Float(value) => Some(*value),
                _ => None,
            })
        };
        let bools = || {
            all(&elements, |one| match one {
                Self::Bool(value) => Some(*value),
                _ => None,
            })
        };
        let typed = strings.map(Self::StringArray);
        typed
            .or_else(|| ints().map(Self::IntArray))
            .or_else(|| floats().map(Self::FloatArray))
            .or_else(|| bools().map(Self::BoolArray))
            .unwrap_or(Self::MixedArray(elements))
    }
}
