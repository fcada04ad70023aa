//! Takes the redactions that are done through their verification, the release of their IDs, and the erasure of the log files.
//!
//! Each of the three stages works on the oldest of a tenant's redactions that has reached it, so a wait in one holds up no other.

use std::sync::Arc;

use futures_util::future::try_join_all;
use vivace_messages::Message;
use vivace_redaction::{Document, RedactionStage, age};
use vivace_shards::BoxError;

use super::HiddenTraces;
use super::log::IngestLog;
use super::steps::of_store;
use super::waits::{Awaited, Cause};
use crate::Repeat;

impl HiddenTraces {
    /// Takes one step in each stage. A redaction may be submitted during any of them, so each looks at the entry anew.
    pub(super) async fn advance(
        &self,
        tenant: &str,
        is_running: &dyn Fn(&str) -> bool,
    ) -> Option<Repeat> {
        let (entry, mut repeat) = (self.pending(tenant)?, None);
        let unverified = entry
            .stages()
            .find(|one| !one.is_released && one.verified_at == 0);
        if let Some(stage) = unverified.filter(|one| !is_running(one.batch)) {
            let mut progress = self.take_progress(stage.batch);
            let step = self.verify(tenant, &entry, &mut progress);
            repeat = self
                .waits
                .attempt(tenant, stage.batch, step)
                .await
                .flatten();
            self.put_progress(progress);
        }
        let entry = self.pending(tenant)?;
        let hiding = entry.stages().find(|one| !one.is_released);
        if let Some(stage) = hiding.filter(|one| one.verified_at != 0 && !is_running(one.batch)) {
            self.waits
                .attempt(tenant, stage.batch, self.release(tenant, stage))
                .await;
        }
        let entry = self.pending(tenant)?;
        let oldest = entry.stages().next();
        if let Some(stage) = oldest.filter(|one| one.is_released && !is_running(one.batch)) {
            self.waits
                .attempt(tenant, stage.batch, self.remove(tenant, stage.batch))
                .await;
        }
        repeat
    }

    /// Stops hiding the traces of a verified redaction.
    async fn release(&self, tenant: &str, stage: RedactionStage<'_>) -> Result<(), Awaited> {
        // After the release, a process that restarts would not know which marks to remove.
        if self.queries.truncated().has_pending_removal(tenant) {
            return Err(Cause::TruncationMarks.because("the object store has not taken it yet"));
        }
        let is_kafka = matches!(self.log, IngestLog::Kafka(..));
        if is_kafka {
            // Release 0.2 knows no floor. Its live stores keep committed records this long, with those that came up to as long before.
            let stay = self
                .context
                .limits
                .config()
                .live_store
                .complete_block_timeout;
            let left = (stay.as_std().saturating_mul(2)).saturating_sub(age(stage.verified_at));
            if !left.is_zero() {
                return Err(Cause::LiveStores.because(format!("{} s left", left.as_secs())));
            }
            if !stage.barrier.is_of(&*self.log.commits(tenant).await?) {
                // A later redaction may get these traces, and the blocks that it has checked may have them.
                if let Some(entry) = self.pending(tenant) {
                    self.progress
                        .borrow_mut()
                        .retain(|batch, _| !entry.includes(batch));
                }
                return self
                    .change_entry(tenant, stage.batch, |entry, _, _| {
                        entry.forget_verification()
                    })
                    .await;
            }
        }
        self.is_erasing.set(false);
        let released = self.change_entry(tenant, stage.batch, move |entry, batch, released| {
            if is_kafka && let Some(stage) = entry.stages().find(|one| one.batch == batch) {
                released.add(stage);
            }
            entry.release(batch);
        });
        released.await
    }

    /// Forgets a released redaction once the log files are erased.
    async fn remove(&self, tenant: &str, batch: &str) -> Result<(), Awaited> {
        self.erase().await?;
        let (tenant, batch) = (tenant.to_owned(), batch.to_owned());
        let remove = move |document: &mut Document| match document.pending.get_mut(&tenant) {
            Some(entry) if entry.batch != batch => Arc::make_mut(entry)
                .earlier
                .retain(|one| one.batch != batch),
            _ => drop(document.pending.remove(&tenant)),
        };
        self.change(remove).await.map(drop).map_err(of_store)
    }

    /// Overwrites what the files of an embedded ingest log and adaptive log have.
    async fn erase(&self) -> Result<(), Awaited> {
        let IngestLog::Embedded(shards, _) = &self.log else {
            return Ok(());
        };
        let begin = !self.is_erasing.get();
        let asked = async {
            let erase = |shard| shards.ask(shard, |reply| Message::Erase { begin, reply });
            let ingest = try_join_all((0..shards.count()).map(erase)).await?;
            let adaptive = match self.queries.samplers() {
                Some(samplers) => samplers.erase(begin).await?,
                None => true,
            };
            Ok::<_, BoxError>((
                ingest.into_iter().position(|is_erased| !is_erased),
                adaptive,
            ))
        };
        let erased = asked
            .await
            .map_err(|error| Cause::LogFiles.because(error))?;
        self.is_erasing.set(erased != (None, true));
        match erased {
            (Some(shard), _) => {
                Err(Cause::LogFiles.because(format!("the ingest log of shard {shard}")))
            }
            (None, false) => Err(Cause::LogFiles.because("the adaptive log")),
            (None, true) => Ok(()),
        }
    }
}
