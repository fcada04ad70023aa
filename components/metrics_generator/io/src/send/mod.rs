//! Sends the queue of one tenant to one endpoint.

mod answer;
mod deliver;
mod encode;
mod metadata;
mod place;
mod search;
mod series;
mod suspects;

use std::sync::Arc;
use std::time::SystemTime;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;
use vivace_shards::SharedThrottle;

use crate::endpoint::{Endpoint, Protocol};
use crate::limits::DISK_PAUSE;
use crate::metrics::{Dropped, Metrics};
use crate::queue::{Entry, Header, Shared};
use crate::tenant::Tenant;
use deliver::Outcome;
use metadata::Metadata;
pub use place::QueueCursor;
use place::Step;
pub use search::RefusalStreak;
pub use series::Counts;
use series::{Series, apart, select};
pub use suspects::Suspects;

/// What requests need.
#[derive(Debug)]
pub struct Link {
    // Before the queue, so that they are gone when another writer may open it.
    pub metrics: Arc<Metrics>,
    pub endpoint: Arc<Endpoint>,
    pub tenant_name: String,
    pub tenant: watch::Receiver<Arc<Tenant>>,
    pub shared: Arc<Shared>,
    pub refusals: SharedThrottle,
    /// Refused requests that may still be cut in halves.
    pub splits: SharedThrottle,
    pub suspects: Suspects,
    pub streak: RefusalStreak,
}

/// Sends entry after entry.
#[derive(Debug)]
pub struct Sender {
    link: Link,
    metadata: Metadata,
}

/// Milliseconds since 1970.
pub fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.map_or(0, |since| {
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}

impl Sender {
    pub fn new(link: Link) -> Self {
        let metadata = Metadata::new(match link.endpoint.protocol {
            Protocol::V1 => link.endpoint.metadata,
            // Each series has its own.
            Protocol::V2 => None,
        });
        Self { link, metadata }
    }

    /// Runs until `stop` says so or is gone. What is under way then is sent again by the next sender.
    pub async fn run(mut self, mut place: QueueCursor, mut stop: watch::Receiver<()>) {
        let mut end = self.link.shared.end();
        let mut sent = None;
        loop {
            // The disk's part of the work is always done to its end.
            let work = tokio::task::spawn_blocking(move || {
                let step = place.step(sent.as_ref());
                (place, step)
            });
            let step;
            (place, step) = match work.await {
                Ok(done) => done,
                // The runtime ends.
                Err(error) if error.is_cancelled() => return,
                Err(error) => {
                    let tenant = &self.link.tenant_name;
                    tracing::error!(tenant, %error, "the remote write sender failed; it is stopped until the next restart");
                    return;
                }
            };
            sent = None;
            let wait = match step {
                Ok(step) => {
                    self.tell(&step);
                    if let Some(entry) = step.entry {
                        tokio::select! {
                            _ = stop.changed() => return,
                            () = self.send(&entry) => {}
                        }
                        sent = Some(entry);
                        continue;
                    }
                    None
                }
                Err(error) => {
                    self.link.endpoint.trouble.log(|suppressed| {
                        let tenant = &self.link.tenant_name;
                        tracing::error!(
                            tenant,
                            %error,
                            suppressed,
                            "failed to read the remote write queue; retrying"
                        );
                    });
                    Some(DISK_PAUSE)
                }
            };
            let more = async {
                match wait {
                    Some(pause) => tokio::time::sleep(pause).await,
                    // Fails only if the queue is gone, and then `stop` is too.
                    None => drop(end.changed().await),
                }
            };
            tokio::select! {
                _ = stop.changed() => return,
                () = more => {}
            }
        }
    }

    fn tell(&self, step: &Step) {
        let link = &self.link;
        let (done, all) = step.samples;
        link.metrics.done(done, all);
        let why = match step.damaged {
            true => Dropped::Damaged,
            false => Dropped::Queue,
        };
        link.lose(why, step.lost);
    }

    async fn send(&mut self, entry: &Entry) {
        let link = &self.link;
        let header = &entry.header;
        if link.shared.is_past(header, now_ms()) {
            return link.lose(Dropped::Queue, u64::from(header.samples));
        }
        let native_histograms = link.tenant.borrow().native_histograms;
        for chunk in entry.chunks() {
            let chunk = match chunk {
                Ok(chunk) => chunk,
                Err(error) => {
                    let tenant = &link.tenant_name;
                    tracing::error!(
                        tenant,
                        error,
                        "failed to decode samples in the remote write queue; skipping them"
                    );
                    continue;
                }
            };
            let steps = &link.endpoint.steps;
            let selected = select(&chunk, steps, native_histograms, link.oldest_ms());
            link.metrics
                .dropped(Dropped::TooOld, selected.too_old as u64);
            link.metrics
                .dropped(Dropped::Series, selected.dropped as u64);
            if selected.invalid > 0 {
                link.lose(Dropped::DuplicateLabel, selected.invalid as u64);
            }
            let pace = link.endpoint.pace;
            self.metadata.note(&selected.series);
            for series in link.suspects.part(selected.series) {
                for part in apart(series) {
                    let mut running = FuturesUnordered::new();
                    for series in part.chunks(pace.samples) {
                        if running.len() == pace.at_once {
                            running.next().await;
                        }
                        running.push(link.finish(header, series));
                    }
                    running.collect::<()>().await;
                }
            }
        }
        self.metadata.send(link).await;
    }
}

impl Link {
    /// Sends series until nothing more can be done for them.
    async fn finish(&self, header: &Header, series: &[Series<'_>]) {
        if let Outcome::Refused(answer) = self.deliver(header, series).await {
            self.search(header, series, answer).await;
        }
    }

    /// Tells of samples that are lost without a request.
    fn lose(&self, why: Dropped, samples: u64) {
        // An entry may hold only a checkpoint.
        if samples == 0 {
            return;
        }
        self.metrics.dropped(why, samples);
        self.endpoint.losses.log(|suppressed| {
            tracing::error!(
                tenant = self.tenant_name,
                endpoint = self.endpoint.name,
                url = self.endpoint.shown,
                samples,
                reason = why.reason(),
                suppressed,
                "dropped samples from the remote write queue before they were sent"
            );
        });
    }
}
