//! What the rings of a process are made from.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use vivace_config::Config;
use vivace_config::blocks::memberlist::Memberlist;
use vivace_config::blocks::ring::{KvStore, KvStoreKind, PartitionRing, Ring};
use vivace_config::blocks::tenant_limits::RateStrategy;
use vivace_shards::dns::Resolver;

use crate::address::of_interfaces;
use crate::desc::{Desc, Instance, RingDesc};
use crate::error::Error;
use crate::gossip::{Gossip, Silent};
use crate::lifecycle::Rules;
use crate::limits::{GOSSIP_ROUNDS_PER_TIMEOUT, HEARTBEATS_PER_TIMEOUT};
use crate::shared::Distributors;
use crate::store::Store;
use crate::store::consul::Consul;
use crate::store::etcd::Etcd;
use crate::store::memory::Memory;
use crate::store::multi::Multi;
use crate::watched::Watched;
use crate::world::World;

/// The settings of both rings. Clones share what is kept `inmemory`.
#[derive(Clone, Debug)]
pub struct RingSettings {
    pub memberlist: Memberlist,
    /// `live_store.ring`.
    pub ring: Ring,
    /// `live_store.partition_ring`.
    pub partition_ring: PartitionRing,
    pub remove_owner_on_shutdown: bool,
    /// `distributor.ring`.
    pub distributors: Ring,
    /// Its key in the store: `distributor.override_ring_key`.
    pub distributors_key: String,
    /// This process is one of several distributors that share out the limits of rates.
    pub is_distributor: bool,
    /// This process shows the rings in pages and metrics, and works without them.
    pub is_observer: bool,
    /// For the names in `join_members`.
    pub resolver: Resolver,
    /// The name of the machine.
    pub host: String,
    /// The port that queriers ask live stores on.
    pub grpc_port: u16,
    /// `server.grpc_listen_address`, if it is one IP address.
    pub(crate) grpc_address: Option<IpAddr>,
    /// Gossip listens on any free port in place of `memberlist.bind_port`.
    pub(crate) listens_anywhere: bool,
    pub(crate) memory: Memory,
}

fn parse_ip(text: &str) -> Option<IpAddr> {
    text.trim_matches(['[', ']']).parse().ok()
}

impl RingSettings {
    /// `host` is the name of the machine.
    pub fn new(config: &Config, host: &str) -> Self {
        let live_store = &config.live_store;
        Self {
            memberlist: config.memberlist.clone(),
            ring: live_store.ring.clone(),
            partition_ring: live_store.partition_ring.clone(),
            remove_owner_on_shutdown: live_store.remove_owner_on_shutdown,
            distributors: config.distributor.ring.clone(),
            distributors_key: config.distributor.override_ring_key.clone(),
            is_distributor: (matches!(config.target.as_str(), "distributor" | "sampler-gateway")
                || config.is_scalable_single_binary())
                && config.overrides.defaults.ingestion.rate_strategy == RateStrategy::Global,
            is_observer: config.target == "querier"
                || config.target.starts_with("metrics-generator"),
            resolver: Resolver::default(),
            host: host.to_owned(),
            grpc_port: config.server.grpc_listen_port,
            grpc_address: parse_ip(&config.server.grpc_listen_address)
                .filter(|ip| !ip.is_unspecified()),
            listens_anywhere: false,
            memory: Memory::default(),
        }
    }

    /// These, with what others keep `inmemory`.
    #[cfg(feature = "sim")]
    pub(crate) fn sharing(self, others: &Self) -> Self {
        let memory = others.memory.clone();
        Self { memory, ..self }
    }

    /// This process as a live store.
    pub fn instance(&self) -> Instance {
        self.member_of(&self.ring)
    }

    fn member_of(&self, ring: &Ring) -> Instance {
        let id = match ring.instance_id.as_str() {
            "" => &self.host,
            id => id,
        };
        let host = match ring.instance_addr.as_str() {
            "" => self.own_address(ring).to_string(),
            address => address.to_owned(),
        };
        let port = match ring.instance_port {
            0 => self.grpc_port,
            port => port,
        };
        let address = match host.contains(':') && !host.starts_with('[') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        };
        Instance::new(id, address, &ring.instance_zone)
    }

    /// The address of the gRPC listener, else that of an interface. A loopback address serves only a cluster that gossips on one: otherwise
    /// a sidecar may forward to it.
    fn own_address(&self, ring: &Ring) -> IpAddr {
        let gossip = self
            .memberlist
            .bind_addr
            .first()
            .and_then(|one| parse_ip(one));
        let is_one_host = gossip.is_some_and(|ip| ip.is_loopback());
        (self
            .grpc_address
            .filter(|ip| is_one_host || !ip.is_loopback()))
        .unwrap_or_else(|| {
            of_interfaces(
                &ring.instance_interface_names,
                ring.enable_inet6,
                &self.memberlist,
            )
        })
    }

    /// These, with rings that no other process sees.
    pub(crate) fn in_memory(mut self) -> Self {
        self.ring.kvstore.store = KvStoreKind::InMemory;
        self.partition_ring.kvstore.store = KvStoreKind::InMemory;
        self.distributors.kvstore.store = KvStoreKind::InMemory;
        self
    }

    /// `memberlist.gossip_interval`, or less where a heartbeat would not reach all members well within its timeout.
    pub(crate) fn gossip_interval(&self) -> Duration {
        let timeouts = [&self.ring, &self.distributors].map(|ring| ring.heartbeat_timeout.as_std());
        let timeouts = timeouts.into_iter().filter(|timeout| !timeout.is_zero());
        let longest = timeouts.map(|timeout| timeout / GOSSIP_ROUNDS_PER_TIMEOUT);
        longest.fold(self.memberlist.gossip_interval.as_std(), Duration::min)
    }

    pub(crate) fn rules(&self) -> Rules {
        let ring = &self.partition_ring;
        Rules {
            owners: ring.min_partition_owners_count as usize,
            owned_for: ring.min_partition_owners_duration.as_std(),
            delete_after: ring.delete_inactive_partition_after.as_std(),
        }
    }
}

/// `heartbeat_period`, or less where a healthy instance would time out between two heartbeats.
pub fn heartbeat_period(ring: &Ring) -> Duration {
    let period = ring.heartbeat_period.as_std();
    match ring.heartbeat_timeout.as_std() {
        Duration::ZERO => period,
        timeout => period.min(timeout / HEARTBEATS_PER_TIMEOUT),
    }
}

/// The stores of a process.
pub struct Stores<'a> {
    settings: &'a RingSettings,
    /// There as soon as a ring needs it.
    gossip: Option<Silent>,
}

impl<'a> Stores<'a> {
    pub fn new(settings: &'a RingSettings) -> Self {
        Self {
            settings,
            gossip: None,
        }
    }

    /// Begins to gossip, if a ring needs it.
    pub fn start(
        self,
        world: &World,
        ended: &Arc<Watched<bool>>,
    ) -> Result<Option<Arc<Gossip>>, Error> {
        let start = |silent: Silent| silent.start(self.settings, world, ended);
        self.gossip.map(start).transpose()
    }

    /// The ring of distributors, if this process is one that shares out the limits of rates. Others pass on what they hear of it: else gossip
    /// would hardly reach those that need it.
    pub fn distributors(&mut self, world: &World) -> Result<Option<Distributors>, Error> {
        let settings = self.settings;
        let (ring, name) = (&settings.distributors, &settings.distributors_key);
        if !settings.is_distributor {
            if let (Some(gossip), KvStoreKind::Memberlist) = (&self.gossip, ring.kvstore.store) {
                gossip.key::<RingDesc>(&format!("{}{name}", ring.kvstore.prefix));
            }
            return Ok(None);
        }
        let store = self.named::<RingDesc>("distributor.ring.kvstore", &ring.kvstore, name)?;
        let times = [heartbeat_period(ring), ring.heartbeat_timeout.as_std()];
        let me = settings.member_of(ring);
        Ok(Some(Distributors::new(store, world, me, times)))
    }

    /// The store of a ring. `key` is that of its settings, for errors.
    pub fn open<D: Desc>(&mut self, key: &str, kv: &KvStore) -> Result<Arc<dyn Store>, Error> {
        self.named::<D>(key, kv, D::KEY)
    }

    fn named<D: Desc>(
        &mut self,
        key: &str,
        kv: &KvStore,
        ring: &str,
    ) -> Result<Arc<dyn Store>, Error> {
        let name = &format!("{}{ring}", kv.prefix);
        if kv.store != KvStoreKind::Multi {
            return self.one::<D>(key, kv, kv.store, name);
        }
        let kind = |name: &str, text: &str| {
            let kinds = [
                KvStoreKind::Memberlist,
                KvStoreKind::Consul,
                KvStoreKind::Etcd,
                KvStoreKind::InMemory,
            ];
            let found = kinds.into_iter().find(|kind| kind.as_str() == text);
            let why = || format!("{text:?} is not one of memberlist, consul, etcd and inmemory");
            found.ok_or_else(|| Error::setting(format!("{key}.multi.{name}"), why()))
        };
        let primary = kind("primary", &kv.multi.primary)?;
        let secondary = kind("secondary", &kv.multi.secondary)?;
        if primary == secondary {
            let why = "must differ from the primary store";
            return Err(Error::setting(format!("{key}.multi.secondary"), why));
        }
        let primary = self.one::<D>(key, kv, primary, name)?;
        if !kv.multi.mirror_enabled {
            return Ok(primary);
        }
        let secondary = self.one::<D>(key, kv, secondary, name)?;
        let timeout = kv.multi.mirror_timeout.as_std();
        Ok(Arc::new(Multi::new(primary, secondary, timeout)))
    }

    fn one<D: Desc>(
        &mut self,
        key: &str,
        kv: &KvStore,
        kind: KvStoreKind,
        name: &str,
    ) -> Result<Arc<dyn Store>, Error> {
        Ok(match kind {
            KvStoreKind::Memberlist => {
                let silent = || Silent::new(&self.settings.memberlist);
                self.gossip.get_or_insert_with(silent).key::<D>(name)
            }
            KvStoreKind::Consul => {
                Arc::new(Consul::new(&format!("{key}.consul"), &kv.consul, name)?)
            }
            KvStoreKind::Etcd => Arc::new(Etcd::new(&format!("{key}.etcd"), &kv.etcd, name)?),
            KvStoreKind::InMemory => Arc::new(self.settings.memory.key(name)),
            KvStoreKind::Multi | KvStoreKind::Unset => {
                let why = "is required: memberlist, consul, etcd, inmemory or multi";
                return Err(Error::setting(format!("{key}.store"), why));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    #[test]
    fn a_short_heartbeat_timeout_speeds_up_heartbeats_and_gossip() {
        let mut settings = RingSettings::new(&Config::default(), "host");
        for (timeout, want) in [(60, [5000, 1000]), (0, [5000, 1000]), (5, [1250, 250])] {
            settings.ring.heartbeat_timeout = vivace_config::types::secs(timeout);
            let times = [heartbeat_period(&settings.ring), settings.gossip_interval()];
            assert_eq!(times.map(|time| time.as_millis()), want);
        }
    }

    #[test]
    fn this_process_as_a_live_store() {
        let mut settings = RingSettings::new(&Config::default(), "tempo-live-store-3");
        let me = settings.instance();
        assert_eq!(
            (me.id.as_str(), me.partition()),
            ("tempo-live-store-3", Some(3))
        );
        let address: SocketAddr = me.address.parse().unwrap();
        assert!(
            !address.ip().is_unspecified() && address.port() == 9095,
            "{address}"
        );

        settings.ring.instance_id = "live-store-zone-a-7".into();
        settings.ring.instance_zone = "zone-a".into();
        settings.ring.instance_port = 7;
        for (configured, announced) in [("tempo", "tempo:7"), ("fd00::1", "[fd00::1]:7")] {
            settings.ring.instance_addr = configured.into();
            let me = settings.instance();
            assert_eq!(
                (me.address.as_str(), me.zone.as_str()),
                (announced, "zone-a")
            );
            assert_eq!(me.partition(), Some(7));
        }
    }

    #[test]
    fn the_listen_address_is_announced() {
        let announced = |listening: &str, gossip: &str| {
            let mut config = Config::default();
            config.server.grpc_listen_address = listening.into();
            config.memberlist.bind_addr = vivace_config::types::Csv(vec![gossip.into()]);
            RingSettings::new(&config, "live-store-0")
                .instance()
                .address
        };
        assert_eq!(announced("10.1.2.3", "0.0.0.0"), "10.1.2.3:9095");
        assert_eq!(announced("[fd00::1]", "0.0.0.0"), "[fd00::1]:9095");
        assert_eq!(announced("127.0.0.9", "127.0.0.1"), "127.0.0.9:9095");
        let of_interface = announced("", "0.0.0.0");
        assert_eq!(announced("0.0.0.0", "0.0.0.0"), of_interface);
        assert_eq!(announced("127.0.0.9", "0.0.0.0"), of_interface);
    }
}
