//! Finds services and consumers that have stopped answering while their callers and producers go on without an error.

use std::collections::BTreeMap;

use vivace_semconv::is_ambiguous_name;

use super::{Answers, Evidence, Measure};
use crate::change::Change;
use crate::harm::missing_answer;
use crate::sides::Sides;
use crate::statistics::{Events, Significance};
use crate::summary::{CLIENT, CONSUMER, Group, Operation, PRODUCER, Role, SERVER, Summary, Table};
use crate::sums::{Sum as _, Timing, Totals};
use crate::thresholds::*;

/// A calling or producing operation, and the root operation of its traces. A consumer that begins its own traces answers the
/// producers of its queue, which have no root here.
type CallerKey<'s> = (&'s Operation, Option<&'s Operation>);

/// Counts are sums of weights.
#[derive(Default)]
struct Caller<'s> {
    spans: Sides<Timing>,
    /// The messages that are not due yet.
    scheduled: Sides<f64>,
    /// What its unanswered observed calls name as their peers.
    peers: Vec<&'s str>,
    /// By service, with the first of its operations in the baseline.
    answers: BTreeMap<&'s str, (&'s Operation, Sides<f64>)>,
}

impl<'s> Caller<'s> {
    fn add_answers(&mut self, handler: &'s Operation, added: Sides<f64>) {
        let known = self.answers.entry(&handler.service);
        let (known, answers) = known.or_insert((handler, Sides::default()));
        if answers.baseline == 0.0 {
            *known = handler;
        }
        *answers += added;
    }

    fn add_spans(&mut self, group: &'s Group, spans: Sides<Option<&Timing>>) {
        match group.role {
            Role::Scheduled => self.scheduled += weights(spans),
            _ => (self.spans).add(&spans.get(Timing::clone)),
        }
        if spans.observed.is_some() && matches!(group.role, Role::Own | Role::External) {
            self.peers.push(group.called());
        }
    }

    fn calls(&self) -> Sides<f64> {
        weights(self.spans.as_ref().map(Some))
    }

    /// Returns the calls that have neither failed nor been answered.
    fn unanswered(&self) -> Sides<f64> {
        let mut answers = Sides::<f64>::default();
        self.answers.values().for_each(|(_, own)| answers += *own);
        self.spans.as_ref().zip(answers, |spans, answers| {
            spans.totals.calls as f64 - answers - spans.totals.failed as f64
        })
    }
}

fn weights(spans: Sides<Option<&Timing>>) -> Sides<f64> {
    spans.get(|timing| timing.totals.calls as f64)
}

/// Returns the callers that something has answered.
fn callers(summaries: Sides<&Summary>) -> BTreeMap<CallerKey<'_>, Caller<'_>> {
    let mut callers: BTreeMap<_, Caller<'_>> = BTreeMap::new();
    let mut producers: BTreeMap<&str, &Operation> = BTreeMap::new();
    for ((group, _), _) in summaries.observed.timings.iter() {
        if group.operation.kind == PRODUCER && group.role == Role::External {
            producers.entry(&group.peer).or_insert(&group.operation);
        }
    }
    for ((link, stratum), calls) in Table::pair_in_order(summaries.map(|side| &side.calls)) {
        // Without a span of the call, nothing shows that it is still made.
        if let (Some(parent), SERVER | CONSUMER) = (&link.parent, link.child.kind)
            && matches!(parent.kind, CLIENT | PRODUCER)
        {
            let caller = callers.entry((parent, Some(&stratum.root))).or_default();
            caller.add_answers(&link.child, calls.get(|side| side.calls as f64));
        }
    }
    let timings = Table::pair_in_order(summaries.map(|side| &side.timings));
    let of_queue = |group: &Group| Some((*producers.get(&*group.peer)?, None));
    for &((group, _), spans) in &timings {
        if let Some(key) = of_queue(group).filter(|_| group.role == Role::Request) {
            let caller = callers.entry(key).or_default();
            caller.add_answers(&group.operation, weights(spans));
        }
    }
    for ((group, stratum), spans) in timings {
        if !group.is_second_observation() || group.role == Role::Scheduled {
            let of_queue = of_queue(group).filter(|_| group.operation.kind == PRODUCER);
            let own = (&group.operation, Some(&stratum.root));
            for key in of_queue.into_iter().chain([own]) {
                (callers.entry(key)).and_modify(|caller| caller.add_spans(group, spans));
            }
        }
    }
    callers
}

/// What the answers of a service are expected from.
#[derive(Default)]
struct Traffic<'s> {
    /// The weights of the requests of each root operation, and of all.
    requests: BTreeMap<Option<&'s Operation>, Sides<f64>>,
    /// By consuming service: the waits of its messages in the baseline.
    waits: BTreeMap<&'s str, Totals>,
    has_timeline: bool,
}

impl<'s> Traffic<'s> {
    fn add(&mut self, summaries: Sides<&'s Summary>) {
        for (stratum, sides) in Table::pair(summaries.map(|side| &side.requests)) {
            let weights = sides.get(|own| own.weights.sum as f64);
            for root in [None, Some(&stratum.root)] {
                *self.requests.entry(root).or_default() += weights;
            }
        }
        for ((group, _), timing) in summaries.baseline.timings.iter() {
            if group.role == Role::Queue {
                let service = &*group.operation.service;
                self.waits.entry(service).or_default().add(&timing.totals);
            }
        }
    }

    /// Returns the answers that a service should have given to a caller, and how many of them are missing. None: it is not silent.
    fn missing(&self, key: CallerKey<'s>, caller: &Caller<'s>, service: &str) -> Option<[f64; 2]> {
        let ((operation, root), (handler, answers)) = (key, caller.answers[service]);
        let (calls, requests) = (caller.calls(), *self.requests.get(&root)?);
        // One operation may call several services. If it has dropped one of them, it has no more unanswered calls than before.
        let growth = match operation.kind {
            PRODUCER => calls.observed / calls.baseline,
            _ => requests.observed / requests.baseline,
        };
        let added = |sides: Sides<f64>| sides.observed - sides.baseline * growth;
        let expected = answers.baseline * growth;
        // A consumer that begins its own traces may only have taken larger batches.
        let may_be_partial = !self.has_timeline && root.is_some();
        let is_partial = may_be_partial && answers.observed >= SILENT_SHARE * expected;
        let (most_share, long_wait) = match is_partial {
            true => (PARTLY_SILENT_SHARE, LONG_WAIT_IF_PARTLY_SILENT),
            false => (SILENT_SHARE, LONG_WAIT),
        };
        let missing = expected - if is_partial { answers.observed } else { 0.0 };
        let may_be_waiting = may_be_partial
            && handler.kind == CONSUMER
            && (self.waits.get(service)).is_none_or(|waits| waits.mean_time() >= long_wait);
        // It may only have stopped to continue the traces of its callers.
        let own_traces = self.requests.get(&Some(handler)).filter(|_| root.is_some());
        let elsewhere = own_traces.map_or(0.0, |own| added(*own));
        let is_silent = calls.min().min(requests.min()) > 0.0
            && !may_be_waiting
            && elsewhere.max(added(caller.scheduled)) < missing / 2.0
            && answers.observed < most_share * expected
            && added(caller.unanswered()) >= missing / 2.0;
        is_silent.then_some([expected, missing])
    }
}

/// It looks at incomplete traces too, since the callees of a silent service are orphans.
pub(crate) fn test<'s>(sides: Sides<&'s Summary>, change: Option<&Change>) -> Vec<Evidence<'s>> {
    // A dropped row would look like silence. So would the pause of a batch consumer, which a timeline can tell.
    if sides.iter().any(|side| side.is_cut()) || change.is_some_and(|one| !one.has_silence) {
        return Vec::new();
    }
    let mut traffic = Traffic::default();
    traffic.add(sides);
    traffic.has_timeline = change.is_some();
    let mut silent: BTreeMap<&str, Evidence<'_>> = BTreeMap::new();
    for (key, caller) in callers(sides) {
        for (&service, &(handler, answers)) in &caller.answers {
            let Some([expected, missing]) = traffic.missing(key, &caller, service) else {
                continue;
            };
            let may_be_named = |peer: &&str| peer.contains(service) || is_ambiguous_name(peer);
            let mut found = Answers {
                caller: key.0,
                per_call: answers.zip(caller.calls(), |answers, calls| answers / calls),
                has_other_host: handler.kind == SERVER && !caller.peers.iter().any(may_be_named),
            };
            // The baseline is tested for more answers.
            let mut events = Events::default();
            let sizes = caller.spans.as_ref().map(|side| side.weights.size());
            let shares = found.per_call.map(|share| share.min(1.0));
            events.add(sizes.swapped(), shares.swapped());
            let new = || Evidence::new(handler, Measure::Silence(found));
            let known = silent.entry(service).or_insert_with(new);
            if events.z() >= known.significance.z {
                (known.operation, known.is_relevant) = (handler, true);
                known.significance = Significance::of(events.z());
                known.examples = caller.spans.observed.slowest.clone();
            } else if let Measure::Silence(clearer) = known.measure {
                (found.caller, found.per_call) = (clearer.caller, clearer.per_call);
            }
            known.measure = Measure::Silence(found);
            known.shift = known.shift.max(SILENCE_SHIFT * (missing / expected));
            let all_requests = traffic.requests[&None].observed;
            known.harm += missing_answer(handler) * (expected - answers.observed) / all_requests;
        }
    }
    silent.into_values().collect()
}
