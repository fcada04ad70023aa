//! What a simulated topic holds.

use std::collections::{BTreeMap, VecDeque};

use vivace_shards::time::Instant;

use super::member::Members;
use crate::member::Commit;
use crate::record::{Record, Topic};

pub(super) struct State {
    id: u64,
    partitions: Vec<Partition>,
    groups: BTreeMap<String, BTreeMap<u32, Commit>>,
    members: BTreeMap<String, Members>,
    /// No broker answers before that.
    pub away_until: Option<Instant>,
    pub lost_answers: u32,
    /// Number of the next record under way.
    next_ticket: u64,
    /// Offsets of records that have arrived, until their writers know.
    arrived: BTreeMap<u64, u64>,
}

#[derive(Default)]
struct Partition {
    start: u64,
    records: VecDeque<Record>,
    /// Under way, in order.
    coming: VecDeque<Coming>,
}

struct Coming {
    ticket: u64,
    at: Instant,
    record: Record,
}

impl Partition {
    fn end(&self) -> u64 {
        self.start + self.records.len() as u64
    }

    fn arrive(&mut self, arrived: &mut BTreeMap<u64, u64>, has_come: impl Fn(&Coming) -> bool) {
        while let Some(coming) = self.coming.pop_front_if(|coming| has_come(coming)) {
            let offset = self.end();
            arrived.insert(coming.ticket, offset);
            self.records.push_back(Record {
                offset,
                ..coming.record
            });
        }
    }
}

impl State {
    pub fn new(partitions: u32) -> Self {
        let mut state = Self {
            id: 1,
            partitions: Vec::new(),
            groups: BTreeMap::new(),
            members: BTreeMap::new(),
            away_until: None,
            lost_answers: 0,
            next_ticket: 0,
            arrived: BTreeMap::new(),
        };
        state.add_partitions(partitions);
        state
    }

    pub fn topic(&self) -> Topic {
        Topic {
            id: self.id,
            partitions: u32::try_from(self.partitions.len()).unwrap_or(u32::MAX),
        }
    }

    pub fn add_partitions(&mut self, more: u32) {
        self.partitions
            .extend((0..more).map(|_| Partition::default()));
    }

    pub fn replace(&mut self) {
        self.id += 1;
        self.partitions.fill_with(Partition::default);
        self.groups.clear();
    }

    fn partition(&self, partition: u32) -> Option<&Partition> {
        self.partitions.get(partition as usize)
    }

    /// Where a partition begins and ends.
    pub fn range(&self, partition: u32) -> Option<(u64, u64)> {
        let partition = self.partition(partition)?;
        Some((partition.start, partition.end()))
    }

    pub fn delete_before(&mut self, partition: u32, offset: u64) {
        let Some(partition) = self.partitions.get_mut(partition as usize) else {
            return;
        };
        while partition.start < offset && partition.records.pop_front().is_some() {
            partition.start += 1;
        }
    }

    /// Sends a record, behind those that were sent before. None: there is no such partition.
    pub fn send(&mut self, partition: u32, record: Record, at: Instant) -> Option<u64> {
        let ticket = self.next_ticket;
        let coming = &mut self.partitions.get_mut(partition as usize)?.coming;
        let at = coming.back().map_or(at, |last| last.at.max(at));
        coming.push_back(Coming { ticket, at, record });
        self.next_ticket += 1;
        Some(ticket)
    }

    pub fn is_away(&self, now: Instant) -> bool {
        self.away_until.is_some_and(|until| now < until)
    }

    /// Lets everything arrive that is due.
    pub fn settle(&mut self, now: Instant) {
        if self.is_away(now) {
            return;
        }
        for partition in &mut self.partitions {
            partition.arrive(&mut self.arrived, |coming| coming.at <= now);
        }
    }

    /// Whether the writer hears of what was done.
    pub fn answer(&mut self) -> bool {
        let is_answered = self.lost_answers == 0;
        self.lost_answers = self.lost_answers.saturating_sub(1);
        is_answered
    }

    /// The offset of a record, once.
    pub fn take_arrived(&mut self, ticket: u64) -> Option<u64> {
        self.arrived.remove(&ticket)
    }

    /// When a record arrives, or the next one if none is named.
    pub fn next_arrival(&self, partition: u32, ticket: Option<u64>) -> Option<Instant> {
        let mut coming = self.partition(partition)?.coming.iter();
        let next = coming.find(|coming| ticket.is_none_or(|ticket| coming.ticket == ticket))?;
        Some(self.away_until.map_or(next.at, |until| next.at.max(until)))
    }

    /// Its writer does not wait any more. If it has not arrived, `lost` decides whether it ever will.
    pub fn forget(&mut self, partition: u32, ticket: u64, lost: bool) {
        self.arrived.remove(&ticket);
        if lost && let Some(partition) = self.partitions.get_mut(partition as usize) {
            partition.coming.retain(|coming| coming.ticket != ticket);
        }
    }

    pub fn records(&mut self, partition: u32) -> Vec<Record> {
        let Some(partition) = self.partitions.get_mut(partition as usize) else {
            return Vec::new();
        };
        partition.arrive(&mut self.arrived, |_| true);
        partition.records.iter().cloned().collect()
    }

    /// Up to `most` records from an offset on that is there.
    pub fn read(&self, partition: u32, from: u64, most: u64) -> Vec<Record> {
        let Some(partition) = self.partition(partition) else {
            return Vec::new();
        };
        let skipped = usize::try_from(from.saturating_sub(partition.start)).unwrap_or(usize::MAX);
        let most = usize::try_from(most).unwrap_or(usize::MAX);
        let records = partition.records.iter().skip(skipped);
        records.take(most).cloned().collect()
    }

    /// The first offset at or after a time.
    pub fn offset_at(&self, partition: u32, millis: i64) -> Option<u64> {
        let partition = self.partition(partition)?;
        let mut records = partition.records.iter();
        let found = records.find(|record| record.timestamp_millis >= millis);
        Some(found.map_or(partition.end(), |record| record.offset))
    }

    pub fn members(&mut self, group: &str) -> &mut Members {
        self.members.entry(group.to_owned()).or_default()
    }

    pub fn committed(&self, group: &str) -> BTreeMap<u32, Commit> {
        self.groups.get(group).cloned().unwrap_or_default()
    }

    pub fn commit(&mut self, group: &str, commits: BTreeMap<u32, Commit>) {
        self.groups
            .entry(group.to_owned())
            .or_default()
            .extend(commits);
    }
}
