//! Moves redactions on: from their jobs to `redaction done`, and from there to the release of their traces.

use std::sync::Arc;

use crate::LogProgress;
use crate::inner::{Inner, now};
use crate::redaction::batch::AWAITS_LOG;

impl Inner {
    pub(super) async fn redact(&self) {
        let running: Vec<_> = {
            let state = self.state.borrow();
            let batches = state.batches.iter();
            let running = batches.filter(|one| one.is_durable && !one.dry_run);
            let named =
                running.map(|one| (one.tenant.clone(), one.id.clone(), one.criteria.clone()));
            named.collect()
        };
        let mut listed: Vec<Arc<str>> = Vec::new();
        for (tenant, id, criteria) in running {
            let progress = self.deps.hider.cover_log((&tenant, &id), &criteria).await;
            if let Some(batch) = self.state.borrow_mut().batches.get_mut(&tenant)
                && batch.quiet_until == AWAITS_LOG
                && progress != LogProgress::NoBarrier
            {
                batch.quiet_until = 0;
            }
            listed.extend((progress == LogProgress::Listed).then_some(tenant));
        }
        let due = {
            let state = self.state.borrow();
            state.batches.due(&state.jobs, now())
        };
        let mut has_finished = false;
        for tenant in &due {
            // First: a block that becomes readable in between is then in both.
            let blocks = self.deps.blocklist.snapshot(tenant);
            let live = self.deps.blocklist.for_queries(tenant).live;
            let state = &mut *self.state.borrow_mut();
            let (jobs, is_in_blocks) = (&mut state.jobs, listed.contains(tenant));
            let done = (state.batches).go_on(
                tenant,
                jobs,
                (&live, &blocks),
                is_in_blocks,
                &self.config,
                now(),
            );
            if let Some(done) = done.filter(|done| !done.dry_run) {
                has_finished = true;
                self.indexer.purge(tenant);
                self.deps
                    .hider
                    .finish(&Arc::clone(&done.id), done.into_examined(&state.jobs));
            }
        }
        if !due.is_empty() {
            self.folder.save_batches(self).await;
        }
        // Otherwise the next scheduler runs it again, and removes traces that came after it.
        let held = self.held.borrow().clone().filter(|_| has_finished);
        if let Some(held) = held {
            // The periodic write tries again, and reports the failure.
            let _ = self.write_work(&held).await;
        }
        let is_running = |batch: &str| self.state.borrow().batches.is_running(batch);
        for repeat in self.deps.hider.release_finished(&is_running).await {
            let (tenant, batch) = (Arc::clone(&repeat.tenant), Arc::clone(&repeat.batch));
            let (tenant, batch) = (&*tenant, &*batch);
            match self.repeat_redaction(repeat).await {
                Ok(()) => tracing::info!(
                    tenant,
                    batch,
                    "a new block has spans of redacted traces; repeating the redaction"
                ),
                Err(error) => {
                    tracing::warn!(tenant, batch, %error, "failed to repeat a redaction for a new block; retrying")
                }
            }
        }
    }
}
