//! Replaces the whole object, on an operator's command.

use std::sync::Arc;

use bytes::Bytes;
use vivace_access::{Context, Document};
use vivace_shards::BoxError;
use vivace_shards::time::timeout;

use super::{KEY, Snapshot, Store};
use crate::gateway::lock;
use crate::limits::STORE_TIMEOUT;

impl Store {
    /// Loads the local copy, with its time. From now on an object that does not follow it is an outage.
    pub async fn recall(&self) -> Option<(Arc<Snapshot>, u64)> {
        let loaded = self.copy.load().await.unwrap_or_else(|error| {
            tracing::error!(
                %error,
                "failed to read the local copy of tokens and access policies in gateway.store.cache_path; ignoring it"
            );
            None
        })?;
        lock(&self.lineage).get_or_insert(loaded.0.document.lineage());
        Some(loaded)
    }

    /// Writes `wanted`, or else the object itself, as a revision that every replica accepts. Returns that revision.
    pub async fn restore(
        &self,
        wanted: Option<Document>,
        context: &Context,
    ) -> Result<u64, BoxError> {
        let mut seen = self.turn.lock().await;
        self.refresh(&mut seen).await?;
        let stored = seen.as_ref().and_then(|(_, parsed)| parsed.as_ref().ok());
        let stored = stored.map(|snapshot| &snapshot.document);
        let document = wanted.as_ref().or(stored).ok_or_else(|| {
            format!(
                "{}: {KEY} is missing or invalid; name a copy with --file",
                self.storage.name()
            )
        })?;
        let known = lock(&self.lineage)
            .as_ref()
            .map_or(0, |known| known.revision);
        let latest = stored.map_or(0, |stored| stored.revision).max(known);
        let next = document.restored(latest, &context.write_id, context.now);
        let bytes = Bytes::from(next.to_bytes()?);
        let next = Snapshot::new(next, bytes)?;
        let expected = seen.as_ref().map(|(version, _)| version);
        let written = self.storage.put_if(KEY, next.bytes.clone(), expected);
        match timeout(STORE_TIMEOUT, written).await {
            Ok(Ok(Some(_))) => Ok(next.document.revision),
            Ok(Ok(None)) => {
                Err(format!("{KEY} was changed meanwhile; run the command again").into())
            }
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Err(format!(
                "writing {KEY} timed out after {STORE_TIMEOUT:?}; run the command again"
            )
            .into()),
        }
    }
}
