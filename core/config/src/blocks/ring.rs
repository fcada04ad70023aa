//! Rings and the stores that they are kept in (configuration.md §11).

use super::tls::SwitchedTls;
use crate::block::{block, choice};
use crate::effect::{refused, why};
use crate::types::{Csv, Duration, Secret, hours, mins, secs};

choice! {
    /// Where a ring is kept.
    pub enum KvStoreKind {
        Memberlist = "memberlist",
        Consul = "consul",
        Etcd = "etcd",
        InMemory = "inmemory",
        Multi = "multi",
        /// No ring.
        Unset = "",
    }
}

block! {
    /// A Consul agent.
    pub struct Consul {
        /// Address of the Consul agent, as host:port.
        host: String = "localhost:8500".into();
        /// ACL token for Consul.
        acl_token: Secret;
        /// Timeout of requests to Consul.
        http_client_timeout: Duration = secs(20);
        /// Use consistent reads, which go through the Consul leader.
        consistent_reads: bool;
        /// Maximum watch requests per second. 0 means no limit.
        watch_rate_limit: f64 = 1.0;
        /// Burst size of `watch_rate_limit`.
        watch_burst_size: u32 = 1;
        /// Delay between retries of a compare-and-swap.
        cas_retry_delay: Duration = secs(1);
    }
}

block! {
    /// An etcd cluster.
    pub struct Etcd {
        /// etcd endpoints, as host:port.
        endpoints: Csv;
        /// Timeout for connecting to etcd.
        dial_timeout: Duration = secs(10);
        /// Maximum number of attempts of an etcd operation.
        max_retries: u32 = 10;
        #[effect(refused(why::CLIENT_LIBRARY).keys("tls_server_name tls_cipher_suites"))]
        [inline] tls: SwitchedTls;
        /// Username for etcd.
        username: String;
        /// Password for etcd.
        password: Secret;
    }
}

block! {
    /// Two stores, one mirrored to the other, to move from one to the next.
    pub struct MultiStore {
        /// Store that the `multi` backend reads and writes. Changing it needs a restart.
        primary: String;
        /// Store that the `multi` backend mirrors writes to.
        secondary: String;
        /// Mirror writes to the secondary store.
        mirror_enabled: bool;
        /// Timeout of a mirrored write.
        mirror_timeout: Duration = secs(2);
    }
}

block! {
    /// Where a ring is kept.
    pub struct KvStore {
        /// Key-value store that holds the ring.
        store: KvStoreKind;
        /// Prefix of the keys in the store.
        prefix: String = "collectors/".into();
        consul: Consul;
        etcd: Etcd;
        multi: MultiStore;
    }
}

block! {
    /// This process as a member of a ring.
    pub struct Ring {
        kvstore: KvStore;
        /// How often this instance sends a heartbeat to the ring.
        heartbeat_period: Duration = secs(5);
        /// An instance without a heartbeat for this long is unhealthy. After twice this time it is removed from the ring.
        heartbeat_timeout: Duration = mins(1);
        /// Instance ID in the ring. Empty means the hostname. The ID of a live store must end with its partition number.
        instance_id: String;
        /// Network interfaces to take the advertised address from.
        instance_interface_names: Csv = Csv::of(&["eth0", "en0"]);
        /// Address advertised in the ring. Empty uses `server.grpc_listen_address` if that is one IP address, else `instance_interface_names`.
        instance_addr: String;
        /// Port advertised in the ring. 0 means the gRPC listen port.
        instance_port: u16;
        /// Allow advertising an IPv6 address.
        enable_inet6: bool;
        /// Availability zone of this instance.
        instance_zone: String;
    }
}

block! {
    /// The ring of backend workers.
    pub struct WorkerRing {
        [inline] ring: Ring = Ring {
            kvstore: KvStore { store: KvStoreKind::Unset, ..KvStore::default() },
            ..Ring::default()
        };
        /// Least time for which the ring must not have changed before work starts.
        wait_stability_min_duration: Duration = mins(1);
        /// Longest wait for that.
        wait_stability_max_duration: Duration = mins(5);
        /// Longest wait to be an active member.
        wait_active_instance_timeout: Duration = mins(10);
    }
}

block! {
    /// The ring of the ingest log's partitions.
    pub struct PartitionRing {
        kvstore: KvStore;
        /// Number of owners that a pending partition needs to become active.
        min_partition_owners_count: u32 = 1;
        /// How long a pending partition must have had those owners to become active.
        min_partition_owners_duration: Duration = secs(10);
        /// How long a partition stays inactive and without owners before it is removed from the ring. 0 means never.
        delete_inactive_partition_after: Duration = hours(13);
    }
}
