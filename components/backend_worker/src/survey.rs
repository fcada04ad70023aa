//! What a round of retention would do, without doing it.

use std::sync::Arc;

use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_shards::BoxError;

use crate::apply_retention::share;
use crate::error::Error;
use crate::policies::Policy;
use crate::retain::{Due, age, now};
use crate::worker::Worker;

/// What would go.
#[derive(Debug, Default)]
pub struct Survey {
    /// Blocks that are too old, whatever they have.
    pub old: Vec<Arc<BlockMeta>>,
    /// Blocks that would be too old, if somebody had said for how long they are kept.
    pub spared: Vec<Arc<BlockMeta>>,
    /// Blocks that were marked long ago.
    pub marked: Vec<Uuid>,
    /// In the order of the policies: traces and about their bytes.
    pub by_policy: Vec<(Policy, u64, u64)>,
    /// Blocks of which nobody can say what has expired, and why.
    pub unknown: Vec<(Uuid, BoxError)>,
}

impl Worker {
    /// Searches all blocks that are due. `searching` is told of each before.
    pub async fn survey(
        &self,
        tenant: &str,
        searching: impl Fn(&BlockMeta),
    ) -> Result<Survey, Error> {
        let (now, blocks) = (now(), self.context.blocks(tenant));
        let due = Due::at(now, &blocks, self.context.block_retention(tenant));
        let policies = self.context.policies(tenant);
        let list = policies.list().iter();
        let mut survey = Survey {
            old: due.old,
            spared: due.spared,
            marked: due.marked,
            by_policy: list.map(|policy| (policy.clone(), 0, 0)).collect(),
            unknown: Vec::new(),
        };
        let (whole, to_scan) = self.known_due(tenant, &policies, &blocks, now).await?;
        for meta in whole.iter().chain(&to_scan) {
            let over = policies.due(age(now, meta), Default::default());
            let Some(over) = over else { continue };
            searching(meta);
            match self.expired(tenant, meta, &policies, over).await {
                Ok(expired) => {
                    let sums = survey.by_policy.iter_mut();
                    for ((_, traces, bytes), (_, more)) in sums.zip(&expired.by_policy) {
                        *traces += more;
                        *bytes += share(meta, *more);
                    }
                }
                Err(error) => survey.unknown.push((meta.block_id, error)),
            }
        }
        Ok(survey)
    }
}
