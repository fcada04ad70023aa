//! After the number of partitions has changed, a trace has spans in several of them. Each adopts the keeps and pins of the others.

use vivace_model::TraceId;
use vivace_sampling::Charge;

use crate::sampler::{Sampler, seconds};
use crate::step::{KeptTrace, Sampled, Step};
use crate::tenant::{Phase, Tenant};

/// Keeps and pins of one tenant, from a step of another partition.
#[derive(Clone, Debug)]
pub struct Adopted {
    pub tenant: String,
    /// Of that step, in Unix nanoseconds.
    time: u64,
    /// All pins are in `new_pins`.
    sampled: Sampled,
}

impl Adopted {
    /// Those of a step's traces that may have spans in the adopting partition.
    pub fn from_step(step: &Step, is_shared: impl Fn(&str, TraceId) -> bool) -> Vec<Self> {
        let mut all = Vec::new();
        for part in &step.parts {
            let Some(mut sampled) = part.sampled.clone() else {
                continue;
            };
            let pinned = std::mem::take(&mut sampled.pinned);
            sampled.new_pins.extend(pinned);
            sampled.new_pins.retain(|id| is_shared(&part.tenant, *id));
            (sampled.keeps).retain(|keep| is_shared(&part.tenant, keep.id));
            if !sampled.is_empty() {
                sampled.keeps.shrink_to_fit();
                all.push(Self {
                    tenant: part.tenant.clone(),
                    time: step.time,
                    sampled,
                });
            }
        }
        all
    }

    pub fn traces(&self) -> usize {
        self.sampled.keeps.len() + self.sampled.new_pins.len()
    }
}

impl Sampler {
    /// Later spans of these traces follow their keeps and pins. The step brings back the spans that were dropped here; the caller treats
    /// it like that of [`Sampler::pin`]. Nothing else is logged, so after a start everything is adopted again.
    ///
    /// Call it between steps, once the tenant's policies are set and the records that were done before the start are observed.
    pub fn adopt(&mut self, adopted: &Adopted) -> Option<Step> {
        let (floor, now, then) = (self.floor(), seconds(self.clock()), seconds(adopted.time));
        let (tenant, theirs) = (self.tenants.get_mut(&adopted.tenant)?, &adopted.sampled);
        // A keep lasts at least as long as its summary.
        let touched = |tenant: &Tenant, id| match tenant.traces.get(id) {
            Some(_) => now.max(then),
            None => then,
        };
        let (mut keeps, mut new_pins) = (Vec::new(), Vec::new());
        for keep in &theirs.keeps {
            if tenant.has_dropped(keep.id, floor) {
                keeps.push(KeptTrace {
                    is_revised: true,
                    // That was said of the votes in the other partition.
                    is_first_chance: false,
                    ..*keep
                });
            }
            let reason = (theirs.policy_of(keep).unwrap_or_default(), theirs.version);
            let at = touched(tenant, keep.id);
            (tenant.keeps).insert(keep.id, keep.threshold, Charge::default(), reason, at);
        }
        for &id in &theirs.new_pins {
            if tenant.has_dropped(id, floor) {
                new_pins.push(id);
            }
            let at = touched(tenant, id);
            tenant.add_pin(id, at);
        }
        if keeps.is_empty() && new_pins.is_empty() {
            return None;
        }
        let sampled = Sampled {
            keeps,
            new_pins,
            ..theirs.clone()
        };
        Some(self.step_without_records(vec![(&adopted.tenant, sampled)]))
    }
}

impl Tenant {
    fn has_dropped(&self, id: TraceId, floor: u64) -> bool {
        let is_decided = (self.traces.get(id)).is_some_and(|own| own.phase != Phase::Undecided);
        is_decided && !self.stores(id) && self.may_lose(id, floor)
    }
}
