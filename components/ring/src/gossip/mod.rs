//! Gossip: all members have the values, and pass on what changes.

mod join;
mod label;
mod message;
mod net;
mod node;
mod seed;
mod survey;
#[cfg(test)]
mod tests;
mod values;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use vivace_config::blocks::memberlist::Memberlist;
use vivace_shards::SharedThrottle;
use vivace_shards::rand::below;
use vivace_shards::time::unix_nanos;
use vivace_sort::ColdSort;

use crate::address;
use crate::desc::Desc;
use crate::error::Error;
use crate::limits::{CHANGES_WAITING, CLEANING, PACKETS_WAITING};
use crate::metrics;
use crate::settings::RingSettings;
use crate::store::Store;
use crate::watched::Watched;
use crate::world::World;
use join::Joined;
use message::{Exchange, KeyValuePair};
use net::Net;
use node::{Input, Node};
use seed::Seeds;
use values::Values;

pub use message::Member;
pub use survey::Survey;

/// This process as a member of a cluster.
pub struct Gossip {
    me: Member,
    settings: Memberlist,
    seeds: Seeds,
    rejoin: Seeds,
    values: Values,
    inputs: mpsc::Sender<Input>,
    net: Arc<Net>,
    members: watch::Receiver<Vec<Member>>,
    /// How the first attempts to join have ended.
    joined: watch::Sender<Option<Joined>>,
    trouble: SharedThrottle,
}

/// The values of a member that does not talk to others yet. All keys are there before it does.
pub struct Silent {
    values: Values,
    changes: mpsc::Receiver<KeyValuePair>,
}

impl Silent {
    pub fn new(settings: &Memberlist) -> Self {
        let (sender, changes) = mpsc::channel(CHANGES_WAITING);
        let values = Values::new(sender, settings.left_ingesters_timeout.as_std());
        Self { values, changes }
    }

    /// A key that all members share.
    pub fn key<D: Desc>(&self, name: &str) -> Arc<dyn Store> {
        self.values.add::<D>(name)
    }

    /// Listens, and looks for others. Runs until `ended` is true.
    pub fn start(
        self,
        all: &RingSettings,
        world: &World,
        ended: &Arc<Watched<bool>>,
    ) -> Result<Arc<Gossip>, Error> {
        let settings = &all.memberlist;
        tell_unsupported(settings);
        let seeds =
            |key, texts: &[String]| Seeds::parse(key, texts, settings.bind_port, all.resolver);
        let rejoin = seeds("memberlist.rejoin_seed_nodes", &settings.rejoin_seed_nodes)?;
        let seeds = seeds("memberlist.join_members", &settings.join_members)?;
        let mut settings = settings.clone();
        if all.listens_anywhere {
            (settings.bind_port, settings.advertise_port) = (0, 0);
        }
        let settings = &settings;
        let net = Arc::new(Net::new(settings)?);
        let listeners = net::bind(settings)?;
        let bound = listeners.first().and_then(|first| first.local_addr().ok());
        let bound = bound.unwrap_or_else(|| ([0, 0, 0, 0], settings.bind_port).into());
        let me = Member {
            name: name(settings, &all.host),
            address: announced(settings, bound, &all.ring.instance_interface_names)?,
            generation: unix_nanos() / 1_000_000,
        };
        tracing::info!(name = me.name, address = %me.address, "gossip listens on {bound}");

        metrics::gossip_keys(self.values.key_count());
        let (members, seen) = watch::channel(Vec::new());
        let (inputs, packets) = mpsc::channel(PACKETS_WAITING);
        let gossip = Arc::new(Gossip {
            me: me.clone(),
            settings: settings.clone(),
            rejoin: if rejoin.is_empty() {
                seeds.clone()
            } else {
                rejoin
            },
            seeds,
            values: self.values,
            inputs,
            net: Arc::clone(&net),
            members: seen,
            joined: watch::Sender::new(None),
            trouble: SharedThrottle::per_minute(1),
        });
        let node = Node::new(
            me,
            settings,
            all.gossip_interval(),
            gossip.values.clone(),
            Arc::clone(&net),
            members,
        );
        world.spawn(Arc::clone(ended), node.run(packets, self.changes));
        for listener in listeners {
            let (of_packets, of_values) = (Arc::clone(&gossip), Arc::clone(&gossip));
            // If more come than can be handled, the protocol sends what matters again.
            let packet = move |packet| drop(of_packets.inputs.try_send(Input::Packet(packet)));
            let exchange = move |values| of_values.answer(&values);
            world.spawn(
                Arc::clone(ended),
                Arc::clone(&net).listen(listener, packet, exchange),
            );
        }
        let (joins, spreads) = (Arc::clone(&gossip), Arc::clone(&gossip));
        world.spawn(Arc::clone(ended), async move { joins.join().await });
        world.spawn(Arc::clone(ended), async move { spreads.spread().await });
        Ok(gossip)
    }
}

impl Gossip {
    /// The other members, and this one.
    pub fn members(&self) -> Vec<Member> {
        let mut members = self.members.borrow().clone();
        members.push(self.me.clone());
        members.cold_sort_by(|a, b| (&a.name, a.address).cmp(&(&b.name, b.address)));
        members
    }

    /// Gives the last changes to others, and tells them that this member goes.
    pub async fn leave(&self) {
        let time = self
            .settings
            .broadcast_timeout_for_local_updates_on_shutdown
            .as_std();
        let members = self.members.borrow().clone();
        let last = async {
            let mut told = 0;
            for member in members {
                told += usize::from(self.exchange(member.address).await.is_ok());
                if told == 2 {
                    break;
                }
            }
        };
        let _ = timeout(time, last).await;
        let (leave, left) = oneshot::channel();
        if self.inputs.send(Input::Leave(leave)).await.is_ok() {
            let _ = left.await;
            // The packets have a moment to go out.
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Gives all values to another member and takes its own. Says who it is.
    async fn exchange(&self, with: SocketAddr) -> Result<Member, String> {
        let pairs = self.values.pairs().map_err(|error| error.to_string())?;
        let answer = self
            .net
            .exchange(with, Exchange::new(&self.me, pairs))
            .await;
        let answer = answer.map_err(|error| error.to_string())?;
        self.take(&answer);
        answer
            .from()
            .ok_or_else(|| "the response does not identify its sender".to_owned())
    }

    fn answer(&self, values: &Exchange) -> Option<Exchange> {
        if values.from().as_ref() != Some(&self.me) {
            self.take(values);
        }
        Some(Exchange::new(&self.me, self.values.pairs().ok()?))
    }

    fn take(&self, values: &Exchange) {
        // What a new member learns at first is no news to others.
        let is_told = self.joined.borrow().is_some();
        for pair in &values.pairs {
            if let Err(error) = self.values.merge(pair, is_told) {
                self.trouble.log(|suppressed| {
                    tracing::warn!(
                        %error,
                        suppressed,
                        key = pair.key,
                        "failed to decode a gossiped value from {}; ignoring it",
                        values.name
                    );
                });
            }
        }
    }

    /// Exchanges all values with some member once in a while: what was lost on its way comes so. Ends when this member leaves.
    async fn spread(&self) {
        let pause = self.settings.pull_push_interval.as_std();
        let mut last = Instant::now();
        while !self.inputs.is_closed() {
            let is_off = pause.is_zero();
            sleep(if is_off {
                CLEANING
            } else {
                CLEANING.min(pause)
            })
            .await;
            self.values.drop_deleted();
            if !is_off && last.elapsed() >= pause {
                last = Instant::now();
                self.exchange_with_one().await;
            }
        }
    }

    async fn exchange_with_one(&self) {
        let one = {
            let members = self.members.borrow();
            let one = below(members.len() as u64) as usize;
            members.get(one).map(|member| member.address)
        };
        if let Some(address) = one
            && let Err(error) = self.exchange(address).await
        {
            tracing::debug!(%error, "push/pull sync with {address} failed");
        }
    }
}

/// Names what this gossip does not do.
fn tell_unsupported(settings: &Memberlist) {
    for (key, is_set) in [
        (
            "zone_aware_routing.enabled",
            settings.zone_aware_routing.enabled,
        ),
        (
            "propagation_delay_tracker.enabled",
            settings.propagation_delay_tracker.enabled,
        ),
    ] {
        if is_set {
            tracing::warn!("memberlist.{key} has no effect in Vivace; remove it");
        }
    }
}

fn name(settings: &Memberlist, host: &str) -> String {
    let name = match settings.node_name.as_str() {
        "" => host,
        name => name,
    };
    match settings.randomize_node_name {
        true => format!("{name}-{:08x}", below(1 << 32)),
        false => name.to_owned(),
    }
}

/// Where others reach this process.
fn announced(
    settings: &Memberlist,
    bound: SocketAddr,
    interfaces: &[String],
) -> Result<SocketAddr, Error> {
    let ip = match settings.advertise_addr.as_str() {
        "" if !bound.ip().is_unspecified() => bound.ip(),
        "" => {
            // The socket of 0.0.0.0 is an IPv6 one too: the configuration says which family is preferred.
            let prefers_v6 = settings
                .bind_addr
                .first()
                .is_some_and(|ip| ip.contains(':'));
            address::of_interfaces(interfaces, prefers_v6, settings)
        }
        address => address
            .trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .map_err(|error| {
                Error::setting("memberlist.advertise_addr", format!("{address:?}: {error}"))
            })?,
    };
    let default = Memberlist::default().advertise_port;
    let port = match settings.advertise_port {
        port if port == default || port == 0 => bound.port(),
        port => port,
    };
    Ok(SocketAddr::new(ip, port))
}
