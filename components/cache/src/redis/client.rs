//! Ways to Redis: one server, a cluster, or the master that Sentinel names.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use ::redis::aio::MultiplexedConnection;
use ::redis::cluster::ClusterClient;
use ::redis::cluster_async::ClusterConnection;
use ::redis::sentinel::SentinelClient;
use ::redis::{
    AsyncConnectionConfig, Client as NodeClient, Cmd, ErrorKind, RedisError, RedisResult,
    ServerErrorKind, Value,
};
use tokio::sync::Mutex;
use vivace_config::blocks::cache::Redis;

use super::access::{Access, Kind};
use crate::error::{Error, Failure};
use crate::limits::REDIS_CONNECT;

pub struct Client {
    way: Way,
    /// For a single name that turns out to be that of a cluster.
    cluster: Option<ClusterClient>,
    /// Relaxed: `cluster` never changes, and a stale value costs one more redirection.
    is_cluster: AtomicBool,
}

enum Way {
    Node(NodeClient),
    Cluster(ClusterClient),
    /// It remembers which Sentinel has answered.
    Sentinel(Mutex<SentinelClient>),
}

impl Client {
    /// `key` is that of the section.
    pub fn new(key: &str, of: &Redis) -> Result<Self, Error> {
        let access = Access::new(key, of)?;
        let way = match access.kind() {
            Kind::Node => access.node().map(Way::Node),
            Kind::Cluster => access.cluster().map(Way::Cluster),
            Kind::Sentinel => access
                .sentinel()
                .map(|client| Way::Sentinel(Mutex::new(client))),
        };
        let may_be_cluster = access.kind() == Kind::Node && !of.single_node && of.db == 0;
        let cluster = may_be_cluster.then(|| access.cluster()).transpose();
        let refused =
            |error: RedisError| Error::setting(format!("{key}.endpoint"), error.to_string());
        Ok(Self {
            way: way.map_err(refused)?,
            cluster: cluster.map_err(refused)?,
            is_cluster: AtomicBool::new(false),
        })
    }

    pub async fn connect(&self) -> Result<Connection, Failure> {
        let connected = self.try_connect().await;
        connected.map_err(|error| Failure::Io(format!("cannot connect: {error}")))
    }

    async fn try_connect(&self) -> RedisResult<Connection> {
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(REDIS_CONNECT))
            // Whoever asks has a time of their own.
            .set_response_timeout(None);
        let cluster = self
            .cluster
            .as_ref()
            .filter(|_| self.is_cluster.load(Relaxed));
        match (&self.way, cluster) {
            (_, Some(cluster)) | (Way::Cluster(cluster), None) => {
                Ok(Connection::Cluster(cluster.get_async_connection().await?))
            }
            (Way::Node(client), None) => Ok(Connection::Node(
                client
                    .get_multiplexed_async_connection_with_config(&config)
                    .await?,
            )),
            (Way::Sentinel(client), None) => {
                let mut client = client.lock().await;
                let connection = client.get_async_connection_with_config(&config).await?;
                Ok(Connection::Node(connection))
            }
        }
    }

    /// What an error of a connection means.
    pub fn failure(&self, error: &RedisError) -> Failure {
        match error.kind() {
            // The next connection is to the cluster.
            ErrorKind::Server(ServerErrorKind::Moved) if self.cluster.is_some() => {
                self.is_cluster.store(true, Relaxed);
                Failure::Closed
            }
            // Sentinel knows the new master.
            ErrorKind::Server(ServerErrorKind::ReadOnly)
                if matches!(self.way, Way::Sentinel(_)) =>
            {
                Failure::Closed
            }
            ErrorKind::Server(_) | ErrorKind::Extension => Failure::Refused(error.to_string()),
            _ if error.is_connection_dropped() => Failure::Closed,
            _ => Failure::Io(error.to_string()),
        }
    }
}

/// Clones share it, and many requests may be under way.
#[derive(Clone)]
pub enum Connection {
    Node(MultiplexedConnection),
    Cluster(ClusterConnection),
}

impl Connection {
    /// Whether it mends itself, and the requests of others should not suffer for one that has failed.
    pub fn is_clusters(&self) -> bool {
        matches!(self, Self::Cluster(_))
    }

    pub async fn query(&mut self, command: &Cmd) -> RedisResult<Value> {
        match self {
            Self::Node(connection) => command.query_async(connection).await,
            Self::Cluster(connection) => command.query_async(connection).await,
        }
    }
}
