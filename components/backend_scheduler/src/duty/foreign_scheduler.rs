//! Gives way to Tempo's scheduler, which knows no lease. Two schedulers would have the same blocks merged twice.
//!
//! Tempo's scheduler writes `work.json` every `backend_flush_interval`, without the member `vivace`. This scheduler assigns no jobs until
//! such writes have stopped.

use std::time::Duration;

use chrono::DateTime;
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, side};
use vivace_storage::ObjectInfo;

use crate::inner::{Inner, now};
use crate::limits::{LEASE_LOOK, RETRY_FIRST};
use crate::work_list::{KEY, WorkJson};

impl Inner {
    /// Resolves when no other scheduler has written the job list for two and a half flush intervals.
    pub(super) async fn wait_for_foreign_scheduler(&self) -> Result<(), BoxError> {
        let flush_interval = self.config.settings.backend_flush_interval.as_std();
        let silence = flush_interval.max(RETRY_FIRST) * 5 / 2;
        // The last foreign write, and when this instance first saw it.
        let mut last_write: Option<(ObjectInfo, Instant)> = None;
        while let Some(info) = self.deps.store.storage().head(KEY).await? {
            let age = DateTime::from_timestamp_nanos(now()) - info.last_modified;
            // After a write that this instance has witnessed, only its own clock counts: that of the store may be behind.
            let age = match self.has_seen_foreign_write.get() {
                true => Duration::ZERO,
                false => age.to_std().unwrap_or_default(),
            };
            match last_write {
                _ if age >= silence => break,
                Some((known, seen)) if known == info && seen.elapsed() >= silence => break,
                Some((known, _)) if known == info => {}
                _ if !self.is_job_list_foreign().await? => break,
                _ => {
                    if last_write.replace((info, Instant::now())).is_none() {
                        self.report_foreign_scheduler(silence);
                    }
                }
            }
            sleep(LEASE_LOOK.min(silence / 5)).await;
        }
        self.has_seen_foreign_write.set(false);
        self.is_waiting_for_foreign_scheduler.set(false);
        self.metrics.foreign_scheduler.set(0);
        Ok(())
    }

    async fn is_job_list_foreign(&self) -> Result<bool, BoxError> {
        let Some((bytes, _)) = self.deps.store.get(KEY).await? else {
            return Ok(false);
        };
        let parsed = side::blocking(move || serde_json::from_slice::<WorkJson>(&bytes)).await?;
        Ok(match parsed {
            Ok(work) => work.vivace.is_none(),
            // Tempo overwrites the file of a local bucket in place, so a read can find half of it.
            Err(_) => self.is_waiting_for_foreign_scheduler.get(),
        })
    }

    fn report_foreign_scheduler(&self, silence: Duration) {
        self.is_waiting_for_foreign_scheduler.set(true);
        self.metrics.foreign_scheduler.set(1);
        tracing::warn!(
            object = KEY,
            resumes_after_silence_of = ?silence,
            "Tempo's backend scheduler has recently written the job list; Vivace runs no compaction, retention by age or redaction until it has stopped"
        );
        self.stand_by(format!(
            "Tempo's scheduler has written {KEY} within the last {silence:?}"
        ));
    }
}
