//! A span as a recorder takes it.

use vivace_semconv::SpanPurpose;

use crate::summary::SERVER;

/// The resource attributes that findings are broken down by, coarsest first.
pub const PLACE_ATTRIBUTES: [&str; 3] =
    ["service.version", "cloud.availability_zone", "k8s.pod.name"];
/// It takes the place of a missing `k8s.pod.name`.
pub const INSTANCE_ATTRIBUTE: &str = "service.instance.id";

/// A text of one recorder. The default is the empty one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(pub(super) u32);

impl Name {
    /// Returns its element of a list that has one for each name but the empty one.
    #[inline]
    pub(super) fn among<T>(self, all: &[T]) -> Option<&T> {
        all.get((self.0 as usize).wrapping_sub(1))
    }
}

/// The values of [`PLACE_ATTRIBUTES`].
pub type Place = [Name; 3];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Parent {
    #[default]
    Root,
    /// The span is an orphan.
    Missing,
    /// A position among the spans of the trace.
    At(u32),
}

/// Times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Span {
    pub id: u64,
    pub parent: Parent,
    pub start: u64,
    pub duration: u64,
    pub self_time: u64,
    pub critical_time: u64,
    pub service: Name,
    /// `*` stands for any text, such as an ID.
    pub name: Name,
    /// OTLP's number.
    pub kind: u8,
    pub is_error: bool,
    /// Its status code says that a request was rejected for overload.
    pub is_throttled: bool,
    /// It only writes the response of its parent, and fails because that has.
    pub writes_response: bool,
    /// Its attributes say that it fetches messages.
    pub is_receive: bool,
    /// It fetches messages from a broker whose instrumentations never process them in the same span.
    pub only_fetches: bool,
    /// Its attributes say that its message is to be delivered later.
    pub is_scheduled: bool,
    /// Its message is in a partition, which can lag while the others do not.
    pub has_partition: bool,
    /// What its attributes say that it calls, which is used only if no span answers it. For a consumer: its queue.
    pub peer: Name,
    /// For a call of a database: its system, such as `redis`, and the instrumentation scope that has reported the call.
    pub database: Name,
    pub scope: Name,
    pub place: Place,
    /// How many spans it stands for. With 0 it only shapes the tree.
    pub weight: f64,
}

impl Span {
    /// Returns the purpose of its name, among those of all names of a recorder.
    #[inline]
    pub(super) fn purpose(&self, all: &[SpanPurpose]) -> SpanPurpose {
        *self.name.among(all).unwrap_or(&SpanPurpose::Work)
    }

    #[inline]
    pub(crate) fn end(&self) -> u64 {
        self.start.saturating_add(self.duration)
    }

    #[inline]
    pub(crate) fn times(&self) -> std::ops::Range<u64> {
        self.start..self.end()
    }

    /// By convention, a server does not mark its 429 as an error.
    #[inline]
    pub(crate) fn has_failed(&self) -> bool {
        self.is_error || self.is_throttled && self.kind == SERVER
    }
}
