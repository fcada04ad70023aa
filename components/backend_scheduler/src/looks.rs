//! Blocks that a retention wants to have looked at, since traces in them may have expired.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use uuid::Uuid;

use crate::limits::LOOKS_OF_TENANT;

/// Each becomes a compaction of one block, so that it is in no other job meanwhile.
#[derive(Default)]
pub(crate) struct Looks {
    waiting: VecDeque<(Arc<str>, Uuid)>,
    /// By tenant: the blocks that have had a job, and were still due at its last retention or have had it since.
    tried: HashMap<Arc<str>, HashSet<Uuid>>,
}

impl Looks {
    /// What a tenant's retention has told takes the place of what it told before. Blocks whose scans keep failing go last.
    pub(crate) fn set(&mut self, tenant: &Arc<str>, mut blocks: Vec<Uuid>) {
        let tried = self.tried.remove(tenant).unwrap_or_default();
        let again: Vec<Uuid> = blocks
            .extract_if(.., |block| tried.contains(block))
            .collect();
        if !again.is_empty() {
            self.tried
                .insert(Arc::clone(tenant), again.iter().copied().collect());
        }
        blocks.extend(again);
        self.waiting.retain(|(of, _)| of != tenant);
        let blocks = blocks.into_iter().take(LOOKS_OF_TENANT);
        self.waiting
            .extend(blocks.map(|block| (Arc::clone(tenant), block)));
    }

    /// The first one that `may` be looked at now.
    pub(crate) fn next(&mut self, may: impl Fn(&str, &Uuid) -> bool) -> Option<(Arc<str>, Uuid)> {
        let mut waiting = self.waiting.iter();
        let at = waiting.position(|(tenant, block)| may(tenant, block))?;
        let (tenant, block) = self.waiting.remove(at)?;
        self.tried
            .entry(Arc::clone(&tenant))
            .or_default()
            .insert(block);
        Some((tenant, block))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_that_is_due_again_goes_last() {
        let (mut looks, blocks) = (Looks::default(), [1, 2, 3].map(Uuid::from_u128));
        for block in blocks {
            looks.set(&"t".into(), blocks.to_vec());
            assert_eq!(looks.next(|_, _| true), Some(("t".into(), block)));
        }
    }

    #[test]
    fn each_retention_tells_anew() {
        let mut looks = Looks::default();
        let block = Uuid::from_u128;
        looks.set(&"a".into(), vec![block(1), block(2)]);
        looks.set(&"b".into(), vec![block(3)]);
        looks.set(&"a".into(), vec![block(2), block(4)]);
        let mut next = || looks.next(|_, id| *id != block(2)).map(|(_, id)| id);
        assert_eq!(
            [next(), next(), next()],
            [Some(block(3)), Some(block(4)), None]
        );
    }
}
