//! The number of partitions that sampler gateways spread spans over. It follows from when a span ended, not from when it is received
//! or by which gateway, so a span that is sent again reaches the partition of its first copy.

use std::sync::Arc;

use vivace_boxed::boxed;
use vivace_kafka::Kafka;
use vivace_model::Partitions;
use vivace_shards::BoxError;
use vivace_shards::time::{sleep, timeout};
use vivace_storage::Storage;

use crate::counts::{Counts, unix_seconds};
use crate::limits::{
    CUTOVER_DELAY, FORMER_COUNTS, FORMER_ROUTING_RETENTION, ROUTING_INTERVAL, ROUTING_PATIENCE,
};
use crate::shared::SamplingState;

/// At the root, and with a character that no tenant has.
const KEY: &str = "vivace_sampler=routing.json";

/// Unix seconds, ascending, each with the number of partitions of the spans that end from then on. The first number also takes all
/// earlier spans. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutingSchedule(Vec<(u64, u32)>);

impl RoutingSchedule {
    fn only(count: u32) -> Self {
        Self(vec![(0, count)])
    }

    /// Whether all spans are spread over this many partitions.
    pub fn is_only(&self, count: u32) -> bool {
        self.0.iter().all(|(_, own)| *own == count)
    }

    /// Those of a span that ends at this time.
    pub fn partitions_at(&self, end_unix_nano: u64) -> Partitions {
        let second = end_unix_nano / 1_000_000_000;
        let begun = self.0.partition_point(|(from, _)| *from <= second);
        Partitions::new(self.0[begun.saturating_sub(1)].1)
    }

    fn last(&self) -> u32 {
        self.0[self.0.len() - 1].1
    }

    /// Without the numbers that have expired by `now`.
    fn parse(bytes: &[u8], now: u64) -> Result<Self, BoxError> {
        let mut all: Vec<(u64, u32)> = serde_json::from_slice(bytes)?;
        if all.is_empty() || !all.is_sorted_by_key(|(from, _)| *from) {
            return Err("expected at least one cutover, in ascending order".into());
        }
        let oldest = now.saturating_sub(FORMER_ROUTING_RETENTION.as_secs());
        let expired = all[1..].partition_point(|(from, _)| *from <= oldest);
        all.drain(..expired.max(all.len().saturating_sub(FORMER_COUNTS + 1)));
        Ok(Self(all))
    }

    /// With a cutover that is far enough ahead for all gateways to hear of it.
    fn followed_by(mut self, count: u32, now: u64) -> Self {
        let cutover = now + CUTOVER_DELAY.as_secs();
        let earlier = self.0[1..].partition_point(|(from, _)| *from < cutover);
        self.0.truncate(1 + earlier);
        self.0[0].0 = 0;
        self.0.push((cutover, count));
        self
    }
}

/// What a gateway with `adaptive_traces.partitions: own` routes by. None: its own number, whatever the bucket has.
/// `usable`: the numbers that samplers know and the topic has. `is_current`: samplers run with `own`.
fn next(
    stored: Option<RoutingSchedule>,
    own: u32,
    (usable, is_current): (&[u32], bool),
    now: u64,
) -> Option<RoutingSchedule> {
    let is_due = is_current && usable.contains(&own);
    match stored.filter(|stored| stored.0.iter().all(|(_, count)| usable.contains(count))) {
        Some(stored) if is_due && stored.last() != own => Some(stored.followed_by(own, now)),
        None if is_due => Some(RoutingSchedule::only(own)),
        stored => stored,
    }
}

async fn read(storage: &Storage) -> Result<Option<RoutingSchedule>, BoxError> {
    let bytes = match storage.get(KEY).await {
        Err(error) if error.is_not_found() => return Ok(None),
        bytes => bytes?,
    };
    let failed = |error: &BoxError| tracing::error!(key = KEY, %error, "failed to parse the routing schedule in the bucket; replacing it");
    let parsed = RoutingSchedule::parse(&bytes, unix_seconds());
    Ok(parsed.inspect_err(failed).ok())
}

/// Sets `found` to the best schedule so far, which holds if a later step fails.
async fn refresh(
    storage: &Storage,
    kafka: &Kafka,
    own: u32,
    found: &mut Option<RoutingSchedule>,
) -> Result<(), BoxError> {
    let stored = read(storage).await?;
    found.clone_from(&stored);
    if stored.as_ref().is_some_and(|stored| stored.is_only(own)) {
        return Ok(());
    }
    let (mut usable, mut is_current) = (Vec::new(), false);
    if let Some(counts) = Counts::read(storage).await? {
        let available = kafka.topic().await?.partitions;
        (usable, is_current) = (counts.in_use(), counts.is_current(own));
        usable.retain(|count| *count <= available);
    }
    let now = unix_seconds();
    // If the write fails, spans still go only where samplers look for them.
    let unchanged = next(stored.clone(), own, (&usable, false), now);
    *found = Some(unchanged.unwrap_or_else(|| RoutingSchedule::only(own)));
    let next = next(stored.clone(), own, (&usable, is_current), now);
    if let Some(next) = next.filter(|next| stored.as_ref() != Some(next)) {
        // Of two concurrent writes either may win: all gateways read it before either cutover.
        let bytes = serde_json::to_vec(&next.0)?;
        storage.put(KEY, bytes.into()).await?;
        *found = Some(next);
    }
    Ok(())
}

impl SamplingState {
    /// Keeps the schedule of a cluster's sampler gateway up to date, and adds the configured number of partitions to it.
    #[boxed]
    pub async fn follow_routing(&self, storage: &Storage) {
        let Some(topics) = &self.topics else {
            return;
        };
        let (own, mut has_failed) = (self.config.adaptive_traces.partitions, false);
        loop {
            let mut found = None;
            let refreshed = refresh(storage, &topics.spans, own, &mut found);
            let refreshed = timeout(ROUTING_INTERVAL, refreshed).await;
            let error = refreshed.unwrap_or_else(|late| Err(late.into())).err();
            if let Some(error) = error.as_ref().filter(|_| !has_failed) {
                tracing::warn!(key = KEY, %error, "failed to update the routing schedule of the adaptive topic; retrying");
            }
            has_failed = error.is_some();
            if let Some(found) = found.map(Arc::new) {
                let before = self.routing.send_replace(Some(Arc::clone(&found)));
                if !found.is_only(own) && before.as_ref() != Some(&found) {
                    tracing::info!(
                        configured = own,
                        cutovers = ?found.0,
                        "routing spans by the schedule in the bucket; adaptive_traces.partitions takes effect at a cutover, once the samplers and the topic have as many"
                    );
                }
            }
            sleep(ROUTING_INTERVAL).await;
        }
    }

    /// Of a cluster's sampler gateway. The first calls wait briefly for the bucket; until it answers, the configured number holds.
    #[boxed]
    pub async fn routing(&self) -> Arc<RoutingSchedule> {
        let known = self.routing.borrow().clone();
        if let Some(known) = known {
            return known;
        }
        let mut changes = self.routing.subscribe();
        let _ = timeout(ROUTING_PATIENCE, changes.wait_for(Option::is_some)).await;
        let own = self.config.adaptive_traces.partitions;
        let mut schedule = Arc::new(RoutingSchedule::only(own));
        self.routing.send_modify(|known| {
            schedule = Arc::clone(known.get_or_insert_with(|| Arc::clone(&schedule)));
        });
        schedule
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str, now: u64) -> Option<RoutingSchedule> {
        RoutingSchedule::parse(text.as_bytes(), now).ok()
    }

    #[test]
    fn a_span_goes_by_its_end_until_the_former_number_expires() {
        let stored = "[[0,4],[5030,6]]";
        let counts = |now| {
            let schedule = parse(stored, now).unwrap();
            [0, 5_029_999_999_999, 5_030_000_000_000, u64::MAX]
                .map(|end| schedule.partitions_at(end))
        };
        assert_eq!(counts(5000), [4, 4, 6, 6].map(Partitions::new));
        assert_eq!(counts(6829), counts(5000));
        assert_eq!(counts(6830), [6; 4].map(Partitions::new));
    }

    #[test]
    fn a_gateway_adds_its_number_once_samplers_and_topic_have_it() {
        let next = |stored, own, usable: &[u32], is_current| {
            let next = next(parse(stored, 5000), own, (usable, is_current), 5000);
            next.map_or_else(String::new, |next| serde_json::to_string(&next.0).unwrap())
        };
        let (four, raised) = ("[[0,4]]", "[[0,4],[5030,6]]");
        assert_eq!(next("", 4, &[4], true), four);
        assert_eq!(next(four, 6, &[4, 6], true), raised);
        // Samplers, or the topic, are still to be changed.
        assert_eq!(next(four, 6, &[4], false), four);
        assert_eq!(next(four, 6, &[4], true), four);
        // A gateway that is not restarted yet follows.
        assert_eq!(next(raised, 4, &[4, 6], false), raised);
        assert_eq!(next(raised, 6, &[4, 6], true), raised);
        // Samplers have forgotten the stored number, or there are none.
        assert_eq!(next(four, 6, &[6], true), "[[0,6]]");
        assert_eq!(next(four, 6, &[], false), "");
        // A rollback, and a cutover by a clock that was far ahead.
        let back = next("[[0,4],[5010,6]]", 4, &[4, 6], true);
        assert_eq!(back, "[[0,4],[5010,6],[5030,4]]");
        let ahead = next("[[0,4],[9999,8]]", 6, &[4, 6, 8], true);
        assert_eq!(ahead, raised);
    }

    #[test]
    fn a_damaged_schedule_is_refused_or_usable() {
        for text in ["[]", "{}", "[[2,4],[1,6]]", "[[0,-1]]"] {
            assert_eq!(parse(text, 0), None);
        }
        let stored = b"[[0,4],[18446744073709551615,6]]";
        for (at, byte) in (0..stored.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            let mut damaged = *stored;
            damaged[at] = byte;
            if let Ok(schedule) = RoutingSchedule::parse(&damaged, 5000) {
                let next = schedule.followed_by(12, 5000);
                assert!(next.0.is_sorted_by_key(|(from, _)| *from));
                assert_eq!(next.partitions_at(u64::MAX), Partitions::new(12));
            }
        }
    }
}
