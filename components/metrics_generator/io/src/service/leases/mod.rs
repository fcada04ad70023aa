//! Which sampler counts a partition. While `adaptive_traces.replicas` changes, two samplers are configured for it. The
//! replicas of `scalable-single-binary` all want the partition of the ingest topic.
//!
//! The lease is in the metadata of the committed offset, so an offset and its owner change together. Kafka has no conditional commit:
//! the last writer holds the lease, and checks that before it makes samples.

#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use vivace_kafka::{CommittedOffset, Error, Kafka};
use vivace_metrics_generator::service::CountedOffset;
use vivace_shards::rand;
use vivace_shards::time::Instant;

use super::topic_log::{committed_offset, counted_offset};
use crate::limits::{LEASE_GRACE, LONGEST_LEASE};

/// The metadata `<needed offset> <term in seconds> <session> <renewal> <name>`. A released partition has only the first field.
#[derive(Debug, PartialEq, Eq)]
struct Lease<'c> {
    term: Duration,
    session: u64,
    name: &'c str,
}

impl<'c> Lease<'c> {
    fn of(commit: &'c CommittedOffset) -> Option<Self> {
        let mut fields = commit.metadata.splitn(5, ' ').skip(1);
        Some(Self {
            term: Duration::from_secs(fields.next()?.parse().ok()?).min(LONGEST_LEASE),
            session: fields.next()?.parse().ok()?,
            name: fields.nth(1)?,
        })
    }
}

/// The leases of one shard.
pub struct Leases {
    kafka: Kafka,
    /// It has no members.
    group: String,
    /// The partitions of the shard's samplers.
    wanted: Box<dyn Fn() -> Vec<u32>>,
    name: String,
    term: Duration,
    /// Tells this start from others with the same name.
    session: u64,
    renewals: Cell<u64>,
    /// With the last commit, which Kafka may not have.
    held: RefCell<BTreeMap<u32, CountedOffset>>,
    /// The metadata of others' leases, and since when it has been read unchanged. No two clocks are compared.
    awaited: RefCell<BTreeMap<u32, (String, Instant)>>,
    /// From then on a lease with this name may be that of a running process, not of an earlier start.
    has_lost: Cell<bool>,
    /// When the last check began, and the last one that got an answer.
    attempted: Cell<Instant>,
    confirmed: Cell<Instant>,
}

/// By partition: its commit, if it has one.
pub type FreePartitions = BTreeMap<u32, Option<CountedOffset>>;

impl Leases {
    /// `interval`: the longest time between two collections, each of which renews the leases.
    pub fn new(
        kafka: Kafka,
        group: String,
        wanted: Box<dyn Fn() -> Vec<u32>>,
        name: String,
        interval: Duration,
    ) -> Self {
        Self {
            kafka,
            group,
            wanted,
            name,
            term: (2 * interval.min(LONGEST_LEASE) + LEASE_GRACE).min(LONGEST_LEASE),
            session: rand::u64(),
            renewals: Cell::new(0),
            held: RefCell::default(),
            awaited: RefCell::default(),
            has_lost: Cell::new(false),
            attempted: Cell::new(Instant::now()),
            confirmed: Cell::new(Instant::now()),
        }
    }

    pub fn held(&self) -> Vec<u32> {
        self.held.borrow().keys().copied().collect()
    }

    pub async fn commits(&self) -> Result<BTreeMap<u32, CommittedOffset>, Error> {
        self.kafka.commits(&self.group).await
    }

    fn is_own(&self, commit: &CommittedOffset) -> bool {
        Lease::of(commit).is_some_and(|lease| lease.session == self.session)
    }

    /// The wanted partitions that can be acquired. None: a lease was lost, and is no longer among those that are held.
    pub async fn check(&self) -> Result<Option<FreePartitions>, Error> {
        // A failure starts the terms again: their holders may not have reached Kafka either.
        let mut awaited = self.awaited.take();
        let began = Instant::now();
        // After a pause of the process Kafka may not answer in time, and samples do not wait for it.
        if began - self.attempted.replace(began) >= self.term && !self.held.take().is_empty() {
            return Ok(None);
        }
        let found = self.commits().await?;
        self.confirmed.set(began);
        let mut held = self.held.borrow_mut();
        let is_lost = |partition: &u32, _: &mut CountedOffset| {
            found.get(partition).is_some_and(|one| !self.is_own(one))
        };
        let lost = BTreeMap::from_iter(held.extract_if(.., is_lost));
        if !lost.is_empty() {
            tracing::warn!(
                partitions = ?lost.keys(),
                "another process has taken over the span metrics of partitions; discarding the counts since the last collection and resuming from the committed offsets"
            );
            self.has_lost.set(true);
            return Ok(None);
        }
        let mut free = (self.wanted)();
        free.retain(|partition| {
            let is_free = |commit| self.is_free(*partition, commit, awaited.remove(partition));
            !held.contains_key(partition) && found.get(partition).is_none_or(is_free)
        });
        let with_commit = |partition: u32| (partition, found.get(&partition).map(counted_offset));
        Ok(Some(free.into_iter().map(with_commit).collect()))
    }

    /// `before`: the partition's entry in `awaited`, which is renewed if it is not free.
    fn is_free(
        &self,
        partition: u32,
        commit: &CommittedOffset,
        before: Option<(String, Instant)>,
    ) -> bool {
        let Some(lease) = Lease::of(commit) else {
            return true;
        };
        let holder = lease.name;
        if self.is_own(commit) || (holder == self.name && !self.has_lost.get()) {
            return true;
        }
        let since = match before {
            Some((metadata, since)) if metadata == commit.metadata => since,
            Some(_) => Instant::now(),
            None => {
                tracing::info!(
                    partition,
                    holder,
                    "another process generates the span metrics of a partition; waiting until it releases it"
                );
                Instant::now()
            }
        };
        if since.elapsed() >= lease.term {
            tracing::warn!(
                partition,
                holder,
                "the lease on the span metrics of a partition has expired; taking it over"
            );
            return true;
        }
        let entry = (commit.metadata.clone(), since);
        self.awaited.borrow_mut().insert(partition, entry);
        false
    }

    pub async fn acquire(&self, commits: BTreeMap<u32, CountedOffset>) -> Result<(), Error> {
        self.write(&commits).await?;
        self.held.borrow_mut().extend(commits);
        Ok(())
    }

    /// Commits for partitions that are held, which renews their leases.
    pub async fn commit(&self, commits: &BTreeMap<u32, CountedOffset>) -> Result<(), Error> {
        self.held.borrow_mut().extend(commits);
        if self.confirmed.get().elapsed() < self.term / 2 {
            return self.write(commits).await;
        }
        // A late commit must not move back the offset of a process that has taken over.
        let (found, mut own) = (self.commits().await?, commits.clone());
        own.retain(|partition, _| found.get(partition).is_none_or(|one| self.is_own(one)));
        self.write(&own).await
    }

    async fn write(&self, commits: &BTreeMap<u32, CountedOffset>) -> Result<(), Error> {
        if commits.is_empty() {
            return Ok(());
        }
        self.renewals.update(|renewals| renewals + 1);
        let (term, renewal) = (self.term.as_secs(), self.renewals.get());
        let lease = format!(" {term} {} {renewal} {}", self.session, self.name);
        let leased = commits.iter().map(|(partition, commit)| {
            let mut commit = committed_offset(commit);
            commit.metadata += &lease;
            (*partition, commit)
        });
        self.kafka.commit_all(&self.group, &leased.collect()).await
    }

    /// Repeats the last commits without a lease.
    pub async fn release(&self) -> Result<(), Error> {
        let held = self.held.take();
        if held.is_empty() {
            return Ok(());
        }
        let found = self.commits().await?;
        let released = held.iter().filter_map(|(partition, commit)| {
            let is_own = self.is_own(found.get(partition)?);
            is_own.then(|| (*partition, committed_offset(commit)))
        });
        let released = released.collect();
        self.kafka.commit_all(&self.group, &released).await
    }
}
