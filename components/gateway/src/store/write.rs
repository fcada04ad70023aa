//! Changes the object with conditional writes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use vivace_access::token::{NoRandomness, Secret, random_digits};
use vivace_access::{Applied, Change, Context, Document, Problem};
use vivace_config::Config;
use vivace_shards::time::{sleep, timeout, unix_nanos};
use vivace_shards::{rand, side};
use vivace_storage::Error;

use super::{KEY, Snapshot, Store, not_initialized};
use crate::audit::{Audit, Event};
use crate::gateway::now;
use crate::limits::{STORE_TIMEOUT, WRITE_ATTEMPTS};

/// For one change.
pub fn context(config: &Config, actor: String) -> Result<Context, Problem> {
    let failed = |error: NoRandomness| Problem::unavailable(error.to_string());
    Ok(Context {
        now: now(),
        actor,
        write_id: random_digits(16).map_err(failed)?,
        secret: Secret::generate().map_err(failed)?,
        lifetimes: config.gateway.tokens.clone(),
    })
}

impl Store {
    /// When this is `Ok` the change is durable, made once, and in force in this process. With `audit`, the event is synced before each
    /// attempt, and an attempt that fails is followed by an event that says so.
    pub async fn change(
        &self,
        change: Change,
        context: Context,
        audit: Option<(&Audit, &Event)>,
    ) -> Result<Applied, Problem> {
        let mut seen = self.turn.lock().await;
        let mut base = self
            .read_in_turn(&mut seen)
            .await
            .map_err(Problem::unavailable)?;
        let request = Arc::new((change, context));
        for attempt in 0..WRITE_ATTEMPTS {
            let wanted = Arc::clone(&request);
            let next = side::blocking(move || revise(base.as_deref(), &wanted.0, &wanted.1)).await;
            let (next, applied) =
                next.map_err(|error| Problem::unavailable(error.to_string()))??;
            if let Some((audit, event)) = audit {
                let event = event.clone().with("revision", next.document.revision);
                audit
                    .record_durably(
                        event
                            .with("before", applied.before.clone())
                            .with("after", applied.after.clone()),
                    )
                    .await?;
            }
            let (began, expected) = (unix_nanos(), seen.as_ref().map(|(version, _)| version));
            let mut is_final = false;
            let failure = match timeout(
                STORE_TIMEOUT,
                self.storage.put_if(KEY, next.bytes.clone(), expected),
            )
            .await
            {
                Ok(Ok(Some(version))) => {
                    self.install(Some(&next), began);
                    *seen = Some((version, Ok(next)));
                    return Ok(applied);
                }
                Ok(Ok(None)) => None,
                Ok(Err(error)) => {
                    // Otherwise the request may still be on its way.
                    is_final = self.is_file
                        || matches!(
                            error,
                            Error::Permission { .. } | Error::Full { .. } | Error::Refused { .. }
                        );
                    Some(error.to_string())
                }
                Err(_) => Some(format!("writing {KEY} timed out after {STORE_TIMEOUT:?}")),
            };
            sleep(Duration::from_millis(rand::below(20 << attempt))).await;
            // The write may have been made, and only its response lost.
            let read = self.read_in_turn(&mut seen).await;
            let advice = match is_final && read.is_ok() {
                true => "the change was not made",
                false => "check whether the change was made before you retry",
            };
            base = match (read, failure) {
                (Ok(Some(now)), _) if now.document.has_write(&request.1.write_id) => {
                    return Ok(applied);
                }
                (Ok(now), None) => now,
                (_, Some(why)) | (Err(why), _) => {
                    self.metrics
                        .store_failures
                        .with_label_values(&["write"])
                        .inc();
                    return Err(Problem::unavailable(format!("{why}; {advice}")));
                }
            };
            if let Some((audit, event)) = audit {
                audit.record(
                    event
                        .clone()
                        .with("result", "error")
                        .with("reason", "conflict"),
                );
            }
        }
        Err(Problem::unavailable(
            "too many concurrent changes; retry later",
        ))
    }

    /// What a change would do.
    pub async fn try_change(&self, change: Change, context: Context) -> Result<Applied, Problem> {
        let base = self.read().await.map_err(Problem::unavailable)?;
        let tried = side::blocking(move || {
            revise(base.as_deref(), &change, &context).map(|(_, applied)| applied)
        });
        tried
            .await
            .map_err(|error| Problem::unavailable(error.to_string()))?
    }
}

fn revise(
    base: Option<&Snapshot>,
    change: &Change,
    context: &Context,
) -> Result<(Arc<Snapshot>, Applied), Problem> {
    let (document, applied) = match (base, change) {
        (Some(base), _) => base.document.changed(change, context)?,
        (None, Change::Init { .. }) => Document::default().changed(change, context)?,
        (None, _) => return Err(not_initialized()),
    };
    let bytes = Bytes::from(document.to_bytes()?);
    Ok((Snapshot::new(document, bytes)?, applied))
}
