//! Millions of traces of two small spans, in which `front` calls `db`. Everything about a trace follows from its number, so the right
//! answer to a query can be computed.

use std::ops::Range;

use super::Random;
use super::shop::Value;
use super::shop::otlp::{attributes, bytes, fixed64, message, varint};
use super::varied::Window;

/// Traces whose roots are in one request.
pub const REQUEST_TRACES: u64 = 1_000;
/// Root spans are named `GET /page/0` and so on.
const PAGES: u64 = 20;
/// The longest span.
const SPAN_NANOS_MOST: u64 = 200_000_000;
const SECOND: u64 = 1_000_000_000;
/// How much later than its root the child of a split trace starts, and is sent.
const DELAYS: [u64; 2] = [30 * 60 * SECOND, 3 * 3_600 * SECOND];

/// How trace IDs are made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "load", derive(clap::ValueEnum))]
pub enum Ids {
    /// 128 random bits.
    Random,
    /// 64 random bits after 8 zero bytes.
    Short,
    /// The start in Unix seconds, then 96 random bits, as X-Ray makes them.
    Timed,
}

/// Traces that start at equal intervals.
#[derive(Debug, Clone, Copy)]
pub struct Calls {
    /// At least 1.
    pub traces: u64,
    /// Their IDs.
    pub ids: Ids,
    /// Traces in 100 whose child starts half an hour or three hours late, unless that is after the window.
    pub split_percent: u64,
    /// When spans start. It has at least a nanosecond for each trace.
    pub window: Window,
}

/// One trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Call {
    /// From 0 on, in the order of starts. The root has it as the attribute `order`, in ten digits.
    pub number: u64,
    /// Its trace ID.
    pub id: [u8; 16],
    /// Of the root, in Unix nanoseconds.
    pub start: u64,
    /// Nanoseconds from the root's start to the child's.
    pub delay: u64,
    /// Duration of each span.
    span_nanos: u64,
    span_ids: [u64; 2],
}

impl Call {
    /// The number in the root's name.
    pub fn page(&self) -> u64 {
        self.number % PAGES
    }

    /// Whether the child has an error. Only calls of page 0 fail.
    pub fn has_failed(&self) -> bool {
        self.number.is_multiple_of(5 * PAGES)
    }

    /// The duration of the whole trace.
    pub fn nanos(&self) -> u64 {
        self.delay + self.span_nanos
    }

    /// As the API takes it.
    pub fn hex_id(&self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.id))
    }
}

impl Calls {
    /// Nanoseconds from the start of one trace to the next.
    fn interval(&self) -> u64 {
        (self.window.to - self.window.from) / self.traces
    }

    /// The trace with this number.
    pub fn call(&self, number: u64) -> Call {
        let mut random = Random::new(Random::new(number).next_u64());
        let interval = self.interval();
        let start = self.window.from + number * interval;
        let (low, high) = (random.next_u64(), random.next_u64());
        let high = match self.ids {
            Ids::Random => high,
            Ids::Short => 0,
            Ids::Timed => ((start / SECOND) << 32) | (high >> 32),
        };
        let is_split = random.below(100) < self.split_percent;
        let lag = DELAYS[random.below(2) as usize] / interval;
        let is_split = is_split && number + lag < self.traces;
        Call {
            number,
            id: ((u128::from(high) << 64) | u128::from(low)).to_be_bytes(),
            start,
            delay: if is_split { lag * interval } else { 0 },
            span_nanos: 1_000_000 + random.below(SPAN_NANOS_MOST - 1_000_000),
            span_ids: [random.next_u64() | 1, (random.next_u64() << 1) | 2],
        }
    }

    /// The trace whose root starts at this time.
    pub fn starting_at(&self, start: u64) -> Option<Call> {
        let number = start.checked_sub(self.window.from)? / self.interval();
        let call = (number < self.traces).then(|| self.call(number));
        call.filter(|call| call.start == start)
    }

    /// All traces, oldest first.
    pub fn all(&self) -> impl Iterator<Item = Call> {
        (0..self.traces).map(|number| self.call(number))
    }

    /// OTLP requests with all spans, in the order of their starts.
    pub fn requests(&self) -> impl Iterator<Item = Vec<u8>> {
        let firsts = (0..self.traces).step_by(REQUEST_TRACES as usize);
        firsts.map(|first| self.request(first..self.traces.min(first + REQUEST_TRACES)))
    }

    /// The roots of these traces, and the children that start at the same times.
    fn request(&self, numbers: Range<u64>) -> Vec<u8> {
        let (mut roots, mut children) = (Vec::new(), Vec::new());
        let interval = self.interval();
        let lags = DELAYS.map(|delay| delay / interval);
        for number in numbers {
            let call = self.call(number);
            message(&mut roots, 2, |out| root(out, &call));
            let earlier = lags.iter().filter(|&&lag| (1..=number).contains(&lag));
            let earlier = earlier.map(|lag| self.call(number - lag));
            for parent in earlier.chain([call]) {
                if parent.start + parent.delay == call.start {
                    message(&mut children, 2, |out| child(out, &parent));
                }
            }
        }
        let mut request = Vec::new();
        for (service, spans) in [("front", roots), ("db", children)] {
            message(&mut request, 1, |out| {
                let name = [("service.name", Value::Text(service))];
                message(out, 1, |out| attributes(out, 1, &name));
                bytes(out, 2, &spans);
            });
        }
        request
    }
}

fn root(out: &mut Vec<u8>, call: &Call) {
    bytes(out, 1, &call.id);
    bytes(out, 2, &call.span_ids[0].to_be_bytes());
    bytes(out, 5, format!("GET /page/{}", call.page()).as_bytes());
    varint(out, 6, 2);
    fixed64(out, 7, call.start);
    fixed64(out, 8, call.start + call.span_nanos);
    let order = format!("{:010}", call.number);
    attributes(out, 9, &[("order", Value::Text(&order))]);
}

fn child(out: &mut Vec<u8>, call: &Call) {
    bytes(out, 1, &call.id);
    bytes(out, 2, &call.span_ids[1].to_be_bytes());
    bytes(out, 4, &call.span_ids[0].to_be_bytes());
    bytes(out, 5, format!("select t{}", call.number % 7).as_bytes());
    varint(out, 6, 3);
    fixed64(out, 7, call.start + call.delay);
    fixed64(out, 8, call.start + call.nanos());
    if call.has_failed() {
        message(out, 15, |out| varint(out, 3, 2));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
    use prost::Message;

    use super::*;

    #[test]
    fn requests_have_each_span_once_and_as_its_call_says() -> Result<(), prost::DecodeError> {
        let from = 1_800_000_000 * SECOND;
        for ids in [Ids::Random, Ids::Short, Ids::Timed] {
            let to = from + 23 * 3_600 * SECOND;
            let calls = Calls {
                traces: 2_500,
                ids,
                split_percent: 10,
                window: Window { from, to },
            };
            let mut traces = BTreeMap::<_, Vec<_>>::new();
            for request in calls.requests() {
                let resources = ExportTraceServiceRequest::decode(&request[..])?.resource_spans;
                let scopes = resources.into_iter().flat_map(|one| one.scope_spans);
                for span in scopes.flat_map(|scope| scope.spans) {
                    traces.entry(span.trace_id.clone()).or_default().push(span);
                }
            }
            assert_eq!(traces.len(), 2_500);
            for call in calls.all() {
                let [root, child] = &traces[&call.id[..]][..] else {
                    panic!("{call:?} does not have two spans");
                };
                assert_eq!(calls.starting_at(root.start_time_unix_nano), Some(call));
                assert_eq!(child.parent_span_id, root.span_id);
                assert_eq!(child.end_time_unix_nano - call.start, call.nanos());
                assert_eq!(child.status.is_some(), call.has_failed());
                assert!(child.start_time_unix_nano < to);
                let seconds = (call.start / SECOND).to_be_bytes();
                assert_eq!(call.id[..8] == [0; 8], ids == Ids::Short);
                assert_eq!(call.id[..4] == seconds[4..], ids == Ids::Timed);
            }
            let far = calls.all().filter(|call| call.delay > DELAYS[0]).count();
            assert!((60..160).contains(&far), "{far}");
        }
        Ok(())
    }
}
