//! All jobs, by the shards of Tempo's files, and what is looked up in them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use uuid::Uuid;

use super::{Job, Stage};
use crate::selection::SkipReason;

/// Files, and entries of `work.json`.
pub(crate) const SHARDS: usize = 256;

/// The shard of a job: the last byte of the FNV-1a hash of its id (block-format.md §1.5).
pub(crate) fn shard_of(id: &str) -> usize {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    (id.bytes().fold(0x811c_9dc5, step) & 0xff) as usize
}

pub(crate) struct Jobs {
    shards: Vec<BTreeMap<String, Job>>,
    /// The job that a worker has not finished.
    of_worker: HashMap<String, String>,
    /// By tenant: which job holds a block.
    holders: HashMap<Arc<str>, HashMap<Uuid, String>>,
    /// Counts changes.
    clock: u64,
    /// When jobs have changed that the store's list does not have yet.
    unlisted: BTreeMap<String, u64>,
    /// Whether the local file of a shard is older than the shard.
    unsaved: Vec<bool>,
}

impl Default for Jobs {
    fn default() -> Self {
        Self {
            shards: vec![BTreeMap::new(); SHARDS],
            of_worker: HashMap::new(),
            holders: HashMap::new(),
            clock: 0,
            unlisted: BTreeMap::new(),
            unsaved: vec![false; SHARDS],
        }
    }
}

impl Jobs {
    pub(crate) fn get(&self, id: &str) -> Option<&Job> {
        self.shards[shard_of(id)].get(id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Job> {
        self.shards.iter().flat_map(BTreeMap::values)
    }

    /// A shard's jobs by id.
    pub(crate) fn shard(&self, shard: usize) -> &BTreeMap<String, Job> {
        &self.shards[shard]
    }

    /// The job that a worker has not finished.
    pub(crate) fn of_worker(&self, worker: &str) -> Option<&Job> {
        self.get(self.of_worker.get(worker)?)
    }

    /// The jobs that workers have now.
    pub(crate) fn running(&self) -> impl Iterator<Item = &Job> {
        self.of_worker.values().filter_map(|id| self.get(id))
    }

    /// The job that holds a block.
    pub(crate) fn holder(&self, tenant: &str, block: &Uuid) -> Option<&Job> {
        self.get(self.holders.get(tenant)?.get(block)?)
    }

    /// Blocks of a tenant that are not to be chosen.
    pub(crate) fn taken(&self, tenant: &str) -> HashMap<Uuid, SkipReason> {
        let held = self.holders.get(tenant).into_iter().flatten();
        // Other blocks do not wait for the output of a job that keeps failing.
        let keeps_failing = |job: &Job| job.failures >= crate::limits::FAILURES_WITHOUT_INPUT;
        let why = |id: &String| match self.get(id).is_some_and(keeps_failing) {
            true => SkipReason::LeftAlone,
            false => SkipReason::UnderWay,
        };
        held.map(|(block, id)| (*block, why(id))).collect()
    }

    /// Adds a job, or puts it in the place of the one with its id.
    pub(crate) fn put(&mut self, job: Job) {
        let id = job.id.clone();
        self.put_quietly(job);
        self.unlisted.insert(id, self.clock);
    }

    /// The same for one of many jobs: they don't go into the lease, and are not durable before the store's list is written.
    pub(crate) fn put_quietly(&mut self, job: Job) {
        self.forget(&job.id);
        for block in job.blocks() {
            let held = self.holders.entry(Arc::clone(&job.tenant)).or_default();
            held.insert(*block, job.id.clone());
        }
        if job.stage == Stage::Running {
            self.of_worker.insert(job.worker.clone(), job.id.clone());
        }
        self.clock += 1;
        let shard = shard_of(&job.id);
        self.unsaved[shard] = true;
        self.shards[shard].insert(job.id.clone(), job);
    }

    /// Changes a job. False: there is none with this id.
    pub(crate) fn change(&mut self, id: &str, change: impl FnOnce(&mut Job)) -> bool {
        let Some(mut job) = self.forget(id) else {
            return false;
        };
        change(&mut job);
        self.put(job);
        true
    }

    /// Removes a job. Lists and files have it until they are written the next time: nothing depends on it.
    pub(crate) fn forget(&mut self, id: &str) -> Option<Job> {
        let shard = shard_of(id);
        let job = self.shards[shard].remove(id)?;
        self.clock += 1;
        self.unsaved[shard] = true;
        self.unlisted.remove(id);
        if self.of_worker.get(&job.worker).is_some_and(|of| of == id) {
            self.of_worker.remove(&job.worker);
        }
        if let Some(held) = self.holders.get_mut(&job.tenant) {
            for block in job.blocks() {
                if held.get(block).is_some_and(|holder| holder == id) {
                    held.remove(block);
                }
            }
            if held.is_empty() {
                self.holders.remove(&job.tenant);
            }
        }
        Some(job)
    }

    /// The present, for [`Self::listed`].
    pub(crate) fn clock(&self) -> u64 {
        self.clock
    }

    /// The store's list has every job as it was then, or newer.
    pub(crate) fn listed(&mut self, clock: u64) {
        self.unlisted.retain(|_, changed| *changed > clock);
    }

    /// Jobs of which the store's list has an older state, or none.
    pub(crate) fn unlisted(&self) -> impl Iterator<Item = &Job> {
        self.unlisted.keys().filter_map(|id| self.get(id))
    }

    /// Shards whose files have to be written.
    pub(crate) fn unsaved(&self) -> Vec<usize> {
        (0..SHARDS).filter(|shard| self.unsaved[*shard]).collect()
    }

    /// Whether the file of a shard has to be written. It counts as written from now on.
    pub(crate) fn take_unsaved(&mut self, shard: usize) -> bool {
        std::mem::take(&mut self.unsaved[shard])
    }

    pub(crate) fn set_unsaved(&mut self, shard: usize) {
        self.unsaved[shard] = true;
    }
}
