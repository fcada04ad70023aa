//! What stands between requests and a server: their time, their number, and rest for a server that does not answer.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use vivace_shards::SharedThrottle;

use crate::breaker::Breaker;
use crate::error::Failure;

#[derive(Debug)]
pub struct Guard {
    /// For logs.
    server: String,
    /// Of a request, with all it waits for.
    timeout: Duration,
    at_once: Semaphore,
    breaker: Breaker,
    throttle: SharedThrottle,
}

impl Guard {
    pub fn new(server: String, timeout: Duration, at_once: usize, breaker: Breaker) -> Self {
        Self {
            server,
            timeout,
            at_once: Semaphore::new(at_once),
            breaker,
            throttle: SharedThrottle::per_minute(1),
        }
    }

    /// Whether the server is left alone at this moment.
    pub fn rests(&self) -> bool {
        self.breaker.rests(Instant::now().into_std())
    }

    /// Makes a request, if the server is not left alone.
    pub async fn run<T>(
        &self,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let now = Instant::now();
        if !self.breaker.allows(now.into_std()) {
            return Err(Failure::Resting);
        }
        let deadline = now + self.timeout;
        let turn = timeout_at(deadline, self.at_once.acquire()).await;
        let _turn = turn.map_err(|_| Failure::Busy(self.timeout))?;
        // Who has waited for long leaves the server too little time to be blamed for it.
        let late = match now.elapsed() < self.timeout / 2 {
            true => Failure::Late(self.timeout),
            false => Failure::Busy(self.timeout),
        };
        let answer = timeout_at(deadline, request).await.unwrap_or(Err(late));
        match &answer {
            Err(error) if error.is_servers() => {
                let is_dead = self.breaker.failed(Instant::now().into_std());
                self.tell(error, is_dead);
            }
            Err(error @ Failure::Refused(_)) => {
                self.breaker.succeeded();
                self.tell(error, false);
            }
            // Without an answer nothing is known.
            Err(_) => {}
            Ok(_) => self.breaker.succeeded(),
        }
        answer
    }

    fn tell(&self, error: &Failure, left_alone: bool) {
        self.throttle.log(|suppressed| {
            let server = &self.server;
            // Documented line: it keeps its older keys.
            tracing::warn!(
                server,
                %error,
                left_alone,
                suppressed,
                kept = suppressed,
                "cache request failed; continuing without the cache"
            );
        });
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::future::join;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test]
    async fn a_server_is_not_blamed_for_the_wait_before_it() {
        let (timeout, minute) = (Duration::from_millis(400), Duration::from_secs(60));
        let breaker = Breaker::new(1, minute, minute);
        let guard = Guard::new("test".into(), timeout, 1, breaker);
        let slow = guard.run(async {
            sleep(timeout * 3 / 4).await;
            Ok(())
        });
        let (slow, waited) = join(slow, guard.run(pending::<Result<(), _>>())).await;
        assert!(slow.is_ok());
        assert!(matches!(waited, Err(Failure::Busy(_))), "{waited:?}");
        assert!(!guard.rests());
        let alone = guard.run(pending::<Result<(), _>>()).await;
        assert!(matches!(alone, Err(Failure::Late(_))), "{alone:?}");
        assert!(guard.rests());
    }
}
