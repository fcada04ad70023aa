//! Asks the seeds what they know, without becoming a member. For `vivace doctor`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::message::{Exchange, Member, MessageError};
use super::net::Net;
use super::seed::Seeds;
use super::{announced, name};
use crate::address::route_to_seeds;
use crate::desc::{Desc as _, Instance, InstanceState, RingDesc};
use crate::error::Error;
use crate::limits::SURVEYED_SEEDS;
use crate::settings::RingSettings;

/// What a process with some settings would advertise, and what its seeds answer.
#[derive(Debug)]
pub struct Survey {
    pub advertised: SocketAddr,
    /// The local address from which the first seed is reached that is not on loopback.
    pub route_source: Option<IpAddr>,
    /// The errors of the seeds whose names do not resolve.
    pub unresolved: Vec<String>,
    /// For each seed, the live stores in its ring.
    pub seeds: Vec<(SocketAddr, io::Result<Vec<Instance>>)>,
}

impl Survey {
    /// Sends no values, so the seeds keep nothing of it. `patience` is the time for each seed. May block for DNS.
    pub async fn take(all: &RingSettings, patience: Duration) -> Result<Self, Error> {
        let settings = &all.memberlist;
        let bound = settings.bind_addr.first();
        let bound = bound.and_then(|ip| ip.trim_matches(['[', ']']).parse::<IpAddr>().ok());
        let bound = SocketAddr::new(bound.unwrap_or([0, 0, 0, 0].into()), settings.bind_port);
        let me = Member {
            name: name(settings, &all.host),
            address: announced(settings, bound, &all.ring.instance_interface_names)?,
            generation: 0,
        };
        let key = "memberlist.join_members";
        let seeds = Seeds::parse(key, &settings.join_members, bound.port(), all.resolver)?;
        let (seeds, unresolved) = seeds.resolve().await;
        let net = Net::new(settings)?;
        let ring_key = format!("{}{}", all.ring.kvstore.prefix, RingDesc::KEY);
        let live_stores = async |seed: SocketAddr| -> io::Result<Vec<Instance>> {
            let answer = timeout(patience, net.exchange(seed, Exchange::new(&me, Vec::new())));
            let answer = answer.await?.map_err(|error| match error {
                MessageError::Io(error) => error,
                error => io::Error::other(error),
            })?;
            let mut instances = Vec::new();
            for pair in answer.pairs.iter().filter(|pair| pair.key == ring_key) {
                let ring = RingDesc::from_value(&pair.value).map_err(io::Error::other)?;
                instances.extend(ring.instances.into_values());
            }
            instances.retain(|instance| instance.state != InstanceState::Left);
            Ok(instances)
        };
        let asked = seeds.into_iter().take(SURVEYED_SEEDS);
        Ok(Self {
            advertised: me.address,
            route_source: route_to_seeds(settings, me.address.is_ipv6()),
            unresolved,
            seeds: join_all(asked.map(async |seed| (seed, live_stores(seed).await))).await,
        })
    }
}
