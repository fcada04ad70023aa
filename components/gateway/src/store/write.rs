//! Changes the object with conditional writes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use vivace_access::token::{NoRandomness, Secret, random_digits};
use vivace_access::{Applied, Change, Context, Document, Problem};
use vivace_config::Config;
use vivace_shards::time::{timeout, unix_nanos};
use vivace_shards::{rand, side};
use vivace_storage::{ConflictRetry, DocumentUpdate, Error, UpdateError, WriteAttempt};

use super::{KEY, Seen, Snapshot, Store, not_initialized};
use crate::audit::{Audit, Event};
use crate::gateway::now;
use crate::limits::{STORE_TIMEOUT, WRITE_ATTEMPTS};

const RETRY: ConflictRetry = ConflictRetry {
    attempts: WRITE_ATTEMPTS,
    pause: |_, attempt| Duration::from_millis(rand::below(20 << attempt)),
};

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

/// A change of the object. It is recognized by the write ID of its context.
struct StateUpdate<'a> {
    store: &'a Store,
    seen: &'a mut Seen,
    request: Arc<(Change, Context)>,
    audit: Option<(&'a Audit, &'a Event)>,
}

struct WriteFailure {
    why: String,
    /// Otherwise the request may still be on its way.
    is_final: bool,
}

impl DocumentUpdate for StateUpdate<'_> {
    type Stored = Option<Arc<Snapshot>>;
    type Output = Applied;
    type Error = Problem;
    type WriteError = WriteFailure;

    const PAUSES_AFTER_FAILURE: bool = true;

    async fn read(&mut self) -> Result<Self::Stored, Problem> {
        let read = self.store.read_in_turn(self.seen).await;
        read.map_err(Problem::unavailable)
    }

    async fn write(
        &mut self,
        base: Self::Stored,
    ) -> Result<WriteAttempt<Applied, WriteFailure>, Problem> {
        let (store, wanted) = (self.store, Arc::clone(&self.request));
        let next = side::blocking(move || revise(base.as_deref(), &wanted.0, &wanted.1)).await;
        let (next, applied) = next.map_err(|error| Problem::unavailable(error.to_string()))??;
        if let Some((audit, event)) = self.audit {
            let event = event
                .clone()
                .with("revision", next.document.revision)
                .with("before", applied.before.clone())
                .with("after", applied.after.clone());
            audit.record_durably(event).await?;
        }
        let (began, expected) = (unix_nanos(), self.seen.as_ref().map(|(version, _)| version));
        let put = store.storage.put_if(KEY, next.bytes.clone(), expected);
        let written = timeout(STORE_TIMEOUT, put).await;
        let failure = match written {
            Ok(Ok(Some(version))) => {
                store.install(Some(&next), began);
                *self.seen = Some((version, Ok(next)));
                return Ok(WriteAttempt::Done(applied));
            }
            Ok(Ok(None)) => return Ok(WriteAttempt::Conflict(applied)),
            Ok(Err(error)) => WriteFailure {
                why: error.to_string(),
                is_final: store.is_file
                    || matches!(
                        error,
                        Error::Permission { .. } | Error::Full { .. } | Error::Refused { .. }
                    ),
            },
            Err(_) => WriteFailure {
                why: format!("writing {KEY} timed out after {STORE_TIMEOUT:?}"),
                is_final: false,
            },
        };
        Ok(WriteAttempt::Failed(applied, failure))
    }

    fn is_applied(&self, stored: &Self::Stored) -> bool {
        let write_id = &self.request.1.write_id;
        stored
            .as_ref()
            .is_some_and(|snapshot| snapshot.document.has_write(write_id))
    }

    fn on_conflict(&self) {
        if let Some((audit, event)) = self.audit {
            let event = event.clone().with("result", "error");
            audit.record(event.with("reason", "conflict"));
        }
    }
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
        let update = StateUpdate {
            store: self,
            seen: &mut seen,
            request: Arc::new((change, context)),
            audit,
        };
        let (why, is_final) = match self.storage.update_document(RETRY, update).await {
            Ok(applied) => return Ok(applied),
            Err(UpdateError::Aborted(problem)) => return Err(problem),
            Err(UpdateError::Contended) => {
                return Err(Problem::unavailable(
                    "too many concurrent changes; retry later",
                ));
            }
            Err(UpdateError::Write(failure)) => (failure.why, failure.is_final),
            Err(UpdateError::Unverified { read, write }) => {
                (write.map_or(read.message, |failure| failure.why), false)
            }
        };
        let failures = &self.metrics.store_failures;
        failures.with_label_values(&["write"]).inc();
        let advice = if is_final {
            "the change was not made"
        } else {
            "check whether the change was made before you retry"
        };
        Err(Problem::unavailable(format!("{why}; {advice}")))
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
