//! The live stores of one moment.

use std::collections::BTreeMap;
use std::time::Duration;

use vivace_shards::time::Instant;
use vivace_sort::ColdSort;

use crate::desc::{Instance, InstanceState, RingDesc};
use crate::limits::STALE_RING_KEPT;

/// Which live stores there are.
#[derive(Clone, Debug, Default)]
pub struct Instances {
    desc: RingDesc,
    timeout: Duration,
    /// By instance ID.
    sightings: BTreeMap<String, Sighting>,
}

/// When this process first saw an instance's current heartbeat. Wall clocks may differ, so silence is also judged by that.
#[derive(Clone, Copy, Debug)]
struct Sighting {
    at: Instant,
    /// False for the first heartbeat that was seen, which may be of a dead instance.
    is_change: bool,
    /// The seconds by which the local clock was ahead of the heartbeat. None: the heartbeat does not tell the instance's clock.
    skew: Option<i64>,
}

impl Instances {
    /// The ring that follows on this one. An instance without a sign of life for `timeout` is unhealthy.
    pub(crate) fn updated(&self, mut desc: RingDesc, timeout: Duration, now: i64) -> Self {
        desc.instances
            .retain(|_, instance| instance.state != InstanceState::Left);
        let sighting = |instance: &Instance| {
            self.sighting(instance).unwrap_or_else(|| {
                let before = self.get(&instance.id);
                // After a clock that was ahead is corrected, each heartbeat only adds a second until the clock has caught up.
                let follows_clock = |before: &&Instance| {
                    let seconds = instance.heartbeat.abs_diff(before.heartbeat);
                    instance.heartbeat <= now
                        || Duration::from_secs(seconds) > self.unchanged_for(before) / 2
                };
                Sighting {
                    at: Instant::now(),
                    is_change: before.is_some(),
                    skew: (before.filter(follows_clock))
                        .map(|_| now.saturating_sub(instance.heartbeat)),
                }
            })
        };
        let sightings = (desc.instances.iter()).map(|(id, one)| (id.clone(), sighting(one)));
        Self {
            sightings: sightings.collect(),
            desc,
            timeout,
        }
    }

    /// None: this process has not seen that heartbeat.
    fn sighting(&self, instance: &Instance) -> Option<Sighting> {
        (self.get(&instance.id)).filter(|seen| seen.heartbeat == instance.heartbeat)?;
        self.sightings.get(&instance.id).copied()
    }

    /// For how long this process has seen the instance with that heartbeat.
    pub(crate) fn unchanged_for(&self, instance: &Instance) -> Duration {
        (self.sighting(instance)).map_or(Duration::ZERO, |sighting| sighting.at.elapsed())
    }

    /// The time for an instance's next heartbeat. After its clock was set back, the heartbeat still has to change.
    pub(crate) fn next_heartbeat(&self, id: &str, now: i64) -> i64 {
        let last = (self.get(id)).filter(|last| self.unchanged_for(last) >= Duration::from_secs(1));
        last.map_or(now, |last| now.max(last.heartbeat.saturating_add(1)))
    }

    /// The seconds by which the local clock is ahead of the median instance. None: no heartbeat has changed of late.
    pub(crate) fn clock_skew(&self) -> Option<i64> {
        let recent = (self.sightings.values()).filter(|one| one.at.elapsed() <= self.timeout);
        let mut skews = Vec::from_iter(recent.filter_map(|sighting| sighting.skew));
        skews.cold_sort_by_key(|skew| skew.unsigned_abs());
        skews.get(skews.len() / 2).copied()
    }

    /// All of them, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Instance> {
        self.desc.instances.values()
    }

    pub fn get(&self, id: &str) -> Option<&Instance> {
        self.desc.instances.get(id)
    }

    /// Whether an instance is active and lives. `now` is in seconds since 1970.
    pub fn is_healthy(&self, instance: &Instance, now: i64) -> bool {
        instance.state == InstanceState::Active && self.is_alive(instance, now)
    }

    /// Whether there was a sign of life of late, whatever the instance is doing.
    pub fn is_alive(&self, instance: &Instance, now: i64) -> bool {
        match self.sighting(instance).filter(|_| !self.timeout.is_zero()) {
            // Also if the heartbeat is in the future.
            Some(sighting) if sighting.at.elapsed() > self.timeout => false,
            Some(sighting) if sighting.is_change => true,
            _ => instance.is_alive(now, self.timeout),
        }
    }

    /// Whether most heartbeats have not changed for half of the timeout, as when this host has lost gossip or the key-value store.
    /// The heartbeats of its own instances may still arrive.
    pub fn is_stale(&self) -> bool {
        let is_old = |sighting: &&Sighting| sighting.at.elapsed() > self.timeout / 2;
        let old = self.sightings.values().filter(is_old).count();
        !self.timeout.is_zero() && old * 2 > self.sightings.len()
    }

    /// For how long the instance counts as silent, for its removal. If most instances are silent, it is likelier that this host is
    /// cut off, and it still needs their addresses. So their silence counts only after [`STALE_RING_KEPT`].
    pub(crate) fn silent_for(&self, instance: &Instance) -> Duration {
        let unchanged = self.unchanged_for(instance);
        match unchanged > self.timeout && self.is_stale() {
            true => unchanged.saturating_sub(STALE_RING_KEPT),
            false => unchanged,
        }
    }

    /// Whether the two differ in more than signs of life.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let pairs = || self.iter().zip(other.iter());
        self.desc.instances.len() == other.desc.instances.len()
            && pairs().all(|(a, b)| {
                let key = |one: &Instance| (one.state, one.registered);
                key(a) == key(b) && (&a.id, &a.address, &a.zone) == (&b.id, &b.address, &b.zone)
            })
    }
}

#[cfg(test)]
mod tests {
    use vivace_shards::sim::Sim;
    use vivace_shards::time::sleep;

    use super::*;
    use crate::lifecycle::{beat, forget_silent};

    #[test]
    fn a_heartbeat_that_changes_is_alive_whatever_the_local_clock_says() {
        let run = Sim::new(1).run(|| async {
            let (timeout, mut ring) = (Duration::from_secs(60), RingDesc::default());
            let [live, dead] = ["live", "dead"].map(|id| Instance::new(id, id, ""));
            let is_alive = |all: &Instances, id| all.is_alive(all.get(id).unwrap(), 1180);
            beat(&mut ring, &live, timeout, 995);
            beat(&mut ring, &dead, timeout, 995);
            let first = Instances::default().updated(ring.clone(), timeout, 1175);
            assert!(!is_alive(&first, "live") && first.clock_skew().is_none());
            beat(&mut ring, &live, timeout, 1000);
            let second = first.updated(ring, timeout, 1180);
            assert!(is_alive(&second, "live") && !is_alive(&second, "dead"));
            assert_eq!(second.clock_skew(), Some(180));
            // Its clock was set back.
            assert_eq!(second.next_heartbeat("live", 700), 700);
            sleep(timeout + Duration::from_secs(1)).await;
            assert_eq!(second.next_heartbeat("live", 700), 1001);
            assert!(!is_alive(&second, "live"));
            Ok(())
        });
        run.unwrap();
    }

    #[test]
    fn a_host_that_hears_only_a_minority_keeps_the_silent_instances_for_an_hour() {
        let run = Sim::new(1).run(|| async {
            let timeout = Duration::from_secs(60);
            for (heard, waited, expected) in [
                ("ab", Duration::ZERO, "cd"),
                ("a", Duration::ZERO, ""),
                ("a", STALE_RING_KEPT, "bcd"),
            ] {
                let (mut ring, mut seen) = (RingDesc::default(), Instances::default());
                for (ids, now, pause) in [
                    ("abcd", 1000, timeout * 3 + waited),
                    (heard, 9000, timeout / 4),
                ] {
                    for id in ids.chars().map(String::from) {
                        beat(&mut ring, &Instance::new(&id, &id, ""), timeout, now);
                    }
                    seen = seen.updated(ring.clone(), timeout, now);
                    sleep(pause).await;
                }
                assert_eq!(seen.is_stale(), heard == "a");
                let removed = forget_silent(&mut ring, timeout, 9015, |one| seen.silent_for(one));
                assert_eq!(removed.concat(), expected);
            }
            Ok(())
        });
        run.unwrap();
    }

    #[test]
    fn a_heartbeat_in_the_future_keeps_no_instance_alive_and_shows_only_a_clock_that_is_still_ahead()
     {
        let run = Sim::new(1).run(|| async {
            let (timeout, mut ring) = (Duration::from_secs(60), RingDesc::default());
            let (instance, mut seen) = (Instance::new("a", "a", ""), Instances::default());
            for (now, heartbeat, skew) in [
                (1000, 8200, None),
                (1005, 8205, Some(-7200)),
                (1010, 8206, None),
            ] {
                beat(&mut ring, &instance, timeout, heartbeat);
                seen = seen.updated(ring.clone(), timeout, now);
                assert_eq!(seen.clock_skew(), skew, "{now}");
                assert!(seen.is_alive(&ring.instances["a"], now));
                sleep(Duration::from_secs(5)).await;
            }
            sleep(timeout).await;
            assert!(!seen.is_alive(&ring.instances["a"], 1075));
            sleep(timeout).await;
            let unchanged_for = |instance: &Instance| seen.unchanged_for(instance);
            assert_eq!(
                forget_silent(&mut ring, timeout, 1135, unchanged_for),
                ["a"]
            );
            Ok(())
        });
        run.unwrap();
    }
}
