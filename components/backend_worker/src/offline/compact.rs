//! Compaction: jobs as a scheduler would choose them, one after the other, until there is none.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;
use vivace_backend_scheduler::CompactionOverrides;
use vivace_backend_scheduler::limits::PATIENCE;
use vivace_backend_scheduler::selection::{
    CompactionCandidate, CompactionRules, SkipReason, select,
};
use vivace_block::BlockMeta;
use vivace_protocol::backend_work::{Assigned, Outcome, Work};
use vivace_shards::BoxError;

use super::Runner;
use super::text::{bytes, count, say};
use crate::retain::now;

impl Runner {
    pub(super) async fn compact(&self, tenant: &str, dry_run: bool) -> Result<String, BoxError> {
        let limits = CompactionOverrides::of(&self.worker.context.limits, tenant);
        if limits.compaction_disabled {
            return Ok(format!("{tenant}: compaction_disabled is set, skipping\n"));
        }
        let (mut taken, mut done, mut failed) = (HashMap::new(), 0, 0);
        let before = self.worker.context.blocklist.for_queries(tenant).live.len();
        loop {
            let now = now();
            let settings = &self.worker.context.config().backend_scheduler;
            let rules = CompactionRules {
                // There is no later round to wait for.
                idle: Duration::ZERO,
                // Nobody compares final blocks here, so only a merge removes their duplicates.
                has_final_blocks: false,
                ..CompactionRules::new(settings, limits, PATIENCE, now)
            };
            let live = self.worker.context.blocklist.for_queries(tenant).live;
            let jobs = select(&live, &taken, &rules).jobs;
            if dry_run {
                return Ok(plan(tenant, &live, &jobs));
            }
            if jobs.is_empty() {
                break;
            }
            for job in jobs {
                let (blocks, size) = (job.inputs.len(), size(&live, &job));
                let what = format!("{tenant}: merging {blocks} blocks, {}", bytes(size));
                say(&what);
                match self.merge(tenant, &job.inputs).await {
                    Ok(()) => done += 1,
                    Err(error) => {
                        failed += 1;
                        say(&format!(
                            "{what}: failed, the input blocks are unchanged: {error}"
                        ));
                        let inputs = job.inputs.iter();
                        taken.extend(inputs.map(|block| (*block, SkipReason::LeftAlone)));
                    }
                }
            }
        }
        let after = self.worker.context.blocklist.for_queries(tenant).live.len();
        let jobs = count(done, "compaction");
        match failed {
            0 => Ok(format!(
                "{tenant}: {jobs}; {before} blocks became {after}\n"
            )),
            _ => Err(format!(
                "{} failed, {jobs} done; {before} blocks became {after}",
                count(failed, "compaction")
            )
            .into()),
        }
    }

    async fn merge(&self, tenant: &str, inputs: &[Uuid]) -> Result<(), BoxError> {
        let job = Assigned {
            id: String::new(),
            tenant: tenant.to_owned(),
            work: Work::Compaction {
                inputs: inputs.to_vec(),
            },
        };
        match self.worker.carry_out(&job).await? {
            Outcome::Failed { why, .. } => Err(why.into()),
            _ => Ok(()),
        }
    }
}

fn size(live: &[Arc<BlockMeta>], job: &CompactionCandidate) -> u64 {
    let inputs = live
        .iter()
        .filter(|meta| job.inputs.contains(&meta.block_id));
    inputs.map(|meta| meta.size).sum()
}

fn plan(tenant: &str, live: &[Arc<BlockMeta>], jobs: &[CompactionCandidate]) -> String {
    let mut out = format!(
        "{tenant}: {}, {} planned in the first round\n",
        count(live.len() as u64, "block"),
        count(jobs.len() as u64, "compaction")
    );
    for job in jobs {
        let inputs: Vec<String> = job.inputs.iter().map(Uuid::to_string).collect();
        out.push_str(&format!(
            "  {} in {}\n",
            bytes(size(live, job)),
            inputs.join(" ")
        ));
    }
    out
}
