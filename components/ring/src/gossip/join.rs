//! Joining a cluster, and joining it again.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use vivace_limits::Backoff;
use vivace_shards::rand::below;

use super::Gossip;
use super::node::Input;
use super::seed::Seeds;
use crate::error::Error;
use crate::limits::JOIN_ADDRESSES;

/// How the first attempts to join have ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Joined {
    found: usize,
    wanted: usize,
    tries: u32,
}

/// What one attempt has brought.
struct Tried {
    /// Others that have given their values.
    others: usize,
    found_itself: bool,
    failures: Vec<String>,
}

impl Gossip {
    /// Waits for the first attempt to join; with `abort_if_cluster_join_fails`, for success or the last attempt.
    pub async fn joined(&self) -> Result<(), Error> {
        let mut ended = self.joined.subscribe();
        let ended = ended.wait_for(Option::is_some).await;
        let Some(joined) = ended.map_or(None, |ended| *ended) else {
            return Ok(());
        };
        if joined.found >= joined.wanted {
            return Ok(());
        }
        Err(Error::NotJoined {
            found: joined.found,
            wanted: joined.wanted,
            tries: joined.tries,
            members: self.settings.join_members.join(", "),
        })
    }

    /// Joins through the seeds, and again as often as `rejoin_interval` says. Ends when this member leaves.
    pub(super) async fn join(&self) {
        if self.seeds.is_empty() {
            self.joined.send_replace(Some(Joined::default()));
            return self.rejoin().await;
        }
        tokio::join!(self.join_seeds(), self.rejoin());
    }

    /// Retries with backoff while this member is alone or a seed fails: that seed may belong to another half of the cluster.
    async fn join_seeds(&self) {
        let mut members = self.members.clone();
        let settings = &self.settings;
        let least = settings
            .min_join_backoff
            .as_std()
            .max(Duration::from_millis(10));
        let most = settings.max_join_backoff.as_std().max(least);
        let may_abort =
            settings.abort_if_cluster_join_fails || settings.abort_if_cluster_fast_join_fails;
        let mut backoff = Backoff::new(least, most);
        let (mut tries, mut logged) = (0_u32, None);
        loop {
            let pause = backoff.next_delay();
            let known: Vec<_> = members.borrow().iter().map(|one| one.address).collect();
            let tried = self.try_to_join(&self.seeds, &known).await;
            tries = tries.saturating_add(1);
            if tried.others == 0 && !may_abort {
                self.conclude(0, tries);
            }
            let found = async {
                let found = members.wait_for(|members| !members.is_empty()).await;
                found.map(|members| members.len())
            };
            let found = match timeout(pause, found).await {
                Ok(Ok(found)) => found,
                Ok(Err(_)) => return,
                Err(_) => 0,
            };
            if found > 0 && tried.others == 0 && known.is_empty() {
                // They have found this one, and know what it does not.
                self.exchange_with_one().await;
            }
            // Whoever finds only itself is the first one.
            let is_first = tried.found_itself || tried.failures.is_empty();
            self.conclude(found.max(usize::from(is_first)), tries);
            if found == 0 {
                let why = match tried.failures.is_empty() {
                    true => "no other member responded".to_owned(),
                    false => tried.failures.join("; "),
                };
                if logged.as_ref() != Some(&why) {
                    self.trouble.log(|suppressed| {
                        let seeds = settings.join_members.join(", ");
                        // Documented line: it keeps its older keys.
                        tracing::warn!(
                            error = why,
                            suppressed,
                            kept = suppressed,
                            tries,
                            seeds,
                            "failed to join the gossip cluster; retrying with backoff: {why}"
                        );
                        logged = Some(why);
                    });
                }
                continue;
            }
            logged = None;
            if known.is_empty() {
                let failed = (!tried.failures.is_empty()).then(|| tried.failures.join("; "));
                tracing::info!(
                    tries,
                    failed,
                    "joined the gossip cluster; seeds that failed are retried with backoff"
                );
            }
            let is_alone = async { members.wait_for(Vec::is_empty).await.is_ok() };
            tokio::select! {
                is_alone = is_alone => {
                    if !is_alone {
                        return;
                    }
                    tracing::warn!("all other gossip members have left or are unreachable; rejoining");
                    tries = 0;
                    backoff.reset();
                }
                () = sleep(pause), if !tried.failures.is_empty() => {}
            }
        }
    }

    /// Lets the process go on, unless an `abort_if_…` key asks for more attempts. Only the first verdict counts.
    fn conclude(&self, found: usize, tries: u32) {
        if self.joined.borrow().is_some() {
            return;
        }
        let settings = &self.settings;
        let fast = settings.abort_if_cluster_fast_join_fails_min_nodes as usize;
        let wanted = match found {
            _ if settings.abort_if_cluster_fast_join_fails && found < fast => fast,
            0 if settings.abort_if_cluster_join_fails && tries < settings.max_join_retries => {
                return;
            }
            _ => usize::from(settings.abort_if_cluster_join_fails),
        };
        self.joined.send_replace(Some(Joined {
            found,
            wanted,
            tries,
        }));
    }

    /// Ends when this member leaves.
    async fn rejoin(&self) {
        let pause = self.settings.rejoin_interval.as_std();
        if pause.is_zero() || self.rejoin.is_empty() {
            return;
        }
        while timeout(pause, self.inputs.closed()).await.is_err() {
            self.try_to_join(&self.rejoin, &[]).await;
        }
    }

    /// Asks the seeds that are not `known` as members, at most [`JOIN_ADDRESSES`] of them.
    async fn try_to_join(&self, seeds: &Seeds, known: &[SocketAddr]) -> Tried {
        let (mut addresses, failures) = seeds.resolve().await;
        let mut tried = Tried {
            others: 0,
            found_itself: addresses.contains(&self.me.address),
            failures,
        };
        addresses.retain(|address| *address != self.me.address && !known.contains(address));
        while addresses.len() > JOIN_ADDRESSES {
            addresses.swap_remove(below(addresses.len() as u64) as usize);
        }
        let asked = addresses
            .into_iter()
            .map(|address| async move { (address, self.exchange(address).await) });
        for (address, answer) in futures_util::future::join_all(asked).await {
            match answer {
                Ok(member) if member == self.me => tried.found_itself = true,
                Ok(member) => {
                    tried.others += 1;
                    // If this member has left, that is no trouble.
                    let _ = self.inputs.send(Input::Join(member)).await;
                }
                Err(error) => tried.failures.push(format!("{address}: {error}")),
            }
        }
        tried
    }
}
