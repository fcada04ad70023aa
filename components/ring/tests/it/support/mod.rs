//! Rings as several processes have them, and what they log.

pub mod consul;
pub mod etcd;

use std::io::Write;
use std::sync::{Arc, Mutex, OnceLock};

use vivace_config::blocks::ring::KvStoreKind;
use vivace_config::types::{Duration as Pause, millis, secs};
use vivace_config::{Config, types::Csv};
use vivace_ring::{Instance, RingSettings, Rings};

pub type Error = Box<dyn std::error::Error + Send + Sync>;
pub type Result<T = ()> = std::result::Result<T, Error>;

/// Settings of a process that joins through these members, with short times.
pub fn settings(store: KvStoreKind, join: &[&str]) -> RingSettings {
    let mut settings = RingSettings::new(&Config::default(), "host");
    settings.ring.kvstore.store = store;
    settings.partition_ring.kvstore.store = store;
    settings.ring.heartbeat_period = millis(200);
    settings.ring.heartbeat_timeout = secs(2);
    settings.partition_ring.min_partition_owners_duration = Pause::ZERO;
    let gossip = &mut settings.memberlist;
    gossip.bind_addr = Csv::of(&["127.0.0.1"]);
    gossip.bind_port = 0;
    gossip.join_members = Csv::of(join);
    gossip.gossip_interval = millis(100);
    gossip.pull_push_interval = millis(500);
    gossip.min_join_backoff = millis(200);
    gossip.max_join_backoff = millis(500);
    settings
}

/// The gossip's own address, as long as it is the only member.
pub fn address(rings: &Rings) -> String {
    let members = rings.members().unwrap_or_default();
    members
        .first()
        .map(|me| me.address.to_string())
        .unwrap_or_default()
}

pub fn live_store(id: &str, port: u16) -> Instance {
    Instance::new(id, format!("127.0.0.1:{port}"), "zone-a")
}

/// The ids of the live stores that a process sees.
pub fn ids(rings: &Rings) -> Vec<String> {
    rings
        .instances()
        .iter()
        .map(|instance| instance.id.clone())
        .collect()
}

/// Everything that this test program has logged.
#[derive(Clone, Default)]
pub struct Logs(Arc<Mutex<Vec<u8>>>);

impl Write for Logs {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0
            .lock()
            .map_err(|_| std::io::Error::other("poisoned"))?
            .extend(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Logs {
    /// The logs from the first call on.
    pub fn all() -> &'static Self {
        static LOGS: OnceLock<Logs> = OnceLock::new();
        LOGS.get_or_init(|| {
            let logs = Logs::default();
            let writer = logs.clone();
            tracing_subscriber::fmt()
                .with_ansi(false)
                .with_writer(move || writer.clone())
                .init();
            logs
        })
    }

    /// Whether some line has all of these.
    pub fn have(&self, parts: &[&str]) -> bool {
        let Ok(logs) = self.0.lock() else {
            return false;
        };
        let text = String::from_utf8_lossy(&logs);
        text.lines()
            .any(|line| parts.iter().all(|part| line.contains(part)))
    }
}
