//! Cooperative yielding for code that does not know its executor.
//!
//! Long computations take a [`Pause`] and await it between pieces of work. It is a function pointer and not a type parameter, so they
//! are compiled once for all callers.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

/// Decides whether the running task yields now. A shard passes `vivace_shards::breathe`; code without an executor passes [`never`].
pub type Pause = fn() -> Yield;

/// A [`Pause`] that never yields.
pub fn never() -> Yield {
    Yield::when(false)
}

/// A future that yields to the executor at most once.
#[must_use = "a task yields only when this is awaited"]
pub struct Yield {
    is_due: bool,
}

impl Yield {
    /// Yields once if `is_due`, and is ready at once otherwise.
    #[inline]
    pub fn when(is_due: bool) -> Self {
        Self { is_due }
    }
}

impl Future for Yield {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if !self.is_due {
            return Poll::Ready(());
        }
        self.is_due = false;
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

/// Counts units of work, and calls a [`Pause`] each time that they add up to an interval.
pub struct Pacer {
    pause: Pause,
    interval: usize,
    done: usize,
}

impl Pacer {
    pub fn new(pause: Pause, interval: usize) -> Self {
        Self {
            pause,
            interval,
            done: 0,
        }
    }

    /// Counts one unit of work.
    #[inline]
    pub fn step(&mut self) -> Yield {
        self.after(1)
    }

    /// Counts `units` of work.
    #[inline]
    pub fn after(&mut self, units: usize) -> Yield {
        self.done = self.done.saturating_add(units);
        if self.done < self.interval {
            return never();
        }
        self.now()
    }

    /// Pauses whatever the count, and starts a new interval.
    #[inline]
    pub fn now(&mut self) -> Yield {
        self.done = 0;
        (self.pause)()
    }

    /// The pause itself, for callees that count their own work.
    pub fn given(&self) -> Pause {
        self.pause
    }
}

/// Runs a future that waits for nothing but pauses. It spins on any other.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    let mut context = Context::from_waker(Waker::noop());
    loop {
        if let Poll::Ready(value) = work.as_mut().poll(&mut context) {
            return value;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// How often `future` is pending. Each time it must have woken its task.
    fn yields(future: Yield) -> usize {
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(wakes.clone());
        let (mut future, mut pending) = (pin!(future), 0);
        let mut context = Context::from_waker(&waker);
        while future.as_mut().poll(&mut context).is_pending() {
            pending += 1;
        }
        assert_eq!(wakes.0.load(Ordering::Relaxed), pending);
        pending
    }

    #[test]
    fn a_pacer_yields_once_for_each_interval() {
        let mut pacer = Pacer::new(|| Yield::when(true), 3);
        let steps: Vec<usize> = (0..7).map(|_| yields(pacer.step())).collect();
        assert_eq!(steps, [0, 0, 1, 0, 0, 1, 0]);
        assert_eq!(yields(pacer.now()), 1);
        assert_eq!(yields(pacer.after(2)), 0);
        assert_eq!(yields(pacer.after(usize::MAX)), 1);
        assert_eq!(yields(Pacer::new(never, 1).step()), 0);
    }
}
