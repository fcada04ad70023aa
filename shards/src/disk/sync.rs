//! The threads that write and sync.
//!
//! io_uring cannot sync a buffered file without a worker thread of the kernel, so a sync on the lane's ring wakes the storage thread, the worker, and
//! the storage thread again. A thread that makes the two calls itself is woken once.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::pwrite;
use super::transfer::Write;
use crate::limits::{DISK_QUEUE, DISK_WRITE_DEPTH};

/// One thread for each sync that is under way, up to [`DISK_WRITE_DEPTH`]. They end when this is dropped.
pub(super) struct SyncThreads {
    sender: flume::Sender<Write>,
    queue: flume::Receiver<Write>,
    /// Relaxed: it only bounds their number, and writes travel through the queue.
    threads: AtomicUsize,
}

impl SyncThreads {
    pub(super) fn start() -> io::Result<Self> {
        let (sender, queue) = flume::bounded(DISK_QUEUE);
        pwrite::start_writer("disk-sync-0", queue.clone())?;
        Ok(Self {
            sender,
            queue,
            threads: AtomicUsize::new(1),
        })
    }

    pub(super) async fn submit(&self, write: Write) -> io::Result<()> {
        let sent = self.sender.send_async(write).await;
        sent.map_err(|_| super::stopped())?;
        // An idle thread is handed the request directly.
        if !self.sender.is_empty() {
            self.grow();
        }
        Ok(())
    }

    fn grow(&self) {
        let one_more = |threads: usize| (threads < DISK_WRITE_DEPTH).then_some(threads + 1);
        let Ok(number) = (self.threads).try_update(Ordering::Relaxed, Ordering::Relaxed, one_more)
        else {
            return;
        };
        // A failed attempt counts as a thread, which bounds the attempts.
        if let Err(error) = pwrite::start_writer(&format!("disk-sync-{number}"), self.queue.clone())
        {
            tracing::warn!(%error, "failed to start another thread for disk syncs; syncs wait for the existing ones");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use futures_util::FutureExt as _;

    use super::*;
    use crate::disk::fd::Fd;

    /// Holds up the thread that drops it, which a thread does when it has finished the write.
    struct Blocker {
        reached: flume::Sender<()>,
        released: flume::Receiver<()>,
    }

    impl AsRef<[u8]> for Blocker {
        fn as_ref(&self) -> &[u8] {
            b"x"
        }
    }

    impl Drop for Blocker {
        fn drop(&mut self) {
            let _ = self.reached.send(());
            let _ = self.released.recv();
        }
    }

    #[test]
    fn a_busy_thread_holds_up_no_other_sync_until_the_limit() {
        let threads = SyncThreads::start().unwrap();
        let file = Arc::new(Fd::for_tests());
        let (reached, has_reached) = flume::unbounded();
        let (release, released) = flume::unbounded::<()>();
        let submit = || {
            let blocker = Blocker {
                reached: reached.clone(),
                released: released.clone(),
            };
            let bytes = vec![Bytes::from_owner(blocker)];
            let (write, _) = Write::new(Arc::clone(&file), 0, bytes, true);
            threads.submit(write).now_or_never().unwrap().unwrap();
        };
        for _ in 0..DISK_WRITE_DEPTH {
            submit();
            has_reached.recv().unwrap();
        }
        submit();
        assert_eq!(threads.threads.load(Ordering::Relaxed), DISK_WRITE_DEPTH);
        assert_eq!(threads.sender.len(), 1);
        drop(release);
        has_reached.recv().unwrap();
    }
}
