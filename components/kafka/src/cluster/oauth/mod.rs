//! OAUTHBEARER tokens for all clients of a process.
//!
//! One thread reads the token and sets it on the clients. rdkafka's own refresh callback cannot pass extensions, and would block the thread
//! that serves the readers.

mod msk;
mod source;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Instant;

use vivace_config::types::Secret;

pub use source::Source;

use super::failure::Failure;
use crate::limits::{TOKEN_REFRESH, TOKEN_RETRY};

/// What a client sends to authenticate.
#[derive(Clone, Debug)]
pub struct Token {
    pub value: Secret,
    /// SASL extensions, such as Confluent Cloud's `logicalCluster`.
    pub extensions: BTreeMap<String, String>,
}

/// Sets a token on a client. None: the client is gone.
type Subscriber = Box<dyn Fn(&Token) -> Option<Result<(), Failure>> + Send>;

#[derive(Default)]
pub struct Tokens(Mutex<State>);

#[derive(Default)]
struct State {
    current: Option<Token>,
    /// Why the last refresh failed.
    problem: Option<String>,
    subscribers: Vec<Subscriber>,
}

impl Tokens {
    /// Starts the thread, which ends after the result is dropped.
    pub fn start(source: Source) -> std::io::Result<Arc<Self>> {
        let tokens = Arc::new(Self::default());
        let weak = Arc::downgrade(&tokens);
        let thread = thread::Builder::new().name("kafka-token".to_owned());
        thread.spawn(move || run(&weak, &source))?;
        Ok(tokens)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Each field is valid on its own.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a client the current token and all later ones. It does not connect before it has one.
    pub fn subscribe<C: Send + Sync + 'static>(
        &self,
        client: &Arc<C>,
        set: fn(&C, &Token) -> Result<(), Failure>,
    ) {
        let mut state = self.state();
        if let Some(Err(failure)) = state.current.as_ref().map(|token| set(client, token)) {
            state.report(failure.to_string());
        }
        let client = Arc::downgrade(client);
        let set = move |token: &Token| client.upgrade().map(|client| set(&client, token));
        state.subscribers.push(Box::new(set));
    }

    /// Why there is no fresh token.
    pub fn problem(&self) -> Option<String> {
        self.state().problem.clone()
    }

    /// False: it failed. Clients keep the token that they have.
    fn refresh(&self, source: &Source) -> bool {
        let read = source.read();
        let mut state = self.state();
        let mut problem = read.as_ref().err().cloned();
        if let Ok(token) = read {
            state.subscribers.retain(|set| {
                let outcome = set(&token);
                if let Some(Err(failure)) = &outcome {
                    problem = Some(failure.to_string());
                }
                outcome.is_some()
            });
            state.current = Some(token);
        }
        match problem {
            Some(problem) => state.report(problem),
            None => state.problem = None,
        }
        state.problem.is_none()
    }
}

impl State {
    /// Logs a problem once.
    fn report(&mut self, problem: String) {
        if self.problem.as_ref() != Some(&problem) {
            tracing::warn!(
                error = problem,
                "failed to get a SASL OAUTHBEARER token for Kafka; retrying"
            );
            self.problem = Some(problem);
        }
    }
}

fn run(tokens: &Weak<Tokens>, source: &Source) {
    let mut due = Instant::now();
    while let Some(tokens) = tokens.upgrade() {
        if Instant::now() >= due && tokens.refresh(source) {
            due = Instant::now() + TOKEN_REFRESH;
        }
        drop(tokens);
        thread::sleep(TOKEN_RETRY);
    }
}
