//! The shards of this process, this one among them.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use thiserror::Error;

use crate::mailbox::{Promise, Reply, Sender, TrySendError, oneshot};
use crate::time::Instant;
use crate::{context, exec, shard_id};

/// Why a shard has not answered.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum AskError {
    /// Its mailbox is full.
    #[error("shard {0} has too many pending requests")]
    Busy(usize),
    /// This process ends: only another one can answer.
    #[error("the server is stopping")]
    Stopping,
}

impl AskError {
    /// Whether the same shard may answer later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Busy(_))
    }
}

/// Those that can be asked, by shard. This shard gets its messages without a mailbox, so they cannot be refused.
pub struct Peers<M> {
    mailboxes: Arc<[Sender<M>]>,
    here: Rc<dyn Fn(M)>,
}

impl<M> Clone for Peers<M> {
    fn clone(&self) -> Self {
        Self {
            mailboxes: Arc::clone(&self.mailboxes),
            here: Rc::clone(&self.here),
        }
    }
}

impl<M: 'static> Peers<M> {
    /// `here` starts what a message to this shard asks for.
    pub fn new(mailboxes: Arc<[Sender<M>]>, here: impl Fn(M) + 'static) -> Self {
        Self {
            mailboxes,
            here: Rc::new(here),
        }
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.mailboxes.len()
    }

    /// Sends a shard the message that is made with the reply, at once; the future is the answer. Whoever answers can see that it was dropped
    /// (`Reply::work`, `Reply::is_closed`).
    pub fn ask<T>(&self, shard: usize, message: impl FnOnce(Reply<T>) -> M) -> Answer<T> {
        self.ask_patiently(shard, Duration::ZERO, message)
    }

    /// Like [`Self::ask`], but a shard that wakes within `patience` anyway is not woken for the message.
    pub fn ask_patiently<T>(
        &self,
        shard: usize,
        patience: Duration,
        message: impl FnOnce(Reply<T>) -> M,
    ) -> Answer<T> {
        let (reply, promise) = oneshot();
        Answer(self.send(shard, patience, message(reply)).map(|()| promise))
    }

    fn send(&self, shard: usize, patience: Duration, message: M) -> Result<(), AskError> {
        if shard == shard_id() {
            (self.here)(message);
            return Ok(());
        }
        let mailbox = self.mailboxes.get(shard).ok_or(AskError::Stopping)?;
        let sent = if patience.is_zero() {
            let sent = mailbox.try_send(message);
            if let Some(here) = context::try_current()
                && let Some(inbox) = here.run.inboxes().get(shard)
            {
                inbox.hurry();
            }
            sent
        } else {
            exec::wake_by(Instant::now() + patience, || mailbox.try_send(message))
        };
        sent.map_err(|error| match error {
            TrySendError::Full(_) => AskError::Busy(shard),
            TrySendError::Closed(_) => AskError::Stopping,
        })
    }
}

/// What a shard answers.
pub struct Answer<T>(Result<Promise<T>, AskError>);

impl<T> Future for Answer<T> {
    type Output = Result<T, AskError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            Ok(promise) => {
                let answer = Pin::new(promise).poll(cx);
                answer.map_err(|_| AskError::Stopping)
            }
            Err(error) => Poll::Ready(Err(*error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mailbox::bounded;
    use crate::sim::Sim;
    use crate::{Class, spawn};

    /// Whom a number was asked of, and where the answer goes.
    type Question = (u32, Reply<u32>);

    fn answer((number, reply): Question) {
        let _ = reply.send(number + 1);
    }

    #[test]
    fn every_shard_answers() {
        let run = Sim::new(1).run(|| async {
            let (own, _unused) = bounded::<Question>(1);
            let (other, questions) = bounded::<Question>(1);
            let peers = Peers::new([own, other].into(), answer);
            assert_eq!(peers.count(), 2);
            assert_eq!(peers.ask(0, |reply| (1, reply)).await, Ok(2));
            let answers = spawn(Class::Query, async move {
                while let Some(question) = questions.recv().await {
                    answer(question);
                }
            });
            assert_eq!(peers.ask(1, |reply| (2, reply)).await, Ok(3));
            drop(answers);
            Ok(())
        });
        run.unwrap();
    }

    #[test]
    fn who_does_not_answer_is_named() {
        let run = Sim::new(1).run(|| async {
            let (own, _unused) = bounded::<Question>(1);
            let (other, questions) = bounded::<Question>(1);
            let peers = Peers::new([own, other].into(), drop);
            // Dropped without an answer.
            let ignored = peers.ask(0, |reply| (1, reply)).await;
            assert_eq!(ignored, Err(AskError::Stopping));
            let waits = peers.ask(1, |reply| (1, reply));
            let refused = peers.ask(1, |reply| (1, reply)).await;
            assert_eq!(refused, Err(AskError::Busy(1)));
            assert!(AskError::Busy(1).is_retryable() && !AskError::Stopping.is_retryable());
            let (_, reply) = questions.recv().await.ok_or("nothing was sent")?;
            assert!(!reply.is_closed());
            drop(waits);
            assert!(reply.is_closed());
            drop(questions);
            let late = peers.ask(1, |reply| (1, reply)).await;
            assert_eq!(late, Err(AskError::Stopping));
            Ok(())
        });
        run.unwrap();
    }
}
