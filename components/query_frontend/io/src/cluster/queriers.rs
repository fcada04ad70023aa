//! The queriers of a front end. They know it by its name (`querier.frontend_worker.frontend_address`) and tell it of themselves again and
//! again; it asks them on a connection of its own.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use vivace_messages::peer_error::{is_unknown_request, understood};
use vivace_protocol::internal::{Gaps, Request, wire};
use vivace_querier_io::JoinMessage;
use vivace_shards::Class;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::peer::{Connection, ConnectionOptions, RemoteError};
use vivace_shards::time::Instant;
use vivace_shards::tls::Client;

use super::peer_request::{HiddenSetTransfer, PeerRequest};

/// Who has not been heard of for so long is asked no more. Queriers call three times as often.
const SILENCE: Duration = Duration::from_secs(9);
/// Queriers of one front end.
const QUERIERS_MOST: usize = 1024;

/// Those that can be asked, for all shards of a front end.
#[derive(Debug, Default)]
pub struct Joined(Mutex<BTreeMap<SocketAddr, Instant>>);

impl Joined {
    /// A querier has called from this address.
    pub fn heard(&self, from: IpAddr, joining: &JoinMessage) -> Result<(), Status> {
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
    /// The protocol level that each peer has announced, and when.
    levels: RefCell<HashMap<SocketAddr, (u32, Instant)>>,
    transfers: RefCell<HashMap<SocketAddr, Rc<HiddenSetTransfer>>>,
    next: Cell<usize>,
}

/// Others can be asked instead.
const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// A connection that nobody has used for so long is given up.
const UNUSED: Duration = Duration::from_secs(300);
/// A peer of an earlier release is asked for its level again after this time.
const LEVEL_TTL: Duration = Duration::from_secs(10);

impl Connections {
    pub fn new(class: Class, tls: Option<Client>) -> Self {
        Self {
            tls,
            options: ConnectionOptions {
                connect_wait: CONNECT_WAIT,
                ..ConnectionOptions::new(class)
            },
            open: RefCell::default(),
            levels: RefCell::default(),
            transfers: RefCell::default(),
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
        self.levels
            .borrow_mut()
            .retain(|peer, _| open.contains_key(peer));
        self.transfers
            .borrow_mut()
            .retain(|peer, _| open.contains_key(peer));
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

    /// Drops the connection to a peer, so that the next one starts without its backoff.
    pub(crate) fn reset(&self, peer: SocketAddr) {
        self.open.borrow_mut().remove(&peer);
    }

    /// Sends an encoded [`Request`] of some level, unless the peer has announced a lower one. Returns the answer and what it lacks.
    pub(crate) async fn ask(
        &self,
        peer: SocketAddr,
        host: Option<&str>,
        request: &PeerRequest,
    ) -> Result<(Bytes, Gaps), RemoteError> {
        let connection = self.to(peer, host);
        let level = match request.level {
            0 => 0,
            needed => self.level_of(&connection, needed).await?,
        };
        let answer = match &request.hidden {
            None if level >= request.level => connection.ask(request.message.clone()).await,
            Some(hidden) if level >= request.level => {
                let transfer = Rc::clone(self.transfers.borrow_mut().entry(peer).or_default());
                hidden.ask(&connection, &transfer, &request.message).await
            }
            Some(hidden) if level >= hidden.inline.level() => hidden.ask_inline(&connection).await,
            _ => {
                let status = Status::new(Code::InvalidArgument, "it runs an earlier release");
                return Err(RemoteError::Failed { peer, status });
            }
        };
        if answer.as_ref().is_err_and(is_unknown_request) {
            // It has been rolled back.
            self.levels.borrow_mut().remove(&peer);
            if let Some(hidden) = request.hidden.as_ref().filter(|_| level >= request.level) {
                return understood(peer, &hidden.ask_inline(&connection).await?);
            }
        }
        understood(peer, &answer?)
    }

    async fn level_of(&self, connection: &Connection, needed: u32) -> Result<u32, RemoteError> {
        let known = self.levels.borrow().get(&connection.peer()).copied();
        if let Some((level, _)) =
            known.filter(|(level, at)| *level >= needed || at.elapsed() < LEVEL_TTL)
        {
            return Ok(level);
        }
        let request = wire::encode_request(&Request::Level).unwrap_or_default();
        let level = match connection.ask(request).await {
            Ok(answer) => wire::decode_level(&answer).unwrap_or(0),
            Err(error) if is_unknown_request(&error) => 0,
            Err(error) => return Err(error),
        };
        self.levels
            .borrow_mut()
            .insert(connection.peer(), (level, Instant::now()));
        Ok(level)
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
    use std::rc::Rc;

    use vivace_config::Config;
    use vivace_querier_io::{JOIN, register};
    use vivace_shards::grpc::{Call, Server};
    use vivace_shards::http::{Router, ServerOptions, serve};
    use vivace_shards::net::{ListenOptions, TcpListener};
    use vivace_shards::shutdown::Signal;
    use vivace_shards::sim::Sim;
    use vivace_shards::spawn;
    use vivace_shards::time::sleep;

    use super::*;

    /// Between two calls of a querier.
    const PERIOD: Duration = Duration::from_secs(3);

    /// A front end at an address of this machine; a deaf one never answers.
    fn frontend(
        address: SocketAddr,
        joined: &Arc<Joined>,
        is_deaf: bool,
    ) -> Result<(), vivace_shards::BoxError> {
        let joined = Arc::clone(joined);
        let server = Server::new().unary(JOIN, async move |call: Call| {
            if is_deaf {
                std::future::pending::<()>().await;
            }
            joined.heard(call.peer.ip(), &JoinMessage::decode(&call.message)?)?;
            Ok(bytes::Bytes::new())
        });
        let listener = TcpListener::bind(address, ListenOptions::default())?;
        let serving = serve(
            listener,
            Rc::new(Router::open().mount_grpc(server)),
            ServerOptions::default(),
            Signal::new(),
        );
        spawn(Class::Query, serving).detach();
        Ok(())
    }

    #[test]
    fn a_front_end_does_not_wait_for_those_that_are_silent() {
        let run = Sim::new(1).run(|| async {
            let joined = Arc::<Joined>::default();
            let addresses: Vec<SocketAddr> =
                (1..=6).map(|port| ([127, 0, 0, 1], port).into()).collect();
            for address in &addresses {
                frontend(*address, &joined, *address != addresses[0])?;
            }
            let stop = Signal::new();
            let names: Vec<_> = addresses.iter().map(SocketAddr::to_string).collect();
            let querier = spawn(Class::Background, {
                let stop = stop.clone();
                async move {
                    let mut config = Config::default();
                    config.querier.frontend_worker.frontend_address = names.join(",");
                    register(&config, None, None, stop).await;
                }
            });
            // Five rounds of calls, in each of which the silent ones time out.
            for _ in 0..50 {
                sleep(Duration::from_millis(500)).await;
                // It has not been silent for too long.
                assert_eq!(joined.now().len(), 1);
            }
            stop.trigger("the querier stops");
            querier.await;
            assert_eq!(joined.now().len(), 0);
            Ok(())
        });
        run.unwrap();
    }

    #[test]
    fn a_querier_announces_the_address_that_it_listens_on() {
        for (listening, announced) in [
            ([10, 1, 2, 3], Some([10, 1, 2, 3])),
            ([127, 0, 0, 9], Some([127, 0, 0, 9])),
            ([0, 0, 0, 0], None),
        ] {
            let run = Sim::new(1).run(move || async move {
                let joined = Arc::<Joined>::default();
                frontend(([127, 0, 0, 1], 1).into(), &joined, false)?;
                let _joining = spawn(Class::Background, async move {
                    let mut config = Config::default();
                    config.querier.frontend_worker.frontend_address = "127.0.0.1:1".into();
                    register(&config, Some(listening.into()), None, Signal::new()).await;
                });
                sleep(PERIOD).await;
                let source = [127, 0, 0, 1];
                let expected = SocketAddr::from((announced.unwrap_or(source), 9095));
                assert_eq!(joined.now(), [expected]);
                Ok(())
            });
            run.unwrap();
        }
    }
}
