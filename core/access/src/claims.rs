//! Finds claims by name, and matches their values against rules.

use std::borrow::Cow;

use serde_json::Value;

use crate::{Mapped, Rule, Time};

/// The claims of a verified JWT.
pub struct Claims {
    pub(crate) all: Value,
    /// The first second at which it is no longer accepted.
    pub expires: Time,
}

impl Claims {
    /// The first string of a claim.
    pub fn string(&self, name: &str) -> Option<&str> {
        let mut items = self.find(name).into_iter().flat_map(items);
        items.find_map(Value::as_str)
    }

    /// Adds the policies that a rule names for the values of a claim. The error says why there are none, and quotes no value.
    pub fn map(&self, name: &str, rule: &Rule, policies: &mut Mapped) -> Result<(), String> {
        let found = self.find(name);
        let Some(first) = found.first() else {
            return Err(self.lack(name));
        };
        let all = found.iter().copied().flat_map(items);
        let values: Vec<_> = all.flat_map(|item| values(item, rule)).collect();
        let matches = values.iter().filter(|value| policies.add(rule, value));
        if matches.count() > 0 {
            return Ok(());
        }
        Err(format!(
            "a rule matches no value of the claim {name}, which is {}",
            type_of(first)
        ))
    }

    /// An `email` that the provider calls unverified is not found: the user may have chosen it.
    fn find(&self, name: &str) -> Vec<&Value> {
        match self.is_unverified(name) {
            true => Vec::new(),
            false => below(&self.all, name),
        }
    }

    fn is_unverified(&self, name: &str) -> bool {
        // Amazon Cognito sends a string.
        let is_true = |flag: &Value| *flag == true || *flag == "true";
        let flag = self.all.get("email_verified");
        name == "email" && flag.is_some_and(|flag| !is_true(flag))
    }

    /// Why a claim is not found.
    fn lack(&self, name: &str) -> String {
        if self.is_unverified(name) {
            return "the email of the JWT is not verified".to_owned();
        } else if self.all["_claim_names"].get(name).is_some() {
            return format!(
                "the provider left the claim {name} out of the JWT, as it does for users with many groups"
            );
        }
        let mut parents = name.rmatch_indices('.').map(|(at, _)| &name[..at]);
        match parents.find_map(|parent| Some((parent, *self.find(parent).first()?))) {
            Some((parent, value)) => format!(
                "the JWT has no claim {name}: {parent} is {} without the key {}",
                type_of(value),
                &name[parent.len() + 1..]
            ),
            None => format!("the JWT has no claim {name}"),
        }
    }
}

/// What a path leads to in an object, or in each object of a list. Keys may have dots; the longest that leads somewhere counts.
fn below<'a>(value: &'a Value, path: &str) -> Vec<&'a Value> {
    if let Value::Array(list) = value {
        return list.iter().flat_map(|item| below(item, path)).collect();
    } else if let Some(whole) = value.get(path) {
        return vec![whole];
    }
    let splits = path.rmatch_indices('.');
    splits
        .filter_map(|(at, _)| Some(below(value.get(&path[..at])?, &path[at + 1..])))
        .find(|found| !found.is_empty())
        .unwrap_or_default()
}

fn items(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(list) => list.iter().flat_map(items).collect(),
        one => vec![one],
    }
}

/// The texts that a rule is matched against. What is switched off must not pass a regex such as `.+`.
fn values<'a>(item: &'a Value, rule: &Rule) -> Vec<Cow<'a, str>> {
    match item {
        Value::String(text) => vec![text.as_str().into()],
        Value::Bool(false) if !rule.mentions("false") => Vec::new(),
        Value::Bool(_) | Value::Number(_) => vec![item.to_string().into()],
        Value::Object(members) => members
            .iter()
            .filter(|(_, value)| !matches!(value, Value::Null | Value::Bool(false)))
            .map(|(key, _)| key.as_str().into())
            .collect(),
        Value::Null | Value::Array(_) => Vec::new(),
    }
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Object(members) if members.is_empty() => "an empty object",
        Value::Object(_) => "an object",
        Value::Array(list) if list.is_empty() => "an empty list",
        Value::Array(list) if list.iter().all(Value::is_object) => "a list of objects",
        Value::Array(_) => "a list",
    }
}
