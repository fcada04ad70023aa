//! What outlives a gossip ring whose members are all down: which partitions were active lately.

use std::collections::BTreeSet;

use super::{Epoch, is_recent};
use crate::desc::{History, PartitionRingDesc, PartitionState};
use crate::limits::{PARTITIONS, SNAPSHOT_BYTES};

const FORMAT: &str = "vivace-ring-v1";

/// The recent sets of active partitions. As text: `vivace-ring-v1 1700000000:0-1 1700000060:0-1,4`, each with the time up to which it held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutingSnapshot {
    /// Oldest first.
    pub(crate) earlier: Vec<Epoch>,
    /// In seconds since 1970.
    pub taken: i64,
    pub(crate) active: BTreeSet<u32>,
}

impl RoutingSnapshot {
    /// Short enough for the metadata of a committed offset: the oldest sets are left out, if need be.
    pub fn to_text(&self) -> String {
        let earlier = self.earlier.iter().map(|(at, active)| (*at, active));
        let mut text = String::new();
        for (at, active) in earlier.chain([(self.taken, &self.active)]).rev() {
            let epoch = format!(" {at}:{}", ranges(active));
            if FORMAT.len() + epoch.len() + text.len() > SNAPSHOT_BYTES {
                break;
            }
            text.insert_str(0, &epoch);
        }
        text.insert_str(0, FORMAT);
        text
    }

    /// None: it is some other text.
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        if text.len() > SNAPSHOT_BYTES || words.next() != Some(FORMAT) {
            return None;
        }
        let mut earlier: Vec<Epoch> = words.map(parse_epoch).collect::<Option<_>>()?;
        let (taken, active) = earlier.pop()?;
        Some(Self {
            earlier,
            taken,
            active,
        })
    }

    /// Gives the partitions that the ring has lost their history back, up to now. Their states stay: a partition whose live stores never
    /// return gets no span that ends later. False: nothing was lost, or too long ago.
    pub(crate) fn restore(&self, ring: &mut PartitionRingDesc, now: i64) -> bool {
        if !is_recent(self.taken, now) {
            return false;
        }
        let earlier = self.earlier.iter().flat_map(|(_, active)| active);
        let mut lost: BTreeSet<u32> = earlier.chain(&self.active).copied().collect();
        lost.retain(|id| {
            let state = ring.partitions.get(id).map(|partition| partition.state);
            matches!(state, None | Some(PartitionState::Pending)) && !ring.history.contains_key(id)
        });
        for id in &lost {
            let mut history = History::default();
            let mut after = self.active.contains(id);
            for (at, active) in self.earlier.iter().rev() {
                if active.contains(id) != after {
                    after = !after;
                    history.insert(*at, after);
                }
            }
            history.push(now, self.active.contains(id));
            ring.history.insert(*id, history);
        }
        !lost.is_empty()
    }
}

/// Such as `0-2,5`.
fn ranges(partitions: &BTreeSet<u32>) -> String {
    let partitions: Vec<u32> = partitions.iter().copied().collect();
    let runs = partitions.chunk_by(|one, next| one + 1 == *next);
    let runs = runs.map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    runs.collect::<Vec<_>>().join(",")
}

fn parse_epoch(text: &str) -> Option<Epoch> {
    let (at, ranges) = text.split_once(':')?;
    let number = |text: &str| text.parse::<u32>().ok().filter(|id| *id < PARTITIONS);
    let mut active = BTreeSet::new();
    for range in ranges.split_terminator(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        active.extend(number(first)?..=number(last)?);
    }
    Some((at.parse().ok()?, active))
}
