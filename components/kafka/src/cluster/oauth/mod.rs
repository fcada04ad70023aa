//! OAUTHBEARER tokens for all clients of a process.
//!
//! One thread reads the token and sets it on the clients. rdkafka's own refresh callback cannot pass extensions, and would block the thread
//! that serves the readers. A token is read again when its file changes, before it expires, and when a broker has refused it.

mod msk;
mod source;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use vivace_config::types::Secret;
use vivace_shards::watch::Watched;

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
pub struct Tokens {
    state: Mutex<State>,
    /// A broker has refused a client since the thread's last step.
    /// Relaxed: the swap loses no refusal, and the token is behind the mutex.
    is_refused: AtomicBool,
}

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
        thread.spawn(move || run(&weak, source))?;
        Ok(tokens)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Each field is valid on its own.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// Makes the thread read the token again, because an authentication has failed.
    pub fn refused(&self) {
        self.is_refused.store(true, Relaxed);
    }

    /// Gives the clients a token that was read. False: that failed, and they keep the token that they have.
    fn set(&self, read: Result<Token, String>) -> bool {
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

impl Token {
    /// When to ask the source again: after half the time that is left of a JWT, so that a client which authenticates again just
    /// before `exp` has the next one.
    fn refresh_after(&self, now: SystemTime) -> Duration {
        let left = || {
            let claims = self.value.reveal().split('.').nth(1)?;
            let claims = URL_SAFE_NO_PAD.decode(claims.trim_end_matches('=')).ok()?;
            let claims: serde_json::Value = serde_json::from_slice(&claims).ok()?;
            let expiry = Duration::try_from_secs_f64(claims["exp"].as_f64()?).ok()?;
            Some(expiry.saturating_sub(now.duration_since(UNIX_EPOCH).ok()?))
        };
        left().map_or(TOKEN_REFRESH, |left| TOKEN_REFRESH.min(left / 2))
    }
}

/// Decides when the clients get a token.
struct Refresher {
    source: Arc<Source>,
    file: Option<Arc<Watched<Option<String>>>>,
    /// The file's text at the previous step.
    text: Option<Result<String, String>>,
    /// Even an unchanged token is set again: librdkafka drops it after `TOKEN_LIFETIME`, and MSK's signature expires.
    due: Instant,
}

impl Refresher {
    /// Blocks.
    fn new(source: Source) -> Self {
        let source = Arc::new(source);
        Self {
            file: source.watch_file(),
            source,
            text: None,
            due: Instant::now(),
        }
    }

    /// Blocks.
    fn step(&mut self, tokens: &Tokens) {
        let is_refused = tokens.is_refused.swap(false, Relaxed);
        let text = self.file.as_ref().map(|file| {
            file.refresh();
            file.try_get()
        });
        if text == self.text && !is_refused && Instant::now() < self.due {
            return;
        }
        let token = match text.clone() {
            Some(text) => text.and_then(|text| self.source.token(&text)),
            None => self.source.read(),
        };
        let wait = token
            .as_ref()
            .map(|token| token.refresh_after(SystemTime::now()));
        let wait = wait.unwrap_or_default();
        self.text = text;
        self.due = Instant::now()
            + if tokens.set(token) {
                wait
            } else {
                Duration::ZERO
            };
    }
}

fn run(tokens: &Weak<Tokens>, source: Source) {
    let mut refresher = Refresher::new(source);
    while let Some(tokens) = tokens.upgrade() {
        refresher.step(&tokens);
        drop(tokens);
        thread::sleep(TOKEN_RETRY);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::os::unix::net::UnixListener;

    use rdkafka::client::ClientContext as _;
    use rdkafka::error::{KafkaError, RDKafkaErrorCode};
    use vivace_config::blocks::ingest::{Kafka, SaslMechanism};

    use super::*;
    use crate::cluster::context::Context;

    fn refresher(change: impl FnOnce(&mut Kafka)) -> Refresher {
        let mut kafka = Kafka {
            sasl_mechanism: SaslMechanism::OauthBearer,
            ..Kafka::default()
        };
        change(&mut kafka);
        Refresher::new(Source::new(&kafka).unwrap())
    }

    fn after_step(refresher: &mut Refresher, tokens: &Tokens) -> Option<String> {
        refresher.step(tokens);
        Some(tokens.state().current.as_ref()?.value.reveal().to_owned())
    }

    #[test]
    fn a_file_is_followed_and_a_bad_one_keeps_the_token() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        let mut refresher =
            refresher(|kafka| kafka.sasl_oauthbearer_file_path = file.display().to_string());
        let tokens = Tokens::default();
        assert_eq!(after_step(&mut refresher, &tokens), None);
        assert!(tokens.problem().unwrap().contains("cannot read"));
        for (text, expected) in [
            ("first", "first"),
            ("", "first"),
            (r#"{"token": "sec"#, "first"),
            ("\u{feff}{\"token\": \"second\"}\r\n", "second"),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(after_step(&mut refresher, &tokens).unwrap(), expected);
            assert_eq!(tokens.problem(), None);
        }
    }

    #[test]
    fn a_socket_is_asked_again_after_a_failed_authentication() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        let server = thread::spawn(move || {
            for token in ["first", "second"] {
                let (mut stream, _) = listener.accept().unwrap();
                let mut lines = BufReader::new(&stream).lines();
                lines.find(|line| line.as_ref().unwrap().is_empty());
                write!(stream, "HTTP/1.0 200 OK\r\n\r\n{token}").unwrap();
            }
        });
        let mut refresher =
            refresher(|kafka| kafka.sasl_oauthbearer_http_socket_path = path.display().to_string());
        let tokens = Arc::new(Tokens::default());
        let client = Context::new("producer", Some(Arc::clone(&tokens)));
        assert_eq!(after_step(&mut refresher, &tokens).unwrap(), "first");
        for (code, expected) in [
            (RDKafkaErrorCode::BrokerTransportFailure, "first"),
            (RDKafkaErrorCode::Authentication, "second"),
        ] {
            client.error(KafkaError::Global(code), "broker: no");
            assert_eq!(after_step(&mut refresher, &tokens).unwrap(), expected);
        }
        server.join().unwrap();
    }

    #[test]
    fn a_jwt_is_read_again_before_it_expires() {
        let seconds = |claims: &str| {
            let token = Token {
                value: Secret::new(format!("head.{}.", URL_SAFE_NO_PAD.encode(claims))),
                extensions: BTreeMap::new(),
            };
            token
                .refresh_after(UNIX_EPOCH + Duration::from_secs(1000))
                .as_secs()
        };
        assert_eq!(seconds(r#"{"exp": 1030}"#), 15);
        assert_eq!(seconds(r#"{"exp": 900}"#), 0);
        for far_or_none in [
            r#"{"exp": 9000}"#,
            r#"{"exp": 1e300}"#,
            "{}",
            "[]",
            "opaque",
        ] {
            assert_eq!(seconds(far_or_none), TOKEN_REFRESH.as_secs());
        }
    }
}
