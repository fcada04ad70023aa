//! Pins: traces that are stored because somebody asked for them, whatever the policies say.
//!
//! No vote or limit looks at a pin. A span that the policies keep has its threshold as without the pin, and the other spans of a pinned
//! trace have weight 0, so every weighted count is the same as without pins.

use std::collections::BTreeMap;

use vivace_model::{SpanBatch, TraceId};
use vivace_sampling::{Annotate, Charge, Threshold};

use crate::explain::{ExplainedDecision, TraceOutcome};
use crate::limits::{PIN_MEMORY_PARTS, TENANT_PINS};
use crate::sampler::{DueRecords, Sampler, seconds};
use crate::step::{Sampled, Step, TenantStep};
use crate::tenant::Tenant;

/// In `at.policy` and the decisions API. No policy's name begins with `_`.
pub const PIN_POLICY: &str = "_pinned";

/// What has become of a request to pin a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pinning {
    Pinned,
    /// It was kept or pinned before.
    Stored,
    /// It has no recent span that the sampler has read.
    Unknown,
    TooMany,
}

impl Sampler {
    /// Pins traces of tenants. Call it between steps. The caller makes the step durable and forwards it before it calls anything else
    /// or reports a result. No step: nothing has changed.
    pub fn pin(&mut self, traces: &[(&str, TraceId)]) -> (Option<Step>, Vec<Pinning>) {
        let (floor, now) = (self.floor(), seconds(self.clock()));
        let all: u64 = self.tenants.values().map(|own| own.pins.bytes()).sum();
        let has_room = all < self.settings.memory_bytes / PIN_MEMORY_PARTS;
        let mut new: BTreeMap<&str, Vec<TraceId>> = BTreeMap::new();
        let pin = |&(name, id)| {
            let Some(tenant) = self.tenants.get_mut(name) else {
                return Pinning::Unknown;
            };
            if tenant.stores(id) {
                Pinning::Stored
            } else if !tenant.may_lose(id, floor) {
                Pinning::Unknown
            } else if !has_room || tenant.pins.len() >= TENANT_PINS {
                Pinning::TooMany
            } else {
                tenant.add_pin(id, now);
                new.entry(name).or_default().push(id);
                Pinning::Pinned
            }
        };
        let results = traces.iter().map(pin).collect();
        if new.is_empty() {
            return (None, results);
        }
        let part = |(name, new_pins)| {
            let compiled = self.tenants.get(name).and_then(|own| own.compiled.as_ref());
            let sampled = Sampled {
                version: compiled.map_or(0, |own| own.version),
                annotate: compiled.map_or(Annotate::None, |own| own.annotate),
                writes_randomness: compiled.is_some_and(|own| own.writes_randomness),
                salt: compiled.and_then(|own| own.rules.salt()),
                new_pins,
                ..Sampled::default()
            };
            (name, sampled)
        };
        let parts = new.into_iter().map(part).collect();
        (Some(self.step_without_records(parts)), results)
    }

    /// A step that only brings back earlier spans of some tenants.
    pub(crate) fn step_without_records(&mut self, parts: Vec<(&str, Sampled)>) -> Step {
        let mut step = self.decide(&DueRecords::default(), &[]);
        for (name, sampled) in parts {
            // Its parts only have borders, which these repeat.
            step.parts.retain(|part| part.tenant != name);
            let border = self.tenants[name].border.max(step.done);
            step.parts.push(TenantStep {
                tenant: name.to_owned(),
                from: border,
                to: border,
                sampled: Some(sampled),
            });
        }
        step
    }

    /// Whether a trace is kept or pinned.
    pub fn stores(&self, tenant: &str, id: TraceId) -> bool {
        self.tenants.get(tenant).is_some_and(|own| own.stores(id))
    }
}

impl Tenant {
    pub(crate) fn stores(&self, id: TraceId) -> bool {
        self.keeps.get(id).is_some() || self.pins.get(id).is_some()
    }

    /// Of a trace that is not kept. After the policies were removed, only one that was dropped before is not forwarded whole.
    pub(crate) fn may_lose(&self, id: TraceId, floor: u64) -> bool {
        let trace = self.traces.get(id).filter(|trace| trace.offset >= floor);
        trace.is_some_and(|trace| self.compiled.is_some() || trace.voted > 0)
    }

    /// Or renews it.
    pub(crate) fn add_pin(&mut self, id: TraceId, now: u32) {
        let reason = (PIN_POLICY, 0);
        self.pins
            .insert(id, Threshold::ALWAYS, Charge::default(), reason, now);
    }

    pub(crate) fn restore_pins(&mut self, sampled: &Sampled, now: u32) {
        for id in sampled.new_pins.iter().chain(&sampled.pinned) {
            self.add_pin(*id, now);
        }
    }

    /// Adds to a decided part the pinned traces of its records that the policies do not keep.
    pub(crate) fn follow_pins(&mut self, batches: &[&SpanBatch], sampled: &mut Sampled, now: u32) {
        if self.pins.is_empty() {
            return;
        }
        for keep in &mut sampled.keeps {
            // The pin has forwarded its earlier spans.
            keep.is_revised &= self.pins.get(keep.id).is_none();
        }
        for batch in batches {
            let view = batch.view();
            let ids = view.trace_runs().map(|(id, _)| id);
            let is_pinned = |id: &TraceId| self.pins.get(*id).is_some();
            let only_pinned = ids.filter(|id| is_pinned(id) && self.keeps.get(*id).is_none());
            sampled.pinned.extend(only_pinned);
        }
        sampled.pinned.sort_unstable();
        sampled.pinned.dedup();
        for id in &sampled.pinned {
            self.pins.touch(*id, now);
        }
    }

    /// `decision` is that of the policies.
    pub(crate) fn with_pin(
        &self,
        id: TraceId,
        decision: Option<ExplainedDecision>,
    ) -> Option<ExplainedDecision> {
        let Some(pin) = self.pins.get(id).filter(|_| self.keeps.get(id).is_none()) else {
            return decision;
        };
        Some(ExplainedDecision {
            outcome: TraceOutcome::Keep,
            decided: Some(pin.decided),
            policy: Some(PIN_POLICY.to_owned()),
            threshold: None,
            probability: None,
            ..decision.unwrap_or(ExplainedDecision::UNDECIDED)
        })
    }
}
