//! Reads documents. One pass checks a set and makes its `Program`, so whatever passes the checks can run.

mod body;
mod learned;
mod leaves;
mod policy;
mod reader;
mod set;
mod whole;

use serde_json::Value;

use self::body::Builder;
pub use self::learned::default_policies;
use self::policy::ReadPolicy;
use self::reader::Reader;
pub(crate) use self::reader::{go_duration, quoted, suggestion};
use crate::limits::MAX_POLICIES;
use crate::policy::Policy;
use crate::problem::{Code, Problem};
use crate::program::Program;
use crate::set::{Checked, PolicySet, Randomness};

pub(crate) fn read_set(value: &Value) -> Result<Checked, Vec<Problem>> {
    read(value).map(|(checked, _)| checked)
}

pub(crate) fn program(set: &PolicySet) -> Result<Program, Vec<Problem>> {
    read(&set.to_value()).map(|(_, program)| program)
}

pub(crate) fn read_policy(value: &Value) -> Result<Policy, Vec<Problem>> {
    let reader = Reader::default();
    let read = policy::read(&reader.root(value));
    if let Some(read) = &read {
        Builder::default().policy(read, None);
    }
    let policy = read.map(|read| read.policy).unwrap_or_default();
    reader.finish().map(|_| policy)
}

fn read(value: &Value) -> Result<(Checked, Program), Vec<Problem>> {
    let reader = Reader::default();
    let root = reader.root(value);
    let keep = root.get("keep");
    let defaults = learned::keep(&keep);
    let (mut set, mut policies) = set::read(&root);
    for default in &defaults {
        let is_taken = |read: &ReadPolicy<'_>| default["name"] == read.policy.name;
        if !policies.iter().any(is_taken) {
            policies.extend(policy::read(&keep.holding(default)));
        }
    }
    if policies.len() > MAX_POLICIES {
        let message = format!("with its policies the set has more than {MAX_POLICIES}");
        keep.error(Code::TooMany, message);
    }
    let program = whole::check(&root, &set, &policies);
    // The collector's hash barely mixes the last bytes of an ID, so `keep` uses it only in a set that asks for it.
    let is_chosen = root.get("randomness").is_set() || root.get("tail_sampling").is_set();
    if keep.is_set() && !is_chosen && program.salt.is_none() {
        set.randomness = Randomness::Hash;
    }
    set.policies = policies.into_iter().map(|read| read.policy).collect();
    let warnings = reader.finish()?;
    Ok((Checked { set, warnings }, program))
}
