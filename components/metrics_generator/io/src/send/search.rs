//! Finds the series for which a request was refused.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use super::Link;
use super::answer::text;
use super::deliver::Outcome;
use super::series::{Counts, Series};
use crate::limits::{PROBE_INTERVAL, PROBES};
use crate::queue::Header;

/// Requests that were dropped whole since the endpoint last accepted anything.
/// Relaxed: it only spaces out probes.
#[derive(Debug, Default)]
pub struct RefusalStreak(AtomicU32);

impl RefusalStreak {
    pub fn reset(&self) {
        self.0.store(0, Relaxed);
    }

    /// How many series of a refused request are tried alone. Backs off while the endpoint refuses everything.
    fn probes(&self) -> usize {
        match self.0.load(Relaxed) {
            0 => PROBES,
            streak => {
                usize::from(streak.is_power_of_two() || streak.is_multiple_of(PROBE_INTERVAL))
            }
        }
    }
}

impl Link {
    /// Receivers refuse a whole request for one bad sample. If the endpoint accepts some series of it alone, the rest is
    /// bisected until the bad series stand alone, and only those are lost. Otherwise the request is dropped.
    pub async fn search(&self, entry: &Header, series: &[Series<'_>], answer: String) {
        let probes = self.streak.probes().min(series.len());
        if series.len() <= 1 || probes > 0 && self.splits.pass().is_none() {
            return self.give_up(series, &answer);
        }
        let (mut untried, mut next, mut accepts) = (Vec::new(), 0, false);
        let mut refused = Vec::new();
        for probe in 0..probes {
            // One from each stretch: the series of a metric are adjacent, and may all be bad.
            let stretch = series.len() * probe / probes..series.len() * (probe + 1) / probes;
            let at = fastrand::usize(stretch);
            untried.push(&series[next..at]);
            next = at + 1;
            match self.deliver(entry, &series[at..next]).await {
                Outcome::Accepted => {
                    accepts = true;
                    break;
                }
                Outcome::Refused(answer) => {
                    self.count_refused(&series[at..next], &answer);
                    refused.push(&series[at]);
                }
                Outcome::Dropped => {}
            }
        }
        untried.push(&series[next..]);
        untried.retain(|part| !part.is_empty());
        if accepts {
            refused.into_iter().for_each(|one| self.suspects.add(one));
            return self.bisect(entry, untried).await;
        }
        self.streak.0.fetch_add(1, Relaxed);
        for part in untried {
            self.count_refused(part, &answer);
        }
    }

    /// Sends the parts, and the halves of each one that is refused.
    async fn bisect(&self, entry: &Header, mut parts: Vec<&[Series<'_>]>) {
        while let Some(part) = parts.pop() {
            let Outcome::Refused(answer) = self.deliver(entry, part).await else {
                continue;
            };
            if part.len() <= 1 || self.splits.pass().is_none() {
                self.give_up(part, &answer);
                continue;
            }
            let (first, second) = part.split_at(part.len() / 2);
            parts.extend([second, first]);
        }
    }

    fn give_up(&self, series: &[Series<'_>], answer: &str) {
        if let [only] = series {
            self.suspects.add(only);
        }
        self.count_refused(series, answer);
    }

    fn count_refused(&self, series: &[Series<'_>], answer: &str) {
        self.metrics.refused(Counts::of(series).all());
        let Some(first) = series.first() else { return };
        self.refusals.log(|suppressed| {
            tracing::warn!(
                tenant = self.tenant_name,
                endpoint = self.endpoint.name,
                url = self.endpoint.shown,
                series = text(first.to_string().as_bytes()),
                others = series.len() - 1,
                answer,
                suppressed,
                "the remote write endpoint rejected samples; dropping them"
            );
        });
    }
}
