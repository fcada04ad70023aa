//! Why a request of the API changes nothing.

use http::StatusCode;
use serde::Serialize;
use vivace_sampling::{Code, Problem};
use vivace_shards::http::Rejection;
use vivace_shards::side;

use crate::object::PolicyStoreError;

/// The body of an error response.
#[derive(Debug, Serialize)]
pub struct PolicyApiError {
    #[serde(skip)]
    pub status: StatusCode,
    pub code: String,
    pub message: String,
    pub details: Vec<Problem>,
}

impl PolicyApiError {
    pub fn new(status: StatusCode, code: &str, message: impl Into<String>) -> Self {
        Self {
            status,
            code: code.to_owned(),
            message: message.into(),
            details: Vec::new(),
        }
    }

    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not_found", message)
    }

    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message)
    }

    /// 422, with the code and the message of the first problem.
    pub fn invalid(details: Vec<Problem>) -> Self {
        let first = details.first();
        let mut message = first.map(Problem::to_string).unwrap_or_default();
        if details.len() > 1 {
            message += &format!(" (and {} more)", details.len() - 1);
        }
        Self {
            status: StatusCode::UNPROCESSABLE_ENTITY,
            code: first
                .map(|first| first.code.to_string())
                .unwrap_or_default(),
            message,
            details,
        }
    }

    /// 422 for one problem.
    pub fn at(path: &str, code: Code, message: impl Into<String>) -> Self {
        Self::invalid(vec![Problem {
            path: path.to_owned(),
            code,
            message: message.into(),
            column: None,
        }])
    }
}

impl From<Rejection> for PolicyApiError {
    fn from(refusal: Rejection) -> Self {
        Self::new(refusal.status, refusal.reason, refusal.text)
    }
}

impl From<PolicyStoreError> for PolicyApiError {
    fn from(error: PolicyStoreError) -> Self {
        Self::unavailable(error.to_string())
    }
}

impl From<side::Error> for PolicyApiError {
    fn from(error: side::Error) -> Self {
        PolicyStoreError::from(error).into()
    }
}
