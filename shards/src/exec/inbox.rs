//! Where other threads put a shard's woken tasks, and how they wake the shard.

use std::cell::Cell;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use async_task::Runnable;
use concurrent_queue::ConcurrentQueue;

use super::Meta;
use crate::time::Instant;

thread_local! {
    /// Until when the tasks that this thread wakes now may wait, in nanoseconds of the clock.
    static WAKE_BY: Cell<u64> = const { Cell::new(0) };
}

/// Runs `wake`. A sleeping shard whose tasks it wakes is left asleep if a timer ends its sleep by `deadline` anyway.
pub(crate) fn wake_by<R>(deadline: Instant, wake: impl FnOnce() -> R) -> R {
    let before = WAKE_BY.replace(deadline.as_nanos());
    let result = wake();
    WAKE_BY.set(before);
    result
}

/// The part of a shard that other threads may touch.
///
/// The queue is unbounded, but each task is in it at most once, so it holds no more entries than
/// the shard has tasks.
pub(crate) struct Inbox {
    woken: ConcurrentQueue<Runnable<Meta>>,
    /// Set by the shard right before it parks; whoever clears it must ring.
    sleeping: AtomicBool,
    /// When a timer ends the shard's latest sleep, in nanoseconds of the clock; `u64::MAX` if none does.
    alarm: AtomicU64,
    /// Write end of the bell socket, non-blocking. None in the simulator, which never parks.
    bell: Option<UnixStream>,
}

impl Inbox {
    pub(crate) fn new(bell: Option<UnixStream>) -> Self {
        Inbox {
            woken: ConcurrentQueue::unbounded(),
            sleeping: AtomicBool::new(false),
            alarm: AtomicU64::new(u64::MAX),
            bell,
        }
    }

    /// Hands a woken task to its shard from outside the shard.
    pub(crate) fn push(&self, runnable: Runnable<Meta>) {
        if let Err(refused) = self.woken.push(runnable) {
            // The shard is gone. Its tasks may only be dropped on its own thread, which no
            // longer exists, so the remains are leaked; a process does this once, at its end.
            std::mem::forget(refused.into_inner());
            return;
        }
        // If this is the alarm of an earlier sleep, the shard has yet to look at its queue before the next one.
        if self.alarm.load(Ordering::SeqCst) > WAKE_BY.get() {
            self.hurry();
        }
    }

    /// Ends the shard's sleep if tasks wait for it. A task that [`wake_by`] has left waiting is not woken a second time, so whoever
    /// has urgent work for it calls this.
    pub(crate) fn hurry(&self) {
        if !self.woken.is_empty() && self.sleeping.swap(false, Ordering::SeqCst) {
            self.ring();
        }
    }

    pub(crate) fn pop(&self) -> Option<Runnable<Meta>> {
        self.woken.pop().ok()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.woken.is_empty()
    }

    /// No more wakes are taken.
    pub(crate) fn close(&self) {
        self.woken.close();
    }

    /// Says that the shard is about to park, until `alarm` at most. Returns false when work has come in meanwhile; the
    /// caller then must not park.
    ///
    /// Either the pusher sees `sleeping` and rings, or we see what it pushed: both sides write
    /// first and read after, in one total order.
    pub(crate) fn try_sleep(&self, alarm: Option<u64>) -> bool {
        self.alarm
            .store(alarm.unwrap_or(u64::MAX), Ordering::SeqCst);
        self.sleeping.store(true, Ordering::SeqCst);
        if self.woken.is_empty() {
            return true;
        }
        self.sleeping.store(false, Ordering::SeqCst);
        false
    }

    /// Says that the shard runs and needs no ringing.
    pub(crate) fn awake(&self) {
        // Relaxed: only this thread sets the flag, so it cannot miss that.
        if self.sleeping.load(Ordering::Relaxed) {
            self.sleeping.store(false, Ordering::SeqCst);
        }
    }

    /// Makes the bell socket readable. A full socket is already readable, so errors do not matter.
    pub(crate) fn ring(&self) {
        if let Some(bell) = &self.bell {
            let _ = (&mut &*bell).write(&[1]);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::panic::Location;
    use std::time::Duration;

    use super::*;
    use crate::Class;

    #[test]
    fn a_shard_is_rung_unless_its_alarm_is_early_enough() {
        let (mut bell, theirs) = UnixStream::pair().unwrap();
        bell.set_nonblocking(true).unwrap();
        let mut has_rung = || bell.read(&mut [0; 8]).is_ok();
        let inbox = Inbox::new(Some(theirs));
        let push = || {
            let meta = Meta {
                class: Class::Ingest,
                site: Location::caller(),
            };
            let builder = async_task::Builder::new().metadata(meta);
            inbox.push(builder.spawn(|_| async {}, drop::<Runnable<Meta>>).0);
        };
        let deadline = Instant::now() + Duration::from_secs(1);
        let at = deadline.as_nanos();
        for (alarm, is_rung) in [(None, true), (Some(at + 1), true), (Some(at), false)] {
            assert!(inbox.try_sleep(alarm));
            inbox.hurry();
            assert!(!has_rung(), "nothing waits");
            wake_by(deadline, push);
            assert_eq!(has_rung(), is_rung, "{alarm:?}");
            inbox.hurry();
            assert_eq!(has_rung(), !is_rung, "{alarm:?}");
            assert!(inbox.pop().is_some());

            assert!(inbox.try_sleep(alarm));
            push();
            assert!(has_rung(), "an ordinary wake does not wait");
            assert!(inbox.pop().is_some());
        }
    }
}
