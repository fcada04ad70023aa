//! A tenant's recommendations, and how they follow the advice of each new analysis. No I/O.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use uuid::Uuid;
use vivace_sampling::PolicySet;

use crate::current::policy_etag;
use crate::edit::timestamp;
use crate::effective::hash;
use crate::limits::{
    ANALYSIS_TTL, BETTER_EVIDENCE, CACHED_TRACES, DISMISSED_FOR, RECOMMENDATION_TTL,
    RECOMMENDATIONS,
};

/// What an analysis of a tenant's traffic suggests.
#[derive(Clone, Debug, Default)]
pub struct Advice {
    /// The traces that were evaluated.
    pub traces: u64,
    /// There was enough traffic to say that a rule without a proposal does not apply.
    pub is_conclusive: bool,
    /// At most one for each rule.
    pub proposals: Vec<Proposal>,
}

#[derive(Clone, Debug)]
pub struct Proposal {
    /// Its tag in the API.
    pub rule: &'static str,
    pub message: String,
    /// Policy documents. One with an `id` replaces body and limit of that policy; the others are added.
    pub policies: Vec<Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct List {
    pub tenant: String,
    #[serde(default)]
    pub is_disabled: bool,
    /// Items ever created, which makes their IDs unique.
    pub created: u64,
    /// The hash of the set that was last analysed, and until which Unix second the result is reused.
    pub analysed: Option<(u64, u64)>,
    /// Newest first.
    pub items: Vec<Item>,
    /// Fields of newer releases, which are written back.
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// Times are Unix seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    pub id: String,
    rule: String,
    message: String,
    created_at: u64,
    pub applied_at: Option<u64>,
    pub dismissed_at: Option<u64>,
    pub is_stale: bool,
    /// The traces that it is based on.
    traces: u64,
    /// It is for a tenant without policies.
    is_first: bool,
    pub actions: Vec<Action>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Action {
    /// See [`Proposal::policies`].
    pub policy: Value,
    /// Of the policy that it changes.
    etag: Option<String>,
}

impl Action {
    fn new(policy: &Value, set: &PolicySet) -> Self {
        let mut action = Self {
            policy: policy.clone(),
            etag: None,
        };
        action.etag = action.target(set).map(|at| policy_etag(&set.policies[at]));
        action
    }

    fn policy_id(&self) -> Option<&str> {
        self.policy["id"].as_str()
    }

    /// The position of the policy that it changes.
    pub fn target(&self, set: &PolicySet) -> Option<usize> {
        let id = self.policy_id()?;
        let mut policies = set.policies.iter();
        policies.position(|policy| policy.id.as_deref() == Some(id))
    }

    fn fits(&self, set: &PolicySet) -> bool {
        match self.policy_id() {
            Some(_) => self
                .target(set)
                .is_some_and(|at| Some(policy_etag(&set.policies[at])) == self.etag),
            None => !(set.policies.iter()).any(|policy| self.policy["name"] == *policy.name),
        }
    }
}

impl Item {
    /// Whether it still means what it meant. Above all, only a first recommendation may turn sampling on.
    pub fn fits(&self, set: &PolicySet, now: u64) -> bool {
        let is_expected = match self.is_first {
            true => set.policies.is_empty(),
            false => set.is_active(now) && !set.policies.is_empty(),
        };
        is_expected && self.actions.iter().all(|action| action.fits(set))
    }

    pub fn is_part_of(&self, set: &PolicySet) -> bool {
        let mut policies = set.policies.iter();
        policies.any(|policy| policy.version_recommendation_id.as_ref() == Some(&self.id))
    }

    fn is_open(&self) -> bool {
        self.applied_at.is_none() && self.dismissed_at.is_none() && !self.is_stale
    }

    fn mutes(&self, now: u64) -> bool {
        self.dismissed_at
            .is_some_and(|at| now.saturating_sub(at) < DISMISSED_FOR.as_secs())
    }

    pub fn set_applied(&mut self, now: u64) {
        self.applied_at.get_or_insert(now);
        (self.dismissed_at, self.is_stale) = (None, false);
    }

    /// As Grafana's API has it.
    pub fn to_json(&self) -> Value {
        let action = |(number, action): (usize, &Action)| {
            let name = format!("{}/{number}", self.id);
            let id = Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes()).to_string();
            let mut seed = action.policy.as_object().cloned().unwrap_or_default();
            seed.insert("id".to_owned(), id.clone().into());
            let mut out = json!({"action": "create", "recommendation_seed_id": id, "seed": seed});
            if let Some(id) = action.policy_id() {
                (out["action"], out["policy_id"]) = ("update".into(), id.into());
            }
            out
        };
        let mut out = json!({
            "id": self.id,
            "message": self.message,
            "tags": [self.rule],
            "labels": {"type": "recommendation"},
            "created_at": timestamp(self.created_at),
            "applied": self.applied_at.is_some(),
            "dismissed": self.dismissed_at.is_some(),
            "stale": self.is_stale,
            "actions": self.actions.iter().enumerate().map(action).collect::<Value>(),
        });
        for (key, at) in [
            ("applied_at", self.applied_at),
            ("dismissed_at", self.dismissed_at),
        ] {
            if let Some(at) = at {
                out[key] = timestamp(at).into();
            }
        }
        out
    }
}

impl List {
    pub fn new(tenant: &str) -> Self {
        Self {
            tenant: tenant.to_owned(),
            ..Self::default()
        }
    }

    pub fn is_of(&self, set: &PolicySet) -> bool {
        self.analysed
            .is_some_and(|(analysed, _)| analysed == hash(&set.to_value()))
    }

    pub fn is_fresh(&self, set: &PolicySet, now: u64) -> bool {
        self.is_of(set) && self.analysed.is_some_and(|(_, until)| now < until)
    }

    /// Marks what no longer fits the set, or is in it although its writer stopped before it could say so.
    pub fn follow_set(&mut self, set: &PolicySet, now: u64) {
        for item in self.items.iter_mut().filter(|one| one.applied_at.is_none()) {
            if item.is_part_of(set) {
                item.set_applied(now);
            } else if !item.fits(set, now) {
                item.is_stale = true;
            }
        }
    }

    /// An open item keeps its ID and its numbers while its rule holds, so that what somebody has read can be applied.
    pub fn follow_advice(&mut self, advice: &Advice, set: &PolicySet, now: u64) {
        self.follow_set(set, now);
        let is_conclusive = advice.is_conclusive || !self.is_of(set);
        for item in self.items.iter_mut().filter(|one| one.applied_at.is_none()) {
            let holds = advice.proposals.iter().any(|one| one.rule == item.rule);
            item.is_stale |= !holds && is_conclusive;
        }
        for proposal in &advice.proposals {
            self.propose(proposal, advice.traces, set, now);
        }
        while self.items.len() > RECOMMENDATIONS {
            let is_history = |item: &Item| !item.is_open() && !item.mutes(now);
            let oldest = self.items.iter().rposition(is_history);
            self.items.remove(oldest.unwrap_or(self.items.len() - 1));
        }
        let until = match advice.traces >= CACHED_TRACES {
            true => now + ANALYSIS_TTL.as_secs(),
            false => 0,
        };
        self.analysed = Some((hash(&set.to_value()), until));
    }

    fn propose(&mut self, proposal: &Proposal, traces: u64, set: &PolicySet, now: u64) {
        let is_own = |item: &Item| item.rule == proposal.rule;
        if (self.items.iter()).any(|item| is_own(item) && item.mutes(now)) {
            return;
        }
        let actions = proposal.policies.iter().map(|one| Action::new(one, set));
        let actions: Vec<Action> = actions.collect();
        let open = (self.items.iter()).position(|item| is_own(item) && item.is_open());
        if let Some(open) = open.map(|at| &self.items[at]) {
            let is_old = now.saturating_sub(open.created_at) >= RECOMMENDATION_TTL.as_secs();
            let knows_more = traces > open.traces.saturating_mul(BETTER_EVIDENCE);
            if open.actions == actions || !(is_old || knows_more) {
                return;
            }
        }
        for item in self.items.iter_mut().filter(|item| is_own(item)) {
            item.is_stale |= item.applied_at.is_none();
        }
        // The newest one that is replaced stays, so that whoever applies it late hears why that fails.
        let mut replaced = 0;
        self.items.retain(|item| {
            let is_replaced = is_own(item) && item.is_stale && item.dismissed_at.is_none();
            replaced += usize::from(is_replaced);
            !is_replaced || replaced == 1
        });
        self.created += 1;
        let name = json!([self.tenant, self.created, proposal.policies]).to_string();
        let item = Item {
            id: Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes()).to_string(),
            rule: proposal.rule.to_owned(),
            message: proposal.message.clone(),
            created_at: now,
            applied_at: None,
            dismissed_at: None,
            is_stale: false,
            traces,
            is_first: set.policies.is_empty(),
            actions,
        };
        self.items.insert(0, item);
    }
}
