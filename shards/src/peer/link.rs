//! The connection to another process: made when somebody needs it, and made again after a cut, with growing pauses while nobody answers.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::Shared;
use vivace_limits::{Backoff, jitter};

use crate::grpc::client::Client;
use crate::http::client::{self as http_client, ClientOptions, Error};
use crate::limits::{PEER_FIRST_PAUSE, PEER_LONGEST_PAUSE};
use crate::time::{self, Instant};
use crate::{Task, rand, spawn};

/// An attempt to connect: a task of its own, so that it goes on when those who wait for it give up.
type Attempt = Shared<Task<Result<Client, Arc<str>>>>;

pub(super) struct Link {
    peer: SocketAddr,
    options: ClientOptions,
    connect_wait: Duration,
    state: RefCell<State>,
}

struct State {
    latest: Option<Attempt>,
    /// When that one began.
    begun: Instant,
    /// Attempts since the last answer.
    unanswered: u32,
    /// When the connection was found missing.
    missing_since: Instant,
    /// Why the last attempt that has ended failed.
    failure: Option<Arc<str>>,
}

impl Link {
    pub(super) fn new(peer: SocketAddr, options: ClientOptions, connect_wait: Duration) -> Self {
        let now = Instant::now();
        Self {
            peer,
            options,
            connect_wait,
            state: RefCell::new(State {
                latest: None,
                begun: now,
                unanswered: 0,
                missing_since: now,
                failure: None,
            }),
        }
    }

    /// The connection, for a request made at `asked` that must be answered by `deadline`. While there is none, it is waited for a bounded
    /// time; else the error is the reason of the last failure.
    pub(super) async fn client(
        &self,
        asked: Instant,
        deadline: Instant,
    ) -> Result<Client, Arc<str>> {
        loop {
            let (attempt, missing_since) = self.latest();
            // A request that had to wait for its turn gets its time, too, if the connection was lost meanwhile.
            let until = (missing_since.max(asked) + self.connect_wait).min(deadline);
            match time::timeout(until - Instant::now(), attempt).await {
                Ok(Ok(client)) => return Ok(client),
                Ok(Err(_)) => {}
                Err(time::Elapsed) => {
                    let failure = self.state.borrow().failure.clone();
                    return Err(failure.unwrap_or_else(|| Arc::from("still connecting")));
                }
            }
        }
    }

    /// The other side has answered: after a cut it is worth an attempt at once.
    pub(super) fn answered(&self) {
        self.state.borrow_mut().unanswered = 0;
    }

    /// The connection that is open, or else an attempt at one; and when it was found missing.
    fn latest(&self) -> (Attempt, Instant) {
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        let now = Instant::now();
        if let Some(latest) = &state.latest {
            match latest.peek() {
                None => return (latest.clone(), state.missing_since),
                Some(Ok(client)) if client.is_open() => {
                    return (latest.clone(), state.missing_since);
                }
                Some(Ok(_)) => {
                    // One on which nothing was answered was none.
                    if state.unanswered == 0 {
                        state.missing_since = now;
                    }
                    state.failure = Some(Arc::from("the connection was closed"));
                }
                Some(Err(reason)) => state.failure = Some(Arc::clone(reason)),
            }
        }
        let begin = now.max(state.begun + pause(state.unanswered));
        let attempt = spawn(
            self.options.class,
            connect(self.peer, self.options.clone(), begin),
        )
        .shared();
        state.begun = begin;
        state.unanswered = state.unanswered.saturating_add(1);
        state.latest = Some(attempt.clone());
        (attempt, state.missing_since)
    }
}

async fn connect(
    peer: SocketAddr,
    options: ClientOptions,
    begin: Instant,
) -> Result<Client, Arc<str>> {
    time::sleep_until(begin).await;
    match http_client::Client::connect_with(peer, options).await {
        Ok(http) => Ok(Client::new(http)),
        // The other form names the address, which whoever reports the failure does anyway.
        Err(Error::Connect { source, .. }) => Err(source.to_string().into()),
        Err(error) => Err(error.to_string().into()),
    }
}

/// How long after the beginning of an attempt the next one may begin. Half of it is random: those who have lost the same server should not come back in step.
fn pause(unanswered: u32) -> Duration {
    if unanswered == 0 {
        return Duration::ZERO;
    }
    let backoff = Backoff::new(PEER_FIRST_PAUSE, PEER_LONGEST_PAUSE);
    jitter(backoff.delay_after(unanswered), rand::below)
}
