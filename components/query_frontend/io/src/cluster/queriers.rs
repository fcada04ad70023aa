//! The queriers of a front end. They know it by its name (`querier.frontend_worker.frontend_address`) and tell it of themselves again and
//! again; it asks them on a connection of its own.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use vivace_shards::Class;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::peer::{Connection, ConnectionOptions};
use vivace_shards::time::Instant;
use vivace_shards::tls::Client;

/// The gRPC method that queriers call.
pub const JOIN: &str = "/vivace.QueryFrontend/Join";
/// Who has not been heard of for so long is asked no more. Queriers call three times as often.
const SILENCE: Duration = Duration::from_secs(9);
/// Queriers of one front end.
const QUERIERS_MOST: usize = 1024;

/// What a querier says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joining {
    /// Where it is asked. The address is that which the call comes from, unless it names one.
    pub address: Option<IpAddr>,
    pub port: u16,
    /// It stops: nobody should ask it any more.
    pub leaves: bool,
}

impl Joining {
    /// The version, what it is about to do, its port, and its address if it names one.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![1, u8::from(self.leaves)];
        bytes.extend(self.port.to_be_bytes());
        match self.address {
            Some(IpAddr::V4(address)) => bytes.extend(address.octets()),
            Some(IpAddr::V6(address)) => bytes.extend(address.octets()),
            None => {}
        }
        bytes.into()
    }

    pub fn decode(message: &[u8]) -> Result<Self, Status> {
        let refused = |code, why: &str| Status::new(code, why);
        let (&version, rest) = message
            .split_first()
            .ok_or_else(|| refused(Code::InvalidArgument, "empty querier registration message"))?;
        if version != 1 {
            let why =
                format!("unsupported querier registration version {version}; supported: version 1");
            return Err(refused(Code::Unimplemented, &why));
        }
        let damaged = || {
            refused(
                Code::InvalidArgument,
                "malformed querier registration message",
            )
        };
        let (head, address) = rest.split_at_checked(3).ok_or_else(damaged)?;
        let address = match address.len() {
            0 => None,
            4 => <[u8; 4]>::try_from(address).ok().map(IpAddr::from),
            16 => <[u8; 16]>::try_from(address).ok().map(IpAddr::from),
            _ => return Err(damaged()),
        };
        Ok(Self {
            address,
            port: u16::from_be_bytes([head[1], head[2]]),
            leaves: head[0] != 0,
        })
    }
}

/// Those that can be asked, for all shards of a front end.
#[derive(Debug, Default)]
pub struct Joined(Mutex<BTreeMap<SocketAddr, Instant>>);

impl Joined {
    /// A querier has called from this address.
    pub fn heard(&self, from: IpAddr, joining: &Joining) -> Result<(), Status> {
        let querier = SocketAddr::new(joining.address.unwrap_or(from), joining.port);
        let mut all = self.all();
        let now = Instant::now();
        all.retain(|_, heard| now - *heard < SILENCE);
        if joining.leaves {
            if all.remove(&querier).is_some() {
                tracing::info!(msg = "querier disconnected", %querier);
            }
            return Ok(());
        }
        if !all.contains_key(&querier) {
            if all.len() >= QUERIERS_MOST {
                let why = format!(
                    "this query frontend has reached its limit of {QUERIERS_MOST} queriers"
                );
                return Err(Status::new(Code::ResourceExhausted, why));
            }
            tracing::info!(msg = "querier connected", %querier);
        }
        all.insert(querier, now);
        Ok(())
    }

    fn all(&self) -> std::sync::MutexGuard<'_, BTreeMap<SocketAddr, Instant>> {
        // The map is whole between any two statements.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A querier does not answer: it is asked no more until it calls again.
    pub fn lost(&self, querier: SocketAddr) {
        if self.all().remove(&querier).is_some() {
            tracing::warn!(msg = "querier is unreachable; sending it no jobs until it reconnects", %querier);
        }
    }

    /// Those that have been heard of lately, in their order.
    pub fn now(&self) -> Vec<SocketAddr> {
        let now = Instant::now();
        let all = self.all();
        let alive = all.iter().filter(|(_, heard)| now - **heard < SILENCE);
        alive.map(|(querier, _)| *querier).collect()
    }
}

/// The connections of one shard to other processes, made when they are needed.
pub struct Connections {
    options: ConnectionOptions,
    /// None: clear text.
    tls: Option<Client>,
    open: RefCell<HashMap<SocketAddr, (Connection, Instant)>>,
    next: Cell<usize>,
}

/// Others can be asked instead.
const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// A connection that nobody has used for so long is given up.
const UNUSED: Duration = Duration::from_secs(300);

impl Connections {
    pub fn new(class: Class, tls: Option<Client>) -> Self {
        Self {
            tls,
            options: ConnectionOptions {
                connect_wait: CONNECT_WAIT,
                ..ConnectionOptions::new(class)
            },
            open: RefCell::default(),
            next: Cell::new(vivace_shards::shard_id()),
        }
    }

    /// `host`: the name that it goes by, if it has one.
    pub fn to(&self, peer: SocketAddr, host: Option<&str>) -> Connection {
        let mut open = self.open.borrow_mut();
        let now = Instant::now();
        if let Some((connection, used)) = open.get_mut(&peer) {
            *used = now;
            return connection.clone();
        }
        open.retain(|_, (_, used)| now - *used < UNUSED);
        let tls = self.tls.as_ref().map(|tls| {
            let name = host.and_then(|host| tls.name_of(host).ok());
            let name = name.unwrap_or_else(|| tls.name_at(peer.ip()));
            (Arc::clone(&tls.config), name)
        });
        let options = ConnectionOptions {
            tls,
            ..self.options.clone()
        };
        let connection = Connection::new(peer, options);
        open.insert(peer, (connection.clone(), now));
        connection
    }

    /// The place in a list of so many whose turn it is. None: the list is empty.
    pub fn turn(&self, count: usize) -> Option<usize> {
        let next = self.next.get();
        self.next.set(next.wrapping_add(1));
        next.checked_rem(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_querier_says_is_understood() {
        for address in [None, Some([127, 0, 0, 1].into()), Some([7; 16].into())] {
            let joining = Joining {
                address,
                port: 9095,
                leaves: address.is_none(),
            };
            assert_eq!(Joining::decode(&joining.encode()).unwrap(), joining);
        }
        // What a release has sent stays readable.
        let stored = include_bytes!("../../../../../protocol/tests/wire/v1/joining");
        let joining = Joining {
            address: Some([127, 0, 0, 1].into()),
            port: 9095,
            leaves: true,
        };
        assert_eq!(Joining::decode(stored).unwrap(), joining);
        let why = |message: &[u8]| Joining::decode(message).unwrap_err().message;
        assert_eq!(why(&[]), "empty querier registration message");
        assert_eq!(
            why(&[2, 0, 0, 0]),
            "unsupported querier registration version 2; supported: version 1"
        );
        assert_eq!(why(&[1, 0, 0]), "malformed querier registration message");
        assert_eq!(
            why(&[1, 0, 0, 0, 1]),
            "malformed querier registration message"
        );
    }
}
