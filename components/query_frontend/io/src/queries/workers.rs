//! Who runs the jobs of queries, and who has live data.

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_messages::Message;
use vivace_messages::{ask_error, block_error};
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{Gaps, Gathered, LiveData, QueryJob, Request, Source, wire};
use vivace_querier::{FoundMemory, JobAnswer, Querier};
use vivace_query_frontend::{Coverage, TraceSourceError};
use vivace_shards::peer::{Peers, RemoteError};
use vivace_shards::shard_id;
use vivace_shards::time::{Instant, sleep};

use crate::cluster::{
    Connections, Joined, LiveStores, is_of_other_release, remote_error, understood,
};

/// Queriers that are tried for a job, if they can't be reached or are of another release.
const QUERIERS_TRIED: usize = 4;
/// How long a job waits for the first querier, and how often it looks. Queriers call every 3 s.
const QUERIER_WAIT: Duration = Duration::from_secs(7);
const QUERIER_STEP: Duration = Duration::from_millis(50);

/// Parts of the texts of `WireError`, which are the same in all releases.
const UNKNOWN_FORM: &str = "content does not match the schema of its version";
const TOO_LARGE: &str = "bytes exceeds the limit of";

/// Those that jobs go to, each in its turn.
pub enum Workers {
    /// The shards of this process. They have all live data.
    Shards {
        shards: Peers<Message>,
        next: Cell<usize>,
    },
    /// Other processes.
    Others(Others),
}

/// Queriers, which read blocks, and live stores.
pub struct Others {
    /// None: jobs on blocks run in this process.
    pub queriers: Option<Arc<Joined>>,
    /// The shards of this process, if they read the blocks in place of queriers.
    pub shards: Option<Box<Workers>>,
    pub connections: Connections,
    pub live_stores: LiveStores,
}

impl Workers {
    pub fn of_process(shards: Peers<Message>) -> Self {
        let next = Cell::new(shard_id());
        Self::Shards { shards, next }
    }

    /// Those that read blocks.
    pub(crate) fn of_blocks(&self) -> &Self {
        match self {
            Self::Others(others) => others.shards.as_deref().unwrap_or(self),
            Self::Shards { .. } => self,
        }
    }

    /// How many jobs can make progress at once, at least.
    pub fn count(&self) -> usize {
        match self.of_blocks() {
            Self::Shards { shards, .. } => shards.count(),
            Self::Others(others) => {
                let queriers = others.queriers.as_ref();
                queriers.map_or(1, |queriers| queriers.now().len().max(1))
            }
        }
    }

    /// Runs a job. Dropping the future ends the work.
    #[boxed]
    pub async fn run(
        &self,
        querier: &Querier,
        job: &Arc<QueryJob>,
        source: Source,
    ) -> Result<JobAnswer, TraceSourceError> {
        match self.of_blocks() {
            Self::Shards { shards, next } => {
                let shard = next.get() % shards.count();
                next.set((shard + 1) % shards.count());
                let answer = shards.ask(shard, |reply| Message::Query {
                    job: Arc::clone(job),
                    source,
                    reply,
                });
                let answer = answer.await.map_err(ask_error)?;
                answer.map_err(|error| block_error(&error))
            }
            Self::Others(others) if others.queriers.is_none() => {
                let answer = querier.run(job, source).await;
                answer.map_err(|error| block_error(&error))
            }
            Self::Others(others) => {
                let is_new = matches!(source, Source::Slice { .. } | Source::Ids { .. });
                let again = is_new.then(|| source.clone());
                let request = Request::Run {
                    job: Arc::clone(job),
                    source,
                };
                match (others.ask(&request).await, again) {
                    (Ok((answer, gaps)), _) if gaps.is_empty() => partial(querier, job, &answer),
                    // Queriers fail a job rather than leave something out.
                    (Ok((_, gaps)), _) => Err(TraceSourceError::Failed(gaps.to_string())),
                    (Err(error), Some(source)) if is_unreadable(&error) => {
                        let answer = querier.run(job, source).await;
                        answer.map_err(|error| block_error(&error))
                    }
                    (Err(error), _) => Err(error),
                }
            }
        }
    }

    /// Runs a job on live data of other processes. None: the query goes on without it.
    #[boxed]
    pub async fn run_live(
        &self,
        querier: &Querier,
        job: &Arc<QueryJob>,
        coverage: &Coverage,
        live: &LiveData,
    ) -> Result<Option<JobAnswer>, TraceSourceError> {
        let request = Request::RunLive {
            job: Arc::clone(job),
            live: live.clone(),
        };
        let answer = self.live_stores()?.ask(coverage, live, &request).await?;
        answer
            .map(|answer| partial(querier, job, &answer))
            .transpose()
    }

    /// Everything that live data of other processes has of some traces, these ascending.
    #[boxed]
    pub async fn gather(
        &self,
        coverage: &Coverage,
        live: &[LiveData],
        traces: &[TraceId],
    ) -> Result<Vec<SpanBatch>, TraceSourceError> {
        if live.is_empty() {
            return Ok(Vec::new());
        }
        // The job that gets these spans masks them.
        let request = |live| Request::GatherLive {
            caller: coverage.caller.before_mask(),
            live,
            traces: traces.to_vec(),
        };
        let found = self.live_stores()?;
        let found = found
            .ask_all(coverage, live, request, wire::decode_gathered)
            .await?;
        Ok(found.into_iter().flat_map(|one| one.batches).collect())
    }

    /// The traces of live data of other processes, by partition; ascending, and as often as there are records with them.
    #[boxed]
    pub async fn list(
        &self,
        coverage: &Coverage,
        live: &[LiveData],
    ) -> Result<Vec<Vec<TraceId>>, TraceSourceError> {
        if live.is_empty() {
            return Ok(Vec::new());
        }
        // The IDs only say which traces lie in several places. Jobs report those that they have visible spans of.
        let request = |live| Request::ListLive {
            caller: coverage.caller.before_mask(),
            live,
        };
        let found = self.live_stores()?;
        found
            .ask_all(coverage, live, request, wire::decode_ids)
            .await
    }

    fn live_stores(&self) -> Result<&LiveStores, TraceSourceError> {
        match self {
            Self::Others(others) => Ok(&others.live_stores),
            Self::Shards { .. } => Err(TraceSourceError::Failed(
                "internal error: all live data is in this process".into(),
            )),
        }
    }
}

impl Others {
    async fn ask(&self, request: &Request) -> Result<(Bytes, Gaps), TraceSourceError> {
        let message = wire::encode_request(request);
        let message = message.map_err(|error| TraceSourceError::Failed(error.to_string()))?;
        ask_querier(self.queriers.as_deref(), &self.connections, message).await
    }

    /// What blocks have of a trace, and which of them could not be read.
    #[boxed]
    pub async fn find(&self, request: &Request) -> Result<(Gathered, Gaps), TraceSourceError> {
        let (answer, gaps) = self.ask(request).await?;
        let found = wire::decode_gathered(&answer);
        Ok((
            found.map_err(|error| TraceSourceError::Failed(error.to_string()))?,
            gaps,
        ))
    }
}

/// Whether a querier of an earlier release does not know the source of a job, or the job names more blocks than a message can. The query
/// frontend reads the bucket too, and runs such a job itself.
fn is_unreadable(error: &TraceSourceError) -> bool {
    let says = |text: &str| text.contains(UNKNOWN_FORM) || text.contains(TOO_LARGE);
    matches!(error, TraceSourceError::Failed(text) if says(text))
}

/// Asks the next querier, and another one if that can't be reached or does not know the message.
async fn ask_querier(
    queriers: Option<&Joined>,
    connections: &Connections,
    message: Bytes,
) -> Result<(Bytes, Gaps), TraceSourceError> {
    let mut tries = 0;
    loop {
        let querier = next_querier(queriers, connections).await?;
        let answer = connections.to(querier, None).ask(message.clone()).await;
        tries += 1;
        match answer.and_then(|answer| understood(querier, &answer)) {
            Err(RemoteError::NoConnection { .. }) if tries < QUERIERS_TRIED => {
                queriers.iter().for_each(|all| all.lost(querier));
            }
            Err(error) if tries < QUERIERS_TRIED && is_of_other_release(&error) => {}
            answer => return answer.map_err(remote_error),
        }
    }
}

/// Waits for one, for a moment: queriers join again and again.
async fn next_querier(
    queriers: Option<&Joined>,
    connections: &Connections,
) -> Result<SocketAddr, TraceSourceError> {
    let since = Instant::now();
    loop {
        let queriers = queriers.map(Joined::now).unwrap_or_default();
        if let Some(turn) = connections.turn(queriers.len()) {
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

pub(super) fn partial(
    querier: &Querier,
    job: &Arc<QueryJob>,
    answer: &Bytes,
) -> Result<JobAnswer, TraceSourceError> {
    let plan = querier.plan(job).map_err(|error| block_error(&error))?;
    let partial = wire::decode_partial(answer, plan.metrics());
    let partial = partial.map_err(|error| TraceSourceError::Failed(error.to_string()))?;
    let mut memory = FoundMemory::default();
    let charged = memory.grows(answer.len());
    charged.map_err(|error| block_error(&error))?;
    Ok(JobAnswer { partial, memory })
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::ops::RangeInclusive;
    use std::rc::Rc;

    use vivace_shards::grpc::{Code, Status};
    use vivace_shards::http::{Router, ServerOptions, serve};
    use vivace_shards::net::{ListenOptions, TcpListener};
    use vivace_shards::sim::{Ended, Sim};
    use vivace_shards::{BoxError, Class, peer, shutdown};

    use super::*;
    use vivace_querier_io::JoinMessage;

    const PORT: u16 = 9095;

    fn address(number: u8) -> IpAddr {
        Ipv4Addr::new(10, 0, 0, number).into()
    }

    /// A querier that knows some versions of messages, and answers in one of them.
    async fn querier(number: u8, known: RangeInclusive<u8>, version: u8) -> Result<(), BoxError> {
        let answer = async move |_| Ok(Bytes::from(vec![version, number]));
        let router = Router::open().mount_grpc(peer::server(known, answer));
        let at = (address(number), PORT).into();
        let listener = TcpListener::bind(at, ListenOptions::default())?;
        let (options, stop) = (ServerOptions::default(), shutdown::signal());
        serve(listener, Rc::new(router), options, stop).await?;
        Ok(())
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
                let (joined, connections) =
                    (Joined::default(), Connections::new(Class::Query, None));
                let joining = JoinMessage {
                    address: None,
                    port: PORT,
                    leaves: false,
                };
                for (number, _) in (1..).zip(releases) {
                    joined.heard(address(number), &joining)?;
                }
                for _ in 0..4 {
                    let message = Bytes::from_static(&[wire::VERSION]);
                    let answer = ask_querier(Some(&joined), &connections, message).await;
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
    fn a_source_that_a_querier_does_not_know_is_recognized() {
        let unknown = wire::decode_request(&Bytes::from_static(&[wire::VERSION, 9, 0]));
        let status = Status::new(Code::InvalidArgument, unknown.unwrap_err().to_string());
        let peer = (address(1), PORT).into();
        assert!(is_unreadable(&remote_error(RemoteError::Failed {
            peer,
            status
        })));
        let large = wire::WireError::TooLarge { bytes: usize::MAX };
        assert!(is_unreadable(&TraceSourceError::Failed(large.to_string())));
        assert!(!is_unreadable(&TraceSourceError::Failed(
            "division by zero".into()
        )));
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
