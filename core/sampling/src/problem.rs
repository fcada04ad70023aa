//! Errors and warnings about a policy set.

use std::fmt;

use serde::{Serialize, Serializer};

/// An error or a warning. Serializes as an entry of the API's `details`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// Where in the document, such as `policies[2].body.values[0]`. Empty for the whole of it.
    pub path: String,
    pub code: Code,
    pub message: String,
    /// In an OTTL condition or a TraceQL query: in characters, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub column: Option<usize>,
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.path.as_str(), self.column) {
            ("", _) => {}
            (path, None) => write!(out, "{path}: ")?,
            (path, Some(column)) => write!(out, "{path}, column {column}: ")?,
        }
        write!(out, "{} ({})", self.message, self.code)
    }
}

impl std::error::Error for Problem {}

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// The kind of a problem. Its text is part of the API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Code {
            $($(#[$doc])* $name,)*
        }

        impl Code {
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

codes! {
    UnknownField = "unknown_field",
    UnknownType = "unknown_type",
    Required = "required",
    /// A value of the wrong type or form.
    InvalidValue = "invalid_value",
    OutOfRange = "out_of_range",
    EmptyList = "empty_list",
    TooMany = "too_many",
    TooDeep = "too_deep",
    DuplicateName = "duplicate_name",
    ReservedName = "reserved_name",
    BadRegex = "bad_regex",
    BadTraceql = "bad_traceql",
    BadOttl = "bad_ottl",
    FractionalInDrop = "fractional_in_drop",
    RateSumOver100 = "rate_sum_over_100",
    UnknownPolicyRef = "unknown_policy_ref",
    ExpiresInPast = "expires_in_past",
    MinGtMax = "min_gt_max",
    /// Two settings contradict each other.
    Conflict = "conflict",
    /// No enforced policy keeps anything.
    OnlyDrop = "only_drop",
    /// `invert_match` at the top level needs `inverted`.
    AmbiguousInvertMatch = "ambiguous_invert_match",
    /// This and the following codes are warnings only.
    NoFloor = "no_floor",
    HeadLosesErrors = "head_loses_errors",
    KeepsEverything = "keeps_everything",
    UnboundedKeep = "unbounded_keep",
    SharesExceedTotal = "shares_exceed_total",
    /// A setting is accepted and ignored.
    NoEffect = "no_effect",
    /// A setting is missing, and its default may surprise.
    DefaultUsed = "default_used",
}

impl fmt::Display for Code {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.as_str())
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
