//! Two stores, to move from one to the other: the first is read and written, the second written too.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use vivace_shards::SharedThrottle;

use super::{Store, Versioned};
use crate::error::Error;
use crate::limits::CHANGE_TRIES;

pub struct Multi {
    primary: Arc<dyn Store>,
    secondary: Arc<dyn Store>,
    mirror_timeout: Duration,
    trouble: SharedThrottle,
}

impl Multi {
    pub fn new(
        primary: Arc<dyn Store>,
        secondary: Arc<dyn Store>,
        mirror_timeout: Duration,
    ) -> Self {
        Self {
            primary,
            secondary,
            mirror_timeout,
            trouble: SharedThrottle::per_minute(1),
        }
    }

    /// Puts the value into the second store, whatever is there.
    async fn mirror(&self, value: Bytes) -> Result<(), Error> {
        for _ in 0..CHANGE_TRIES {
            let last = self.secondary.get().await?;
            if last.value == value || self.secondary.put(last.version, value.clone()).await? {
                return Ok(());
            }
        }
        Err(Error::Contended {
            tries: CHANGE_TRIES,
        })
    }
}

#[async_trait]
impl Store for Multi {
    async fn get(&self) -> Result<Versioned, Error> {
        self.primary.get().await
    }

    async fn put(&self, version: u64, value: Bytes) -> Result<bool, Error> {
        if !self.primary.put(version, value.clone()).await? {
            return Ok(false);
        }
        let why = match tokio::time::timeout(self.mirror_timeout, self.mirror(value)).await {
            Ok(Ok(())) => return Ok(true),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {:?}", self.mirror_timeout),
        };
        self.trouble.log(|suppressed| {
            tracing::warn!(
                error = why,
                suppressed,
                "failed to mirror a ring to the secondary store"
            );
        });
        Ok(true)
    }

    async fn next(&self, version: u64) -> Result<Versioned, Error> {
        self.primary.next(version).await
    }

    /// If one of them does, values need the marks.
    fn merges(&self) -> bool {
        self.primary.merges() || self.secondary.merges()
    }
}
