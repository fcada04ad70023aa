//! Keys of an endpoint that cannot be used as they are.

use std::fmt;

/// A key below `remote_write[i]`, and what is wrong with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    pub key: String,
    pub why: String,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.why)
    }
}

pub fn refused(key: impl Into<String>, why: impl Into<String>) -> Refused {
    let (key, why) = (key.into(), why.into());
    Refused { key, why }
}

impl Refused {
    /// The same below another key.
    pub fn below(self, parent: &str) -> Self {
        refused(format!("{parent}.{}", self.key), self.why)
    }
}
