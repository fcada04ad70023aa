//! Spans of the process's own work. Without a [`Tracer`] every [`Span`] is empty, and using it costs a branch.
//!
//! Routers start a span for each request that the tracer wants. It is [`Span::current`] while the handler is polled, and gRPC calls
//! made meanwhile carry it as W3C `traceparent`. A spawned task does not inherit it: wrap its future in [`Span::scope`].

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{self, Poll};

use http::{HeaderMap, HeaderValue};

use crate::http::RequestContext;
use crate::limits::{SPAN_ATTRIBUTES, SPAN_TEXT_BYTES};
use crate::time::{self, Instant};
use crate::{context, rand};

/// Decides which requests are traced, and takes their spans.
pub trait Tracer {
    /// The span of a request that has not passed the gate yet. `endpoint` is the path under which the gate knows its route or method.
    fn request(self: Rc<Self>, endpoint: &str, request: &RequestContext) -> Span;

    /// A sampled span has ended.
    fn finished(&self, record: Record);
}

/// Whether any shard has a tracer: saves the others a lookup for each request.
/// Relaxed: a shard uses only its own tracer, and always sees its own store.
static IS_INSTALLED: AtomicBool = AtomicBool::new(false);

#[derive(Default)]
struct Installed(OnceCell<Rc<dyn Tracer>>);

thread_local! {
    static CURRENT: RefCell<Span> = const { RefCell::new(Span(None)) };
}

/// Traces the later requests of this shard. A shard has one tracer: the first.
pub fn install(tracer: Rc<dyn Tracer>) {
    let installed = context::with(|shard| shard.local(Installed::default));
    installed.0.get_or_init(|| tracer);
    IS_INSTALLED.store(true, Ordering::Relaxed);
}

pub(crate) fn request(endpoint: &str, request: &RequestContext) -> Span {
    if !IS_INSTALLED.load(Ordering::Relaxed) {
        return Span::default();
    }
    let installed = context::with(|shard| shard.local(Installed::default));
    match installed.0.get() {
        Some(tracer) => Rc::clone(tracer).request(endpoint, request),
        None => Span::default(),
    }
}

/// The place of a span in its trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parent {
    pub trace_id: u128,
    /// 0 for a root span.
    pub span_id: u64,
    /// Spans of a trace that is not sampled are propagated, but not recorded.
    pub is_sampled: bool,
    /// W3C `tracestate`.
    pub state: Option<HeaderValue>,
}

/// OpenTelemetry's span kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Internal,
    Server,
    Client,
}

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Text(String),
    Int(i64),
}

/// What was recorded of a span.
#[derive(Clone, Debug)]
pub struct Record {
    pub parent: Parent,
    pub span_id: u64,
    pub name: Cow<'static, str>,
    pub kind: Kind,
    pub start_unix_nanos: u64,
    pub end_unix_nanos: u64,
    pub attributes: Vec<(Cow<'static, str>, Value)>,
    /// Why the work failed.
    pub error: Option<String>,
}

struct Live {
    tracer: Rc<dyn Tracer>,
    /// What its children get.
    context: Parent,
    started: Instant,
    /// None if it is not sampled or has ended.
    record: RefCell<Option<Record>>,
}

impl Live {
    fn end(&self) {
        let Some(mut record) = self.record.take() else {
            return;
        };
        let nanos = u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        record.end_unix_nanos = record.start_unix_nanos.saturating_add(nanos);
        self.tracer.finished(record);
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        self.end();
    }
}

/// A handle of a span, or of none. The span ends with [`Span::end`], or when its last handle is dropped.
#[derive(Clone, Default)]
pub struct Span(Option<Rc<Live>>);

impl Span {
    /// Starts a span.
    pub fn start(
        tracer: Rc<dyn Tracer>,
        parent: Parent,
        name: Cow<'static, str>,
        kind: Kind,
    ) -> Self {
        let span_id = rand::u64().max(1);
        let context = Parent {
            span_id,
            ..parent.clone()
        };
        let record = parent.is_sampled.then(|| Record {
            parent,
            span_id,
            name,
            kind,
            start_unix_nanos: time::unix_nanos(),
            end_unix_nanos: 0,
            attributes: Vec::new(),
            error: None,
        });
        Self(Some(Rc::new(Live {
            tracer,
            context,
            started: Instant::now(),
            record: RefCell::new(record),
        })))
    }

    /// The span whose [`Span::scope`] is being polled.
    pub fn current() -> Self {
        CURRENT.with_borrow(Self::clone)
    }

    /// Starts a span below this one.
    pub fn child(&self, name: &'static str, kind: Kind) -> Self {
        match &self.0 {
            Some(live) if live.context.is_sampled => {
                let (tracer, parent) = (Rc::clone(&live.tracer), live.context.clone());
                Self::start(tracer, parent, name.into(), kind)
            }
            _ => self.clone(),
        }
    }

    /// Whether attributes are kept.
    pub fn is_recording(&self) -> bool {
        (self.0.as_ref()).is_some_and(|live| live.record.borrow().is_some())
    }

    /// The id of its trace, if that is sampled.
    pub fn trace_id(&self) -> Option<u128> {
        let context = &self.0.as_ref()?.context;
        context.is_sampled.then_some(context.trace_id)
    }

    /// Sets an attribute. A long text is truncated.
    pub fn text(&self, key: impl Into<Cow<'static, str>>, text: &str) {
        if self.is_recording() {
            self.set(key.into(), Value::Text(truncated(text)));
        }
    }

    /// Sets an attribute.
    pub fn int(&self, key: &'static str, value: impl TryInto<i64>) {
        self.set(key.into(), Value::Int(value.try_into().unwrap_or(i64::MAX)));
    }

    /// Gives the span the status "error". The first reason is kept.
    pub fn fail(&self, why: impl std::fmt::Display) {
        self.change(|record| {
            (record.error).get_or_insert_with(|| truncated(&why.to_string()));
        });
    }

    /// Ends the span now.
    pub fn end(&self) {
        if let Some(live) = &self.0 {
            live.end();
        }
    }

    /// Makes this span the parent of a request to another process.
    pub fn inject(&self, headers: &mut HeaderMap) {
        let Some(context) = self.0.as_ref().map(|live| &live.context) else {
            return;
        };
        let flags = u8::from(context.is_sampled);
        let (trace_id, span_id) = (context.trace_id, context.span_id);
        let text = format!("00-{trace_id:032x}-{span_id:016x}-{flags:02x}");
        if let Ok(value) = HeaderValue::try_from(text) {
            headers.insert("traceparent", value);
        }
        match &context.state {
            Some(state) => headers.insert("tracestate", state.clone()),
            None => headers.remove("tracestate"),
        };
    }

    /// Makes this span the current one while `future` is polled.
    pub fn scope<F: Future>(&self, future: F) -> Scoped<F> {
        Scoped {
            span: self.clone(),
            future,
        }
    }

    fn set(&self, key: Cow<'static, str>, value: Value) {
        self.change(|record| {
            record.attributes.retain(|(known, _)| *known != key);
            if record.attributes.len() < SPAN_ATTRIBUTES {
                record.attributes.push((key, value));
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut Record)) {
        if let Some(live) = &self.0
            && let Some(record) = live.record.borrow_mut().as_mut()
        {
            change(record);
        }
    }
}

fn truncated(text: &str) -> String {
    text[..text.floor_char_boundary(SPAN_TEXT_BYTES)].to_owned()
}

pin_project_lite::pin_project! {
    /// See [`Span::scope`].
    pub struct Scoped<F> {
        span: Span,
        #[pin]
        future: F,
    }
}

/// Restores the current span, also after a panic.
struct Outer(Span);

impl Drop for Outer {
    fn drop(&mut self) {
        drop(CURRENT.replace(std::mem::take(&mut self.0)));
    }
}

impl<F: Future> Future for Scoped<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _outer = (this.span.0.is_some()).then(|| Outer(CURRENT.replace(this.span.clone())));
        this.future.poll(cx)
    }
}
