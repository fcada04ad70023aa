//! Moves the producer, the consumers and the clients of consumer groups away from a deposed or dead broker.
//!
//! Such a broker goes on naming itself as leader and as group coordinator, and librdkafka asks the broker that it has used last. The
//! other brokers omit it from their metadata, and a client that gets one such response drops it and looks for its coordinator again.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use vivace_shards::side;

use super::Cluster;
use super::native::admin;
use crate::leader_check::BrokerId;
use crate::limits::FOLLOWER_TIMEOUT;

pub trait RefreshMetadata: Send + Sync {
    /// Blocks. A failure is ignored, since the next leader check repeats the request.
    fn refresh_metadata(&self, topic: &str, broker: BrokerId);
}

impl<C: ConsumerContext> RefreshMetadata for BaseConsumer<C> {
    fn refresh_metadata(&self, topic: &str, broker: BrokerId) {
        let _ = admin::replicas(self.client(), topic, Some(broker), FOLLOWER_TIMEOUT);
    }
}

/// The clients that the leader check does not use.
#[derive(Default)]
pub struct OtherClients {
    clients: Mutex<Vec<Weak<dyn RefreshMetadata>>>,
    /// Held during a refresh, so that refreshes take one thread of the side runtime at most.
    refreshing: Arc<tokio::sync::Mutex<()>>,
}

impl OtherClients {
    pub fn add<T: RefreshMetadata + 'static>(&self, client: Weak<T>) {
        // Every change leaves the list valid.
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        clients.retain(|client| client.strong_count() > 0);
        clients.push(client);
    }
}

impl Cluster {
    /// Has each of the other clients read the metadata of a broker, in the background.
    pub fn refresh_other_clients(&self, broker: BrokerId) {
        let OtherClients {
            clients,
            refreshing,
        } = &*self.other_clients;
        let (Ok(turn), Ok(side)) = (Arc::clone(refreshing).try_lock_owned(), side::handle()) else {
            return;
        };
        let clients = (clients.lock().unwrap_or_else(PoisonError::into_inner)).clone();
        let settings = Arc::clone(&self.settings);
        side.spawn_blocking(move || {
            let _turn = turn;
            for client in clients.iter().filter_map(Weak::upgrade) {
                client.refresh_metadata(&settings.topic, broker);
            }
        });
    }
}
