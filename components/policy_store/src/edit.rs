//! What a request does to a tenant's set. No I/O: an edit is applied again whenever another writer was faster.

use chrono::{DateTime, SecondsFormat};
use http::StatusCode;
use serde_json::{Value, json};
use uuid::Uuid;
use vivace_sampling::{Code, Policy, PolicySet, Problem, Randomness};

use crate::anomaly;
use crate::configured::{merge, with_defaults};
use crate::current::{Current, policy_etag};
use crate::effective::{self, PolicySource};
use crate::limits::SET_BYTES;
use crate::policies::PolicyStore;
use crate::recommendations::{self, Item};
use crate::refusal::PolicyApiError;

pub enum Edit {
    Create(Value),
    Update {
        id: String,
        policy: Value,
    },
    Delete {
        id: String,
    },
    /// The whole set.
    Replace(Value),
    /// Some settings of the set.
    Configure(Value),
    /// An earlier stored set.
    Restore(Value),
    /// All actions of a recommendation.
    Recommended(Item),
    /// The overrides or the configuration apply again.
    Reset,
}

pub struct Change {
    pub tenant: String,
    pub edit: Edit,
    /// For `version_created_by`.
    pub author: String,
    /// The entity tags of `If-Match`, without quotes.
    pub if_match: Option<Vec<String>>,
    pub is_dry_run: bool,
    /// Random. New policies have their IDs from it, and the object records it.
    pub id: Uuid,
}

pub struct Edited {
    pub after: Current,
    /// The policy that was created or updated.
    pub policy: Option<Policy>,
    pub warnings: Vec<Problem>,
}

impl Edited {
    fn unchanged(current: &Current) -> Result<Self, PolicyApiError> {
        Ok(Self {
            after: Current {
                set: Ok(current.usable()?.clone()),
                ..*current
            },
            policy: None,
            warnings: Vec::new(),
        })
    }
}

/// RFC 3339.
pub fn timestamp(unix_seconds: u64) -> String {
    let time = DateTime::from_timestamp(unix_seconds.cast_signed(), 0);
    time.unwrap_or_default()
        .to_rfc3339_opts(SecondsFormat::Secs, true)
}

impl Change {
    /// The version of the result is the current one if there is nothing to write.
    pub fn apply(
        &self,
        policies: &PolicyStore,
        current: &Current,
        now: u64,
    ) -> Result<Edited, PolicyApiError> {
        self.check_precondition(current)?;
        let version = current.version.saturating_add(1);
        let (mut set, index) = match &self.edit {
            Edit::Create(policy) => self.put_policy(current.usable()?, None, policy, now)?,
            Edit::Update { id, policy } => {
                self.put_policy(current.usable()?, Some(current.policy(id)?.0), policy, now)?
            }
            // As in Grafana's API: its Terraform provider takes 404 for a wrong URL, and fails.
            Edit::Delete { id } if current.policy(id).is_err() => {
                return Edited::unchanged(current);
            }
            Edit::Delete { id } => {
                let mut set = current.usable()?.clone();
                set.policies.remove(current.policy(id)?.0);
                (set, None)
            }
            Edit::Replace(document) => {
                let document = with_defaults(policies.config(), document.clone());
                (self.replace(current, &document, now)?, None)
            }
            Edit::Configure(settings) => {
                let (mut settings, mut set) = (settings.clone(), current.usable()?.clone());
                for (index, policy) in anomaly::take_switches(&mut settings, &set, now)? {
                    set = self.put_policy(&set, index, &policy, now)?.0;
                }
                let mut document = set.to_value();
                merge(&mut document, settings);
                (
                    effective::parse(&document, version).map_err(PolicyApiError::invalid)?,
                    None,
                )
            }
            Edit::Restore(document) => (
                effective::parse(document, version).map_err(PolicyApiError::invalid)?,
                None,
            ),
            Edit::Recommended(item) if item.is_part_of(current.usable()?) => {
                return Edited::unchanged(current);
            }
            Edit::Recommended(item) => (self.recommended(current.usable()?, item, now)?, None),
            Edit::Reset => {
                let version = if current.source == PolicySource::Stored {
                    version
                } else {
                    current.version
                };
                let after = Current::configured(policies, &self.tenant, version, now);
                return Ok(Edited {
                    after,
                    policy: None,
                    warnings: Vec::new(),
                });
            }
        };
        set.version = version;
        let checked = set.check().map_err(|problems| relative(problems, index));
        let warnings = relative(checked.map_err(PolicyApiError::invalid)?, index);
        let bytes = set.to_value().to_string().len();
        if bytes > SET_BYTES && !matches!(self.edit, Edit::Delete { .. }) {
            let message =
                format!("the policy set would take {bytes} bytes; the limit is {SET_BYTES}");
            return Err(PolicyApiError::at("", Code::TooMany, message));
        }
        Ok(Edited {
            policy: index.and_then(|index| set.policies.get(index).cloned()),
            after: Current {
                version,
                source: PolicySource::Stored,
                set: Ok(set),
            },
            warnings,
        })
    }

    /// A request for one policy may have the tag of that policy, or of the set.
    fn check_precondition(&self, current: &Current) -> Result<(), PolicyApiError> {
        let Some(tags) = &self.if_match else {
            return Ok(());
        };
        let mut valid = vec!["*".to_owned(), current.version.to_string()];
        if let Edit::Update { id, .. } | Edit::Delete { id } = &self.edit {
            valid.push(policy_etag(current.policy(id)?.1));
        }
        if tags.iter().any(|tag| valid.contains(tag)) {
            return Ok(());
        }
        let message = format!(
            "If-Match is out of date: the policy set has version {}; read it again",
            current.version
        );
        Err(PolicyApiError::new(
            StatusCode::PRECONDITION_FAILED,
            "precondition_failed",
            message,
        ))
    }

    /// Replaces the policy at `index`, or adds one.
    fn put_policy(
        &self,
        before: &PolicySet,
        index: Option<usize>,
        document: &Value,
        now: u64,
    ) -> Result<(PolicySet, Option<usize>), PolicyApiError> {
        let mut policy = Policy::from_value(document).map_err(PolicyApiError::invalid)?;
        let old = index.and_then(|index| before.policies.get(index));
        if old.is_none_or(|old| old.name != policy.name)
            && before
                .policies
                .iter()
                .any(|other| other.name == policy.name)
        {
            let message = format!("a policy named {:?} already exists", policy.name);
            return Err(PolicyApiError {
                status: StatusCode::CONFLICT,
                ..PolicyApiError::at("name", Code::DuplicateName, message)
            });
        }
        policy.id = None;
        self.stamp(&mut policy, old, now)
            .map_err(|problem| PolicyApiError::invalid(vec![problem]))?;
        let mut set = before.clone();
        let index = index.unwrap_or(set.policies.len());
        match set.policies.get_mut(index) {
            Some(old) => *old = policy,
            None => set.policies.push(policy),
        }
        Ok((set, Some(index)))
    }

    fn recommended(
        &self,
        before: &PolicySet,
        item: &Item,
        now: u64,
    ) -> Result<PolicySet, PolicyApiError> {
        if !item.fits(before, now) {
            return Err(recommendations::stale());
        }
        let mut set = before.clone();
        // A first set is that of `keep`, which must work with trace IDs that are not random.
        if set.policies.is_empty() && set.randomness == Randomness::Auto && set.hash_salt.is_none()
        {
            set.randomness = Randomness::Hash;
        }
        for action in &item.actions {
            let index = action.target(&set);
            let mut document = match index {
                Some(index) => set.policies[index].to_value(),
                None => json!({"labels": {"type": "recommendation"}}),
            };
            for (key, value) in action.policy.as_object().into_iter().flatten() {
                document[key] = value.clone();
            }
            document["version_recommendation_id"] = item.id.clone().into();
            set = self.put_policy(&set, index, &document, now)?.0;
        }
        Ok(set)
    }

    /// A policy without an ID keeps that of the current policy with its name.
    fn replace(
        &self,
        current: &Current,
        document: &Value,
        now: u64,
    ) -> Result<PolicySet, PolicyApiError> {
        let mut set = PolicySet::from_value(document)
            .map_err(PolicyApiError::invalid)?
            .set;
        let before = current.set.as_ref().map_or(&[][..], |set| &set.policies);
        // A client may write back what `GET /policies` listed. Stored, an episode's policy would lose its cap.
        set.policies.retain(|policy| {
            let is_temporary = |id: &String| id.starts_with(anomaly::TEMPORARY_PREFIX);
            !policy.id.as_ref().is_some_and(is_temporary)
        });
        let claimed: Vec<_> = set
            .policies
            .iter()
            .map(|policy| policy.id.clone())
            .collect();
        let mut problems = Vec::new();
        for (index, policy) in set.policies.iter_mut().enumerate() {
            if policy.id.is_some() && claimed[..index].contains(&policy.id) {
                let path = format!("policies[{index}].id");
                return Err(PolicyApiError::at(
                    &path,
                    Code::Conflict,
                    "another policy has the same ID",
                ));
            }
            let old = before.iter().find(|old| match policy.id {
                Some(_) => old.id == policy.id,
                None => old.name == policy.name && !claimed.contains(&old.id),
            });
            if let Err(problem) = self.stamp(policy, old, now) {
                let path = format!("policies[{index}].{}", problem.path);
                problems.push(Problem { path, ..problem });
            }
        }
        if problems.is_empty() {
            Ok(set)
        } else {
            Err(PolicyApiError::invalid(problems))
        }
    }

    /// Sets the server's fields. Those of an unchanged policy stay.
    fn stamp(&self, policy: &mut Policy, old: Option<&Policy>, now: u64) -> Result<(), Problem> {
        if old.is_none_or(|old| old.expires_at != policy.expires_at)
            && let Some(problem) = policy.check_expiry(now)
        {
            return Err(problem);
        }
        if let Some(old) = old {
            policy.id.clone_from(&old.id);
            policy
                .version_created_at
                .clone_from(&old.version_created_at);
            policy
                .version_created_by
                .clone_from(&old.version_created_by);
            if policy == old {
                return Ok(());
            }
        }
        policy
            .id
            .get_or_insert_with(|| Uuid::new_v5(&self.id, policy.name.as_bytes()).to_string());
        policy.version_created_at = Some(timestamp(now));
        policy.version_created_by = Some(self.author.clone());
        Ok(())
    }
}

/// Paths within the policy at `index` start at that policy, as the request body does.
fn relative(mut problems: Vec<Problem>, index: Option<usize>) -> Vec<Problem> {
    if let Some(index) = index {
        let prefix = format!("policies[{index}]");
        for problem in &mut problems {
            if let Some(rest) = problem.path.strip_prefix(&prefix) {
                problem.path = rest.trim_start_matches('.').to_owned();
            }
        }
    }
    problems
}
