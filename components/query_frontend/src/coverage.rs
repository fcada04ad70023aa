//! What one query over one tenant covers: which live data it asks for, and what it may go on without.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vivace_block::Commits;
use vivace_protocol::internal::{Caller, Gap, Gaps, LiveData, LiveRange};
use vivace_sort::ColdSort;

use crate::partial::SharedGaps;
use crate::source::TraceSourceError;

/// What a query fails without.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredCoverage {
    /// Any gap fails it. For redactions, which must not take a partial search for a complete one.
    Everything,
    /// An outage of live stores or Kafka fails it; other gaps make it partial.
    LiveData,
    /// All gaps make it partial.
    Nothing,
}

/// Which records of a partition are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordExtent {
    /// Exactly those that are in no block of the list.
    Uncommitted,
    /// All that a live store has; some may be in blocks too.
    All,
}

/// The live data of a query, by partition.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LivePlan {
    /// What live stores are asked for.
    pub parts: Vec<LiveData>,
    /// Empty ranges of partitions that end at their commit. Only a live store knows whether the log was truncated and has just grown back.
    pub idle: Vec<LiveData>,
    /// Partitions that end before their commit, with the cause to report if a new blocklist says the same.
    pub truncated: Vec<(u32, String)>,
    /// Partitions outside the ring that have records behind their commit, with their ends.
    pub removed: Vec<(u32, u64)>,
}

/// The gaps of a query, and the decision about each.
#[derive(Debug)]
pub struct Coverage {
    pub caller: Caller,
    /// Those of the query's blocklist.
    pub commits: Arc<Commits>,
    pub need: RequiredCoverage,
    gaps: SharedGaps,
    /// Not asked again. At most the blocks and partitions of the view.
    skipped: RefCell<BTreeSet<Gap>>,
    outage: RefCell<Option<TraceSourceError>>,
}

impl Coverage {
    pub fn new(caller: Caller, commits: Arc<Commits>, need: RequiredCoverage) -> Self {
        Self {
            caller,
            commits,
            need,
            gaps: SharedGaps::default(),
            skipped: RefCell::default(),
            outage: RefCell::default(),
        }
    }

    pub fn gaps(&self) -> &SharedGaps {
        &self.gaps
    }

    /// The query lacks these, unless it needs everything.
    pub fn lacks(&self, gaps: &Gaps) -> Result<(), TraceSourceError> {
        if self.need == RequiredCoverage::Everything && !gaps.is_empty() {
            let text = format!("this request needs complete results. {gaps}");
            return Err(match gaps.has_live_data() || gaps.has_all_blocks() {
                true => TraceSourceError::Unavailable(text),
                false => TraceSourceError::Failed(text),
            });
        }
        self.gaps.merge(gaps);
        Ok(())
    }

    /// The query goes on, and is partial.
    pub fn lacks_one(&self, gap: Gap, cause: &str) -> Result<(), TraceSourceError> {
        let mut gaps = Gaps::default();
        gaps.add(gap, cause);
        self.lacks(&gaps)
    }

    /// The query goes on without a block or partition, unless it needs everything.
    pub fn skip(&self, gap: Gap, cause: &str) -> Result<(), TraceSourceError> {
        self.lacks_one(gap, cause)?;
        self.skipped.borrow_mut().insert(gap);
        Ok(())
    }

    pub fn is_skipped(&self, gap: Gap) -> bool {
        self.skipped.borrow().contains(&gap)
    }

    /// Live stores or Kafka have failed: the query goes on without that live data, unless it needs it.
    pub fn skip_outage(&self, gap: Gap, error: TraceSourceError) -> Result<(), TraceSourceError> {
        self.outage(gap, error)?;
        self.skipped.borrow_mut().insert(gap);
        Ok(())
    }

    fn outage(&self, gap: Gap, error: TraceSourceError) -> Result<(), TraceSourceError> {
        if self.need != RequiredCoverage::Nothing {
            return Err(error);
        }
        self.gaps.add(gap, &error.to_string());
        self.outage.borrow_mut().get_or_insert(error);
        Ok(())
    }

    /// The first outage that the query has gone on without.
    pub fn take_outage(&self) -> Option<TraceSourceError> {
        self.outage.take()
    }

    /// Chooses the live data of the query.
    ///
    /// `ends`: the end offsets of the partitions that have a leader, or why Kafka has not answered. `ring`: the partitions that live stores
    /// own or that take spans; None while the ring is not known.
    pub fn plan(
        &self,
        ends: &Result<BTreeMap<u32, u64>, String>,
        ring: Option<&BTreeSet<u32>>,
        extent: RecordExtent,
    ) -> Result<LivePlan, TraceSourceError> {
        let commits = &*self.commits;
        let mut plan = LivePlan::default();
        if let Err(cause) = ends {
            let text = format!("failed to get the end offset of the ingest log: {cause}");
            self.outage(Gap::LiveData, TraceSourceError::Unavailable(text))?;
        }
        for partition in self.partitions(ring) {
            let (gap, from) = (Gap::Partition(partition), commits.live_from(partition));
            let end = ends.as_ref().ok().and_then(|ends| ends.get(&partition));
            if ring.is_some_and(|ring| !ring.contains(&partition)) {
                let behind_commit = end.filter(|end| **end > from);
                plan.removed
                    .extend(behind_commit.map(|end| (partition, *end)));
                continue;
            }
            if commits.in_other_bucket.contains(&partition) {
                let cause = "its block builder has stored blocks in a bucket that this process does not read: all processes need the same \
                             storage.trace, and the local backend needs a shared directory";
                self.lacks_one(gap, cause)?;
            }
            if commits.is_recovering(partition) {
                let cause =
                    "its block builder is reading records again after the Kafka log changed";
                self.lacks_one(gap, cause)?;
            }
            let (from, to) = match (end.copied(), extent) {
                (Some(end), _) if end < from => {
                    let cause = format!(
                        "the Kafka log ends at offset {end}, before the committed offset {from}: it was truncated or recreated"
                    );
                    plan.truncated.push((partition, cause));
                    continue;
                }
                (Some(end), RecordExtent::Uncommitted) if from < end => (from, end),
                (Some(end @ 1..), RecordExtent::All) => (0, end),
                (Some(0), _) if ring.is_none() => continue,
                (Some(end), _) => (end, end),
                // Nothing says that it has ever had spans.
                (None, _) if ring.is_none() && from == 0 => continue,
                (None, _) => {
                    if ends.is_ok() {
                        let text = format!(
                            "Kafka has no leader for partition {partition}, or the topic has no such partition"
                        );
                        self.outage(gap, TraceSourceError::Unavailable(text))?;
                    }
                    match extent {
                        // Live stores give what they have, without waiting for any record.
                        RecordExtent::All if !commits.unknown => (0, 0),
                        _ => continue,
                    }
                }
            };
            let parts = match end {
                Some(_) if from == to => &mut plan.idle,
                _ => &mut plan.parts,
            };
            parts.push(LiveData {
                log: commits.log_of(partition),
                ranges: vec![LiveRange {
                    partition,
                    from,
                    to,
                }],
            });
        }
        Ok(plan)
    }

    /// The partitions of the blocklist, and those that have joined the ring since. Ascending.
    pub fn partitions(&self, ring: Option<&BTreeSet<u32>>) -> Vec<u32> {
        let listed = self.commits.offsets.keys();
        let mut all: Vec<u32> = listed.chain(ring.into_iter().flatten()).copied().collect();
        all.cold_sort();
        all.dedup();
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Ends = Result<BTreeMap<u32, u64>, String>;

    /// Partitions 0 and 1 are committed up to 10; partition 2 has no commit.
    fn commits() -> Commits {
        Commits {
            log: 7,
            offsets: BTreeMap::from([(0, 10), (1, 10), (2, 0)]),
            ..Commits::default()
        }
    }

    fn coverage(commits: Commits, need: RequiredCoverage) -> Coverage {
        Coverage::new(Caller::unrestricted("a"), Arc::new(commits), need)
    }

    fn ends(ends: &[(u32, u64)]) -> Ends {
        Ok(ends.iter().copied().collect())
    }

    fn ranges(plan: &LivePlan) -> Vec<(u32, u64, u64)> {
        let ranges = plan.parts.iter().flat_map(|part| &part.ranges);
        ranges
            .map(|one| (one.partition, one.from, one.to))
            .collect()
    }

    fn gaps(coverage: &Coverage) -> Vec<Gap> {
        coverage.gaps().get().iter().collect()
    }

    #[test]
    fn a_partition_without_a_leader_matters_only_if_it_has_spans() {
        let ring = BTreeSet::from([0, 1]);
        for ring in [Some(&ring), None] {
            let strict = coverage(commits(), RequiredCoverage::Everything);
            let plan = strict.plan(&ends(&[(0, 12), (1, 10)]), ring, RecordExtent::Uncommitted);
            let plan = plan.unwrap();
            assert_eq!(ranges(&plan), [(0, 10, 12)]);
            assert_eq!(plan.idle[0].ranges[0].partition, 1);

            let without_1 = ends(&[(0, 12), (2, 0)]);
            let recent = coverage(commits(), RequiredCoverage::LiveData);
            let error = recent.plan(&without_1, ring, RecordExtent::Uncommitted);
            assert!(error.unwrap_err().to_string().contains("partition 1"));
            let lenient = coverage(commits(), RequiredCoverage::Nothing);
            let plan = lenient.plan(&without_1, ring, RecordExtent::Uncommitted);
            assert_eq!(ranges(&plan.unwrap()), [(0, 10, 12)]);
            assert_eq!(gaps(&lenient), [Gap::Partition(1)]);
        }
    }

    #[test]
    fn a_partition_has_left_only_a_ring_that_is_known() {
        let ends = ends(&[(0, 10), (1, 10), (2, 5), (3, 4)]);
        let strict = coverage(commits(), RequiredCoverage::Everything);
        // Partition 3 is newer than the blocklist.
        let ring = BTreeSet::from([0, 3]);
        let plan = strict.plan(&ends, Some(&ring), RecordExtent::All).unwrap();
        assert_eq!(ranges(&plan), [(0, 0, 10), (3, 0, 4)]);
        assert_eq!(plan.removed, [(2, 5)]);
        let plan = strict.plan(&ends, None, RecordExtent::Uncommitted).unwrap();
        assert_eq!(ranges(&plan), [(2, 0, 5)]);
    }

    #[test]
    fn a_changed_log_is_no_outage() {
        let mut commits = commits();
        let generation = commits.generations.entry(1).or_default();
        (generation.number, generation.overlap_end) = (1, 15);
        let ends = ends(&[(0, 4), (1, 20), (2, 0)]);
        let recent = coverage(commits.clone(), RequiredCoverage::LiveData);
        let plan = recent.plan(&ends, None, RecordExtent::Uncommitted).unwrap();
        assert_eq!(ranges(&plan), [(1, 15, 20)]);
        assert_eq!(plan.parts[0].log, commits.log_of(1));
        assert_eq!(plan.truncated[0].0, 0);
        assert_eq!(gaps(&recent), [Gap::Partition(1)]);
        assert!(!recent.is_skipped(Gap::Partition(1)));
        let redaction = coverage(commits, RequiredCoverage::Everything);
        assert!(
            redaction
                .plan(&ends, None, RecordExtent::Uncommitted)
                .is_err()
        );
        assert!(redaction.skip(Gap::Block(Default::default()), "x").is_err());
    }

    #[test]
    fn without_kafka_lookups_take_what_live_stores_have() {
        let (ends, ring): (Ends, _) = (Err("timed out".into()), BTreeSet::from([0]));
        for (unknown, extent, expected) in [
            (false, RecordExtent::All, &[(0, 0, 0)][..]),
            (false, RecordExtent::Uncommitted, &[]),
            (true, RecordExtent::All, &[]),
        ] {
            let commits = Commits {
                unknown,
                ..commits()
            };
            let recent = coverage(commits.clone(), RequiredCoverage::LiveData);
            assert!(recent.plan(&ends, Some(&ring), extent).is_err());
            let lenient = coverage(commits, RequiredCoverage::Nothing);
            let plan = lenient.plan(&ends, Some(&ring), extent).unwrap();
            assert_eq!(ranges(&plan), expected);
            assert_eq!(gaps(&lenient), [Gap::LiveData]);
            assert!(lenient.take_outage().is_some());
        }
    }
}
