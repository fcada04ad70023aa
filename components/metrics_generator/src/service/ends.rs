//! Polls the end offsets of a shard's partitions. A reader without a record may be at the end, waiting for a fetch, or cut off
//! from the log: only the end offset tells which.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use vivace_shards::time::{sleep, timeout};
use vivace_shards::{Class, Task, spawn};

use super::backoff::RetryTimer;
use super::log::InputLog;
use super::unix_ms;
use crate::limits::{ENDS_INTERVAL, ENDS_TIMEOUT};

/// The result of one poll.
pub struct Ends {
    pub offsets: BTreeMap<u32, u64>,
    pub asked: PollStart,
}

/// When a poll began.
#[derive(Clone, Copy)]
pub struct PollStart {
    /// By the clock of this process.
    pub wall_ms: i64,
    /// By the clocks of distributors, where those are ahead.
    pub arrival_ms: i64,
}

#[derive(Default)]
struct State {
    latest: Cell<Option<Ends>>,
    seen_ms: Cell<i64>,
}

pub struct EndPoller {
    state: Rc<State>,
    _task: Task<()>,
}

impl EndPoller {
    pub fn start(log: Rc<dyn InputLog>, partitions: Vec<u32>) -> Self {
        let state = Rc::new(State::default());
        let own = Rc::clone(&state);
        Self {
            state,
            _task: spawn(Class::Background, async move {
                if !partitions.is_empty() {
                    poll(&*log, &partitions, &own).await;
                }
            }),
        }
    }

    /// The newest result, once.
    pub fn take(&self) -> Option<Ends> {
        self.state.latest.take()
    }

    /// A record with this arrival time is in the log already.
    pub fn saw(&self, arrived_ms: i64) {
        self.state.seen_ms.set(arrived_ms);
    }
}

async fn poll(log: &dyn InputLog, partitions: &[u32], state: &State) {
    let mut backoff = RetryTimer::default();
    loop {
        let wall_ms = unix_ms();
        let asked = PollStart {
            wall_ms,
            arrival_ms: wall_ms.max(state.seen_ms.get()),
        };
        let result = timeout(ENDS_TIMEOUT, log.ends(partitions)).await;
        match result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(offsets) => {
                backoff.reset();
                state.latest.set(Some(Ends { offsets, asked }));
            }
            Err(error) if backoff.fail() => {
                tracing::warn!(msg = "the metrics generator failed to get the end offsets of its partitions; retrying", %error);
            }
            Err(_) => {}
        }
        sleep(backoff.remaining().max(ENDS_INTERVAL)).await;
    }
}
