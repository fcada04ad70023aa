//! A small tokio runtime beside the shards, for libraries that need one and for calls that block.
//!
//! The whole operation is spawned there and awaited from the shard. In the simulator there is no
//! other thread: the future runs as a background task, a blocking call runs in place.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;
use vivace_boxed::boxed;

use crate::context::in_sim;
use crate::exec::Class;
use crate::limits::{SHARDS_PER_SIDE_WORKER, SIDE_BLOCKING_THREADS, SIDE_KEEP_ALIVE, SIDE_WORKERS};
use crate::runtime::affinity;

/// Why a side operation gave no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The side runtime could not be started.
    #[error("failed to start the side runtime: {0}")]
    Start(String),
    /// The operation panicked.
    #[error("an operation on the side runtime panicked: {0}")]
    Panicked(String),
    /// The side runtime was stopping.
    #[error("the operation was cancelled by the side runtime")]
    Cancelled,
}

impl Error {
    /// Whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Error::Cancelled)
    }
}

/// Runs `fut` on the side runtime. Dropping the returned future aborts it.
pub async fn spawn<T: Send + 'static>(
    fut: impl Future<Output = T> + Send + 'static,
) -> Result<T, Error> {
    spawn_erased(Box::pin(fut.map(erase))).await.map(restore)
}

/// Runs a blocking call on a thread of the side runtime. A call that has begun runs to its end
/// even if the returned future is dropped.
pub async fn blocking<T: Send + 'static>(
    f: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    blocking_erased(Box::new(|| erase(f()))).await.map(restore)
}

/// The output of any operation. With one type of output, tokio's task machinery is compiled once.
type Erased = Box<dyn Any + Send>;

fn erase<T: Send + 'static>(output: T) -> Erased {
    Box::new(output)
}

fn restore<T: 'static>(output: Erased) -> T {
    *output.downcast().expect("the type that was erased")
}

#[boxed(Send)]
async fn spawn_erased(fut: BoxFuture<'static, Erased>) -> Result<Erased, Error> {
    if in_sim() {
        let task = crate::exec::spawn(Class::Background, fut);
        return task.fallible().await.ok_or_else(panicked_in_sim);
    }
    Joined(handle()?.spawn(fut)).await
}

#[boxed(Send)]
async fn blocking_erased(f: Box<dyn FnOnce() -> Erased + Send>) -> Result<Erased, Error> {
    if in_sim() {
        return spawn_erased(Box::pin(async move { f() })).await;
    }
    Joined(handle()?.spawn_blocking(f)).await
}

/// The side runtime, for libraries that want to be given one.
///
/// # Errors
/// [`Error::Start`] if its threads cannot be made.
pub fn handle() -> Result<Handle, Error> {
    static SIDE: OnceLock<Result<Runtime, Error>> = OnceLock::new();
    let side = SIDE.get_or_init(|| {
        let shards = affinity::served_shards();
        let workers = SIDE_WORKERS.max(shards / SHARDS_PER_SIDE_WORKER);
        // The workers are the first threads that the runtime starts.
        let started = AtomicUsize::new(0);
        let name = move || match started.fetch_add(1, Relaxed) < workers {
            true => "side".to_owned(),
            false => "side-blocking".to_owned(),
        };
        Builder::new_multi_thread()
            .worker_threads(workers)
            .max_blocking_threads(SIDE_BLOCKING_THREADS.max(shards) + 1)
            .thread_keep_alive(SIDE_KEEP_ALIVE)
            .thread_name_fn(name)
            .on_thread_start(affinity::stand_back)
            .enable_all()
            .build()
            .inspect(keep_blocking_thread)
            .map_err(|e| Error::Start(e.to_string()))
    });
    match side {
        Ok(runtime) => Ok(runtime.handle().clone()),
        Err(e) => Err(e.clone()),
    }
}

/// Keeps blocking calls working while the process cannot start threads. tokio panics then unless a blocking thread exists, so one is
/// parked for good. Empty calls keep a second one from expiring, which runs the queued calls.
fn keep_blocking_thread(runtime: &Runtime) {
    runtime.spawn_blocking(|| {
        loop {
            std::thread::park();
        }
    });
    runtime.spawn(async {
        loop {
            tokio::task::spawn_blocking(|| {});
            tokio::time::sleep(SIDE_KEEP_ALIVE * 2 / 3).await;
        }
    });
}

fn panicked_in_sim() -> Error {
    Error::Panicked("see the simulation's poison reason".to_owned())
}

/// A join handle that aborts its task when dropped.
struct Joined<T>(JoinHandle<T>);

impl<T> Future for Joined<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map_err(|e| {
            if e.is_panic() {
                Error::Panicked(crate::exec::panic_text(e.into_panic().as_ref()))
            } else {
                Error::Cancelled
            }
        })
    }
}

impl<T> Drop for Joined<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
