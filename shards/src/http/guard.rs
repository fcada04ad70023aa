//! The watch over one connection: what it has read and written, since when it waits, and when that has taken too long.
//!
//! hyper sees requests, this sees bytes. Together they tell a client that thinks (fine) from one that drips a header,
//! or never takes its answer (not fine).

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use super::head::{Head, HeadError, HeadLimits};
use crate::time::{self, Instant};

/// Bytes a client must take within the write timeout once it has stopped taking everything at once.
const WRITE_PROGRESS: u64 = 16 * 1024;

/// How much of a head is read at once where hyper does not get it.
const PIECE: usize = 4 * 1024;

/// The requests over which a connection's pauses are averaged.
const PAUSES: usize = 8;

/// What a connection holds beside its read buffer and its requests, and what TLS adds.
const CONNECTION_BYTES: u64 = 40 << 10;
const TLS_BYTES: u64 = 24 << 10;

/// The limits in time of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// From the first byte of a request's head (on a new connection: from its start) to its end.
    pub(crate) header: Duration,
    /// Without any request.
    pub(crate) idle: Option<Duration>,
    /// With bytes to send that the client does not take.
    pub(crate) write: Duration,
}

/// What the watch says about the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Fine; look again at this time.
    Wait(Instant),
    /// Nothing to do on it for too long: say goodbye.
    Idle,
    /// The client holds it up: cut it.
    Stalled,
}

/// What the client's next byte belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// To a request of HTTP/1 that it begins.
    NewHead,
    /// To the head that began last.
    Head,
    /// To a body, to HTTP/2, or to a head of which hyper had the beginning before its time.
    Other,
}

/// Shared by the socket, the requests and the driver of one connection.
#[derive(Debug)]
pub(crate) struct Activity {
    /// Since when it is to close because its shard has too many connections.
    pub(super) evicted_at: Cell<Option<Instant>>,
    pub(super) opened_at: Instant,
    has_tls: bool,
    /// The read buffer that it keeps while it is idle.
    read_buffer_bytes: Cell<usize>,
    read: Cell<u64>,
    written: Cell<u64>,
    /// The first bytes of the connection, as many as are needed to know HTTP/2's preface.
    preface: Cell<([u8; 3], u8)>,
    /// Requests whose answers are not finished.
    open: Cell<u32>,
    served: Cell<u64>,
    idle_since: Cell<Instant>,
    /// The idle time before each of the last requests.
    pauses: [Cell<Duration>; PAUSES],
    /// When the first byte after the last request came.
    head_since: Cell<Option<Instant>>,
    /// Since when the client takes too little, and what was written by then.
    blocked: Cell<Option<(Instant, u64)>>,
    next: Cell<Next>,
    /// The last four bytes of the client.
    tail: Cell<u32>,
    /// What hyper did not get of the target of the next request, or why its head was refused.
    aside: RefCell<Option<Result<Bytes, HeadError>>>,
}

impl Activity {
    pub(crate) fn new(has_tls: bool) -> Rc<Self> {
        Rc::new(Self {
            evicted_at: Cell::new(None),
            opened_at: Instant::now(),
            has_tls,
            read_buffer_bytes: Cell::new(0),
            read: Cell::new(0),
            written: Cell::new(0),
            preface: Cell::default(),
            open: Cell::new(0),
            served: Cell::new(0),
            idle_since: Cell::new(Instant::now()),
            pauses: Default::default(),
            head_since: Cell::new(None),
            blocked: Cell::new(None),
            next: Cell::new(Next::NewHead),
            tail: Cell::new(0),
            aside: RefCell::default(),
        })
    }

    /// What was kept apart from the request that begins.
    pub(crate) fn take_aside(&self) -> Option<Result<Bytes, HeadError>> {
        self.aside.take()
    }

    /// A request's head is complete; the guard's end is the end of its answer.
    pub(crate) fn request(self: &Rc<Self>, has_body: bool) -> OpenRequest {
        // hyper reads only when it has no whole head left. So if the last bytes that it has read end one, it has nothing left.
        let tail = self.tail.get();
        let ends_head = tail & 0xffff == 0x0a0a || tail & 0xff_ffff == 0x0a_0d0a;
        self.next
            .set(match ends_head && !has_body && !self.is_h2() {
                true => Next::NewHead,
                false => Next::Other,
            });
        let pause = match (self.open.get(), self.served.get()) {
            (0, 1..) => self.idle_since.get().elapsed(),
            _ => Duration::ZERO,
        };
        self.pauses[self.served.get() as usize % PAUSES].set(pause);
        self.open.set(self.open.get() + 1);
        self.served.set(self.served.get() + 1);
        self.head_since.set(None);
        OpenRequest {
            activity: Rc::clone(self),
            pause: self.pauses.iter().map(Cell::get).sum::<Duration>() / PAUSES as u32,
        }
    }

    /// Whether it has had no request yet.
    pub(super) fn is_new(&self) -> bool {
        self.served.get() == 0
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        CONNECTION_BYTES + TLS_BYTES * u64::from(self.has_tls) + self.read_buffer_bytes.get() as u64
    }

    /// Returns for how long it has had no request, and nothing to write.
    pub(super) fn idle_time(&self) -> Duration {
        match (self.open.get(), self.blocked.get()) {
            (0, None) => self.idle_since.get().elapsed(),
            _ => Duration::ZERO,
        }
    }

    /// HTTP/1 keeps its largest buffer, while that of a large HTTP/2 frame goes with its request.
    fn note_read_buffer(&self, capacity: usize) {
        if self.is_h2() || capacity > self.read_buffer_bytes.get() {
            self.read_buffer_bytes.set(capacity);
        }
    }

    pub(super) fn is_h2(&self) -> bool {
        // No HTTP/1 method starts like this.
        self.preface.get().0 == *b"PRI"
    }

    fn on_read(&self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        self.read.set(self.read.get() + bytes.len() as u64);
        let (mut first, mut known) = self.preface.get();
        if usize::from(known) < first.len() {
            for byte in bytes {
                let Some(slot) = first.get_mut(usize::from(known)) else {
                    break;
                };
                *slot = *byte;
                known += 1;
            }
            self.preface.set((first, known));
        }
        let last = &bytes[bytes.len().saturating_sub(4)..];
        let tail = last
            .iter()
            .fold(self.tail.get(), |tail, byte| tail << 8 | u32::from(*byte));
        self.tail.set(tail);
        if self.open.get() > 0 || self.is_h2() {
            self.next.set(Next::Other);
        }
        if self.open.get() == 0 && self.head_since.get().is_none() {
            self.head_since.set(Some(Instant::now()));
        }
    }

    fn on_write(&self, wanted: usize, taken: usize) {
        let written = self.written.get() + taken as u64;
        self.written.set(written);
        if let Some((_, mark)) = self.blocked.get()
            && (taken == wanted || written - mark >= WRITE_PROGRESS)
        {
            self.blocked.set(None);
        }
    }

    fn on_write_blocked(&self) {
        if self.blocked.get().is_none() {
            self.blocked.set(Some((Instant::now(), self.written.get())));
        }
    }

    /// What to do now, by the clock.
    pub(crate) fn verdict(&self, now: Instant, patience: &Patience) -> Verdict {
        let mut next = now + patience.write;
        if let Some((since, _)) = self.blocked.get() {
            let deadline = since + patience.write;
            if now >= deadline {
                return Verdict::Stalled;
            }
            next = next.min(deadline);
        }
        if self.open.get() > 0 {
            return Verdict::Wait(next);
        }
        let (deadline, verdict) = match self.head_since.get() {
            Some(since) if !self.is_h2() => (since + patience.header, Verdict::Stalled),
            _ if self.served.get() == 0 && !self.is_h2() => {
                (self.idle_since.get() + patience.header, Verdict::Stalled)
            }
            _ => match patience.idle {
                Some(idle) => (self.idle_since.get() + idle, Verdict::Idle),
                None => return Verdict::Wait(next),
            },
        };
        if now >= deadline {
            return verdict;
        }
        Verdict::Wait(next.min(deadline))
    }
}

/// A request in progress.
pub(crate) struct OpenRequest {
    activity: Rc<Activity>,
    /// See [`super::RequestContext::pause`].
    pub(crate) pause: Duration,
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let open = self.activity.open.get().saturating_sub(1);
        self.activity.open.set(open);
        if open == 0 {
            self.activity.idle_since.set(Instant::now());
        }
    }
}

/// After our last byte, what the client still sends is read and thrown away within these bounds: closing over unread bytes
/// would reset the connection and take the answer with it.
const LINGER: Duration = Duration::from_millis(500);
const LINGER_BYTES: usize = 4 * 1024 * 1024;

enum Closing {
    No,
    /// Our side is closed; until when to listen, and how many bytes more.
    Lingering(time::Sleep, usize),
}

/// A socket (or TLS stream) that reports to an [`Activity`].
pub(crate) struct Guarded<S> {
    inner: S,
    activity: Rc<Activity>,
    head: Head,
    limits: HeadLimits,
    closing: Closing,
}

impl<S> Guarded<S> {
    pub(crate) fn new(inner: S, activity: Rc<Activity>, limits: HeadLimits) -> Self {
        Self {
            inner,
            activity,
            head: Head::new(limits),
            limits,
            closing: Closing::No,
        }
    }

    /// Keeps apart what hyper does not get of a head.
    fn divert(&mut self, bytes: &[u8]) {
        if let Some(aside) = self.head.divert(bytes) {
            *self.activity.aside.borrow_mut() = Some(aside);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        this.activity.note_read_buffer(buf.capacity());
        if this.activity.next.get() == Next::NewHead && this.activity.open.get() == 0 {
            this.activity.next.set(Next::Head);
            this.head = Head::new(this.limits);
        }
        if this.activity.next.get() != Next::Head {
            let before = buf.filled().len();
            std::task::ready!(Pin::new(&mut this.inner).poll_read(cx, buf))?;
            this.activity.on_read(&buf.filled()[before..]);
            return Poll::Ready(Ok(()));
        }
        while !this.head.give(buf) {
            let room = this.head.room();
            if room > 0 {
                let before = buf.filled().len();
                let mut some = (&mut this.inner).take(room as u64);
                std::task::ready!(Pin::new(&mut some).poll_read(cx, buf))?;
                let read = &buf.filled()[before..];
                this.activity.on_read(read);
                let taken = this.head.passed(read);
                let behind = read[taken..].to_vec();
                if !behind.is_empty() {
                    buf.set_filled(before + taken);
                    this.divert(&behind);
                }
                if taken > 0 || behind.is_empty() {
                    break;
                }
                continue;
            }
            let mut piece = [0u8; PIECE];
            let mut piece = ReadBuf::new(&mut piece);
            std::task::ready!(Pin::new(&mut this.inner).poll_read(cx, &mut piece))?;
            if piece.filled().is_empty() {
                break;
            }
            this.activity.on_read(piece.filled());
            this.divert(piece.filled());
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> Guarded<S> {
    fn wrote(&self, wanted: usize, polled: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        match &polled {
            Poll::Ready(Ok(taken)) => self.activity.on_write(wanted, *taken),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.activity.on_write_blocked(),
        }
        polled
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Guarded<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.wrote(buf.len(), polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let wanted = bufs.iter().map(|buf| buf.len()).sum();
        let polled = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.wrote(wanted, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if matches!(this.closing, Closing::No) {
            std::task::ready!(Pin::new(&mut this.inner).poll_shutdown(cx))?;
            this.closing = Closing::Lingering(time::sleep(LINGER), LINGER_BYTES);
        }
        let Closing::Lingering(until, left) = &mut this.closing else {
            return Poll::Ready(Ok(()));
        };
        let mut scratch = [0u8; 8 * 1024];
        while *left > 0 {
            let mut buf = ReadBuf::new(&mut scratch);
            match Pin::new(&mut this.inner).poll_read(cx, &mut buf) {
                Poll::Ready(Ok(())) if !buf.filled().is_empty() => {
                    *left = left.saturating_sub(buf.filled().len());
                }
                Poll::Ready(_) => return Poll::Ready(Ok(())),
                Poll::Pending => return Pin::new(until).poll(cx).map(Ok),
            }
        }
        Poll::Ready(Ok(()))
    }
}
