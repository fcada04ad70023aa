//! One cache of the configuration.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;
use vivace_shards::SharedThrottle;

use crate::Role;
use crate::backend::{Backend, Request};
use crate::entry::Key;
use crate::error::Failure;
use crate::metrics::{Metrics, Outcome, Write};

pub struct Cache {
    pub backend: Backend,
    /// Longest value.
    pub value_bytes: usize,
    pub metrics: Arc<Metrics>,
    pub damaged: SharedThrottle,
}

impl Cache {
    pub async fn get(&self, role: Role, key: &Key) -> Option<Bytes> {
        let (outcome, value) = match self.ask(role, key, Request::Get).await {
            Err(failure) => (Outcome::from(&failure), None),
            Ok(None) => (Outcome::Miss, None),
            Ok(Some(sealed)) => match key.open(sealed) {
                Some(value) => (Outcome::Hit, Some(value)),
                None => (Outcome::Damaged, None),
            },
        };
        if outcome == Outcome::Damaged {
            let name = key.name();
            self.damaged.log(|suppressed| {
                tracing::warn!(
                    name,
                    suppressed,
                    "corrupt cache value; treating it as a miss"
                )
            });
        }
        self.metrics
            .asked(role, outcome, value.as_ref().map_or(0, Bytes::len));
        value
    }

    pub async fn set(&self, role: Role, key: &Key, value: Bytes) {
        let bytes = value.len();
        let sealed = key.seal(value);
        let written = match self.ask(role, key, Request::Set(&sealed)).await {
            Ok(_) => Write::Stored,
            // Memcached's own limit on the size of an item.
            Err(Failure::Refused(why)) if why.contains("too large") => Write::TooLarge,
            Err(_) => Write::Failed,
        };
        self.metrics.written(role, written, bytes);
    }

    pub async fn remove(&self, role: Role, key: &Key) {
        // It has been logged, and what stays is only what nobody asks for any more.
        let _ = self.ask(role, key, Request::Remove).await;
    }

    async fn ask(
        &self,
        role: Role,
        key: &Key,
        request: Request<'_>,
    ) -> Result<Option<Bytes>, Failure> {
        let began = Instant::now();
        let answer = self.backend.ask(key, request).await;
        let status = match (&answer, request) {
            (Ok(None), Request::Get) => "404",
            (Ok(_), _) => "200",
            // Nobody was asked.
            (Err(failure), _) if Outcome::from(failure) == Outcome::Skipped => return answer,
            (Err(_), _) => "500",
        };
        let program = self.backend.program();
        self.metrics
            .took(program, role, request, status, began.elapsed());
        answer
    }
}
