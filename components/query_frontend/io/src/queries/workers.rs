//! Who runs the jobs of queries.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_messages::peer_error::{is_interrupted, is_of_other_release, is_stopping, remote_error};
use vivace_messages::{Message, ask_error, offload_if_large};
use vivace_protocol::internal::{Gaps, QueryJob, Request, Source, wire};
use vivace_querier::{Error, FoundMemory, JobAnswer, Querier, job_shards};
use vivace_query_frontend::TraceSourceError;
use vivace_query_metrics::MetricsPlan;
use vivace_shards::mailbox::Reply;
use vivace_shards::peer::{Peers, RemoteError};
use vivace_shards::time::{Instant, sleep};

use super::jobs::failed;
use crate::cluster::{Connections, Joined, LiveStores, PeerRequest};
use crate::live::LiveSource;

/// Queriers that are tried for a request.
const QUERIERS_TRIED: usize = 4;
/// How long a job waits for the first querier, and how often it looks. Queriers call every 3 s.
const QUERIER_WAIT: Duration = Duration::from_secs(7);
const QUERIER_STEP: Duration = Duration::from_millis(50);
/// Before a request goes to the same querier again. The socket of one that is dying accepts connections for a moment.
const SAME_QUERIER_BACKOFF: Duration = Duration::from_millis(500);

/// A result takes about so many times the bytes of its message.
const DECODED_GROWTH: usize = 3;

/// Those that read a query's blocks, and those that have its live data.
pub struct Workers {
    pub(crate) blocks: BlockReaders,
    pub(crate) live: LiveSource,
}

pub(crate) enum BlockReaders {
    Shards(Shards),
    Queriers(Box<Queriers>),
    /// The shard that coordinates the query.
    Own,
}

/// The shards of this process.
#[derive(Clone)]
pub struct Shards(Rc<Peers<Message>>);

pub(crate) struct Queriers {
    joined: Arc<Joined>,
    connections: Connections,
}

impl Shards {
    fn new(peers: Peers<Message>) -> Self {
        Self(Rc::new(peers))
    }

    pub fn peers(&self) -> &Peers<Message> {
        &self.0
    }

    /// Those that run jobs: the first ones.
    pub fn count(&self) -> usize {
        job_shards(self.peers().count())
    }

    /// Sends a job to the shard that has the fewest. Dropping the future ends the work.
    pub async fn run(
        &self,
        querier: &Querier,
        message: impl FnOnce(Reply<Result<JobAnswer, Error>>) -> Message,
    ) -> Result<JobAnswer, TraceSourceError> {
        let ask = |shard| self.peers().ask(shard, message);
        let answer = querier
            .scheduler()
            .on_least_loaded_shard(self.peers().count(), ask)
            .await;
        answer.map_err(ask_error)?.map_err(failed)
    }
}

impl Workers {
    pub fn of_process(shards: Peers<Message>) -> Self {
        let shards = Shards::new(shards);
        Self {
            blocks: BlockReaders::Shards(shards.clone()),
            live: LiveSource::Shards(shards),
        }
    }

    /// Blocks are read by the `shards` of a replica, by `queriers`, or else by the calling shard.
    pub fn of_cluster(
        live_stores: LiveStores,
        shards: Option<Peers<Message>>,
        queriers: Option<(Arc<Joined>, Connections)>,
    ) -> Self {
        let blocks = match (shards, queriers) {
            (Some(shards), _) => BlockReaders::Shards(Shards::new(shards)),
            (None, Some((joined, connections))) => BlockReaders::Queriers(Box::new(Queriers {
                joined,
                connections,
            })),
            (None, None) => BlockReaders::Own,
        };
        let live = LiveSource::Stores(live_stores);
        Self { blocks, live }
    }

    /// How many jobs on blocks can make progress at once, at least.
    pub(crate) fn count(&self) -> usize {
        match &self.blocks {
            BlockReaders::Shards(shards) => shards.count(),
            BlockReaders::Queriers(queriers) => queriers.joined.now().len().max(1),
            BlockReaders::Own => 1,
        }
    }

    /// Runs a job that reads blocks, and says whether a process of this `build` has run it. Dropping the future ends the work.
    #[boxed]
    pub(crate) async fn run(
        &self,
        querier: &Querier,
        job: &Arc<QueryJob>,
        mut source: Source,
        build: &str,
    ) -> Result<(JobAnswer, bool), TraceSourceError> {
        match &self.blocks {
            BlockReaders::Shards(shards) => {
                let job = Arc::clone(job);
                let answer = shards.run(querier, |reply| Message::Query { job, source, reply });
                return Ok((answer.await?, true));
            }
            BlockReaders::Queriers(queriers) => loop {
                let request = Request::Run {
                    job: Arc::clone(job),
                    source: source.clone(),
                };
                let message = match PeerRequest::new(&request) {
                    // It has a trace that is larger than a message, or too many blocks. This process reads the bucket too.
                    Err(wire::WireError::TooLarge { .. }) => break,
                    message => message?,
                };
                match (queriers.ask(&message).await, source) {
                    (Ok((answer, gaps)), _) if gaps.is_empty() => {
                        return Ok((
                            partial(querier, job, &answer).await?,
                            wire::is_of_build(&answer, build),
                        ));
                    }
                    // Queriers fail a job rather than leave something out.
                    (Ok((_, gaps)), _) => return Err(TraceSourceError::Failed(gaps.to_string())),
                    (
                        Err(TraceSourceError::Unsupported(_)),
                        Source::SortKeys { meta, part, parts },
                    ) => {
                        source = Source::Block { meta, part, parts };
                    }
                    (
                        Err(TraceSourceError::Unsupported(_)),
                        own @ (Source::Slice { .. } | Source::Ids { .. }),
                    ) => {
                        source = own;
                        break;
                    }
                    // The querier lacks the hidden traces, and they may not fit into a message.
                    (Err(TraceSourceError::TooLarge(_)), own) if message.hidden.is_some() => {
                        source = own;
                        break;
                    }
                    (Err(error), _) => return Err(error),
                }
            },
            BlockReaders::Own => {}
        }
        Ok((querier.run(job, source).await.map_err(failed)?, true))
    }
}

impl Queriers {
    /// Asks the next querier. Fails over if that one can't be reached, stops, is starting, or does not know the message's version.
    #[boxed]
    pub async fn ask(&self, message: &PeerRequest) -> Result<(Bytes, Gaps), TraceSourceError> {
        let (mut tried, mut was_interrupted) = (Vec::new(), false);
        loop {
            let querier = self.next(&tried).await?;
            let error = match self.connections.ask(querier, None, message).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            tried.push(querier);
            match error {
                _ if tried.len() == QUERIERS_TRIED => return Err(remote_error(error)),
                RemoteError::NoConnection { .. } => {
                    self.joined.lost(querier);
                    self.connections.reset(querier);
                }
                _ if is_stopping(&error) => {}
                // Only once, since the request may be what has crashed the querier.
                _ if is_interrupted(&error) && !was_interrupted => was_interrupted = true,
                _ if is_of_other_release(&error) || lacks_blocklist(&error) => {}
                _ => return Err(remote_error(error)),
            }
        }
    }

    /// Prefers those that were not `tried`. Waits a moment for one, since queriers register periodically.
    async fn next(&self, tried: &[SocketAddr]) -> Result<SocketAddr, TraceSourceError> {
        let since = Instant::now();
        let is_untried = |querier: &SocketAddr| !tried.contains(querier);
        loop {
            let mut queriers = self.joined.now();
            if queriers.iter().any(is_untried) || since.elapsed() < SAME_QUERIER_BACKOFF {
                queriers.retain(is_untried);
            }
            if let Some(turn) = self.connections.turn(queriers.len()) {
                return Ok(queriers[turn]);
            }
            if since.elapsed() >= QUERIER_WAIT {
                return Err(TraceSourceError::Unavailable(
                    "no querier is connected to this query frontend: see querier.frontend_worker.frontend_address".into(),
                ));
            }
            sleep(QUERIER_STEP).await;
        }
    }
}

/// A querier that restarts at the same address gets requests before it has polled the blocklist and registered again.
fn lacks_blocklist(error: &RemoteError) -> bool {
    let text = Error::NotListed { why: String::new() }.to_string();
    matches!(error, RemoteError::Failed { status, .. } if status.message.contains(&text))
}

/// Decodes what another process has found.
pub async fn partial(
    querier: &Querier,
    job: &Arc<QueryJob>,
    answer: &Bytes,
) -> Result<JobAnswer, TraceSourceError> {
    decode(
        answer.clone(),
        querier.plan(job).map_err(failed)?.metrics().cloned(),
    )
    .await
}

/// `plan` is that of the job, if it is one for metrics.
pub(super) async fn decode(
    message: Bytes,
    plan: Option<MetricsPlan>,
) -> Result<JobAnswer, TraceSourceError> {
    let mut memory = FoundMemory::default();
    memory.grows(message.len()).map_err(failed)?;
    let partial = offload_if_large(message.len() * DECODED_GROWTH, move || {
        wire::decode_partial(&message, plan.as_ref())
    })
    .await??;
    memory.is_now(partial.memory_bytes()).map_err(failed)?;
    Ok(JobAnswer { partial, memory })
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::ops::RangeInclusive;

    use futures_util::future::join_all;
    use vivace_messages::peer_error::peer_status;
    use vivace_shards::grpc::{Code, Server, Status};
    use vivace_shards::http::{Router, ServerOptions, serve};
    use vivace_shards::net::{ListenOptions, TcpListener};
    use vivace_shards::sim::{Ended, Sim};
    use vivace_shards::{BoxError, Class, peer, shutdown, spawn};

    use super::*;
    use vivace_querier_io::JoinMessage;

    const PORT: u16 = 9095;

    fn address(number: u8) -> IpAddr {
        Ipv4Addr::new(10, 0, 0, number).into()
    }

    /// A querier that knows some versions of messages, and answers in one of them.
    async fn querier(number: u8, known: RangeInclusive<u8>, version: u8) -> Result<(), BoxError> {
        let answer = async move |_| Ok(Bytes::from(vec![version, number]));
        listen(number, peer::server(known, answer)).await
    }

    async fn listen(number: u8, server: Server) -> Result<(), BoxError> {
        let router = Router::open().mount_grpc(server);
        let at = (address(number), PORT).into();
        let listener = TcpListener::bind(at, ListenOptions::default())?;
        let (options, stop) = (ServerOptions::default(), shutdown::signal());
        serve(listener, Rc::new(router), options, stop).await?;
        Ok(())
    }

    fn queriers(count: u8) -> Queriers {
        let joined = Arc::<Joined>::default();
        (1..=count).for_each(|number| register(&joined, number));
        Queriers {
            joined,
            connections: Connections::new(Class::Query, None),
        }
    }

    fn register(joined: &Joined, number: u8) {
        let joining = JoinMessage {
            address: None,
            port: PORT,
            leaves: false,
        };
        joined.heard(address(number), &joining).unwrap();
    }

    fn request() -> PeerRequest {
        PeerRequest {
            message: Bytes::from_static(&[wire::VERSION]),
            level: 0,
            hidden: None,
        }
    }

    #[test]
    fn requests_fail_over_if_a_querier_dies_or_is_starting_but_not_if_the_bucket_fails() {
        const KNOWN: RangeInclusive<u8> = wire::VERSION..=wire::VERSION;
        const SECOND: Duration = Duration::from_secs(1);
        for (fault, expected) in [("dies", 20), ("starting", 20), ("bucket", 10)] {
            let sim = Sim::new(1);
            let [first, second] = ["first", "second"].map(|name| sim.add_process(name, 1));
            sim.start(first, move || {
                let fail = async move |_| {
                    sleep(2 * SECOND).await;
                    Err(peer_status(&match fault {
                        "starting" => failed(Error::NotListed { why: fault.into() }),
                        _ => TraceSourceError::Unavailable("the bucket is down".into()),
                    }))
                };
                listen(1, peer::server(KNOWN, fail))
            });
            sim.start(second, || querier(2, KNOWN, wire::VERSION));
            sim.run_for(SECOND).unwrap();
            sim.start(Sim::MAIN, move || async move {
                let (queriers, request) = (queriers(2), request());
                let answers = join_all((0..20).map(|_| queriers.ask(&request))).await;
                assert_eq!(
                    answers.iter().flatten().count(),
                    expected,
                    "{fault}: {answers:?}"
                );
                Ok(())
            });
            sim.run_for(SECOND).unwrap();
            if fault == "dies" {
                sim.crash(first);
            }
            assert_eq!(sim.run_until_ended(Sim::MAIN).unwrap(), Ended::Finished);
        }
    }

    #[test]
    fn a_request_outlives_the_graceful_shutdown_of_two_queriers() {
        const KNOWN: RangeInclusive<u8> = wire::VERSION..=wire::VERSION;
        const SECOND: Duration = Duration::from_secs(1);
        let sim = Sim::new(1);
        let processes = ["first", "second", "third"].map(|name| sim.add_process(name, 1));
        for (number, &process) in (1..).zip(&processes[..2]) {
            let never_answers = async |_| std::future::pending().await;
            sim.start(process, move || async move {
                let _sigterm = spawn(Class::Query, async move {
                    sleep(10 * SECOND * u32::from(number)).await;
                    shutdown::trigger("SIGTERM");
                });
                listen(number, peer::server(KNOWN, never_answers)).await
            });
        }
        sim.start(processes[2], || querier(3, KNOWN, wire::VERSION));
        sim.run_for(SECOND).unwrap();
        sim.start(Sim::MAIN, || async {
            let (queriers, request) = (queriers(3), request());
            let joined = Arc::clone(&queriers.joined);
            let _heartbeats = spawn(Class::Query, async move {
                for _ in 0..60 {
                    sleep(SECOND).await;
                    register(&joined, 2);
                    register(&joined, 3);
                }
            });
            let answers = join_all((0..30).map(|_| queriers.ask(&request))).await;
            assert!(answers.iter().all(Result::is_ok), "{answers:?}");
            Ok(())
        });
        assert_eq!(sim.run_until_ended(Sim::MAIN).unwrap(), Ended::Finished);
    }

    #[test]
    fn the_only_querier_is_asked_again_after_a_backoff() {
        let run = Sim::new(1).run(|| async {
            let began = Instant::now();
            let answer = async move |message| match began.elapsed() < SAME_QUERIER_BACKOFF {
                true => Err(Status::new(Code::Unavailable, "connection reset")),
                false => Ok(message),
            };
            let server = peer::server(wire::VERSION..=wire::VERSION, answer);
            let _querier = spawn(Class::Query, listen(1, server));
            queriers(1).ask(&request()).await?;
            Ok(())
        });
        assert_eq!(run.unwrap(), Ended::Finished);
    }

    /// Asks these queriers, each of its own release, several times.
    fn asked(releases: &'static [(RangeInclusive<u8>, u8)]) -> Vec<Result<Bytes, String>> {
        let sim = Sim::new(1);
        for (number, (known, version)) in (1..).zip(releases) {
            let process = sim.add_process("querier", 1);
            sim.start(process, move || querier(number, known.clone(), *version));
        }
        sim.run_for(std::time::Duration::from_millis(1)).unwrap();
        let answers: Rc<std::cell::RefCell<Vec<_>>> = Rc::default();
        let noted = Rc::clone(&answers);
        sim.start(Sim::MAIN, move || {
            let noted = Rc::clone(&noted);
            async move {
                let queriers = queriers(releases.len() as u8);
                for _ in 0..4 {
                    let answer = queriers.ask(&request()).await;
                    let answer = answer.map(|(answer, _)| answer);
                    noted
                        .borrow_mut()
                        .push(answer.map_err(|error| error.to_string()));
                }
                Ok(())
            }
        });
        assert_eq!(sim.run_until_ended(Sim::MAIN).unwrap(), Ended::Finished);
        answers.take()
    }

    #[test]
    fn queriers_of_another_release_are_passed_over() {
        const PRESENT: u8 = wire::VERSION;
        // One does not know the question, one answers as nobody here knows, one is of this release.
        let answers = asked(&[(8..=9, 9), (PRESENT..=9, 9), (PRESENT..=PRESENT, PRESENT)]);
        let good = Bytes::from_static(&[PRESENT, 3]);
        assert_eq!(answers, vec![Ok(good); 4]);
        for answer in asked(&[(8..=9, 9)]) {
            let why = answer.unwrap_err();
            for part in ["10.0.0.1:9095", "version 1;", "8 to 9", "different release"] {
                assert!(why.contains(part), "{why}");
            }
        }
    }
}
