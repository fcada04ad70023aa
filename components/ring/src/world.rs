//! Where the work of a ring runs: on the side runtime, or in a simulated world, where there is no other thread.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use vivace_shards::time::unix_nanos;
#[cfg(feature = "sim")]
use vivace_shards::{Class, rand};

use crate::watched::Watched;

/// Futures are `Send` in both.
#[derive(Clone, Debug)]
pub enum World {
    Real(Handle),
    /// What others change is seen after a delay from this range.
    #[cfg(feature = "sim")]
    Simulated {
        delay: std::ops::Range<Duration>,
    },
}

impl World {
    /// Runs a task until it ends, or until `ended` is true.
    pub fn spawn(
        &self,
        ended: Arc<Watched<bool>>,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let task = async move {
            tokio::select! {
                biased;
                _ = ended.until(|ended| *ended) => {}
                () = task => {}
            }
        };
        match self {
            // It ends by itself.
            Self::Real(side) => drop(side.spawn(task)),
            #[cfg(feature = "sim")]
            Self::Simulated { .. } => vivace_shards::spawn(Class::Background, task).detach(),
        }
    }

    /// Only within a task of this world.
    pub async fn sleep(&self, time: Duration) {
        match self {
            Self::Real(_) => tokio::time::sleep(time).await,
            #[cfg(feature = "sim")]
            Self::Simulated { .. } => {
                // Timers of the simulation stay on their shard.
                let (end, ended) = tokio::sync::oneshot::channel::<()>();
                let timer = async move {
                    vivace_shards::time::sleep(time).await;
                    drop(end);
                };
                vivace_shards::spawn(Class::Background, timer).detach();
                let _ = ended.await;
            }
        }
    }

    /// None if the time is over first.
    pub async fn timeout<T>(&self, time: Duration, task: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            result = task => Some(result),
            () = self.sleep(time) => None,
        }
    }

    /// Waits as long as a simulated network takes.
    pub async fn travel(&self) {
        #[cfg(feature = "sim")]
        if let Self::Simulated { delay } = self {
            let spread = delay.end.saturating_sub(delay.start).as_nanos() as u64;
            let time = delay.start + Duration::from_nanos(rand::below(spread));
            self.sleep(time).await;
        }
    }
}

/// Seconds since 1970.
pub fn now() -> i64 {
    (unix_nanos() / 1_000_000_000) as i64
}
