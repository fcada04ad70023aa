//! Why a request or a change is refused.

/// An HTTP status, a stable code, and a text without secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    pub status: u16,
    pub code: &'static str,
    pub message: String,
}

impl Problem {
    pub fn new(status: u16, code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status,
            code,
            message: message.into(),
        }
    }

    /// The answer is not known now. Exporters retry this; they drop spans on 401 and 403.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(503, "auth_unavailable", message)
    }

    pub fn invalid(field: &str, why: impl std::fmt::Display) -> Self {
        Self::new(422, "invalid", format!("{field}: {why}"))
    }

    /// Says where it is.
    #[must_use]
    pub fn within(self, place: &str) -> Self {
        Self {
            message: format!("{place}: {}", self.message),
            ..self
        }
    }
}
