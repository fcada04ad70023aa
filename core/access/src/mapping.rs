//! From claims, names in certificates and addresses to access policies.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use regex::Regex;
use vivace_config::blocks::gateway::parse_network;

use crate::policy::RESERVED_PREFIX;
use crate::{Directory, Rights};

/// Names an access policy for values that match.
#[derive(Debug)]
pub struct Rule {
    regex: Regex,
    policy: String,
}

impl Rule {
    pub fn new(regex: &str, policy: &str) -> Result<Self, String> {
        let compile = |text: &str| Regex::new(text).map_err(|error| error.to_string());
        // On its own first: `a)|(b` must not escape the anchors.
        let own = compile(regex)?;
        let exists = |name: &str| match name.parse::<usize>() {
            Ok(number) => number < own.captures_len(),
            Err(_) => own.capture_names().any(|known| known == Some(name)),
        };
        if let Some(name) = references(policy).into_iter().find(|name| !exists(name)) {
            return Err(format!(
                "the policy {policy:?} refers to the group {name:?}, which the regex {regex:?} lacks; \
                 before a letter, digit or _, write ${{1}} instead of $1"
            ));
        }
        Ok(Self {
            regex: compile(&format!("^(?:{regex})$"))?,
            policy: policy.to_owned(),
        })
    }

    pub(crate) fn mentions(&self, word: &str) -> bool {
        self.regex.as_str().contains(word)
    }

    /// Whoever can name a group must not become administrator by it: only a rule that spells out a reserved name gives it.
    pub fn policy_of(&self, value: &str) -> Option<String> {
        let mut name = String::new();
        self.regex.captures(value)?.expand(&self.policy, &mut name);
        (name == self.policy || !name.starts_with(RESERVED_PREFIX)).then_some(name)
    }
}

/// The groups that a replacement refers to, as the regex crate reads it.
fn references(replacement: &str) -> Vec<&str> {
    let (mut names, mut rest) = (Vec::new(), replacement);
    while let Some((_, after)) = rest.split_once('$') {
        let braced = after
            .strip_prefix('{')
            .and_then(|text| text.split_once('}'));
        let end = after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, tail) = braced.unwrap_or(after.split_at(end.unwrap_or(after.len())));
        names.extend((!name.is_empty()).then_some(name));
        rest = after.strip_prefix('$').unwrap_or(tail);
    }
    names
}

/// The access policies that rules name for a user or a certificate, each with whether a rule spells it out. They need not exist.
#[derive(Debug, Default)]
pub struct Mapped(BTreeMap<String, bool>);

impl Mapped {
    /// Whether the rule names a policy for this value.
    pub fn add(&mut self, rule: &Rule, value: &str) -> bool {
        let Some(name) = rule.policy_of(value) else {
            return false;
        };
        let is_spelled_out = !rule.policy.contains('$');
        *self.0.entry(name).or_default() |= is_spelled_out;
        true
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The active ones, by name. Only a policy that is spelled out keeps the scopes `admin` and `operator`.
    pub fn rights(&self, directory: &Directory) -> Vec<Arc<Rights>> {
        let rights = self.0.iter().filter_map(|(name, is_spelled_out)| {
            let policy = directory.policy(name).filter(|policy| policy.is_active)?;
            let mut policy = Arc::clone(policy);
            if !is_spelled_out && policy.scopes.iter().any(|scope| scope.is_global()) {
                Arc::make_mut(&mut policy)
                    .scopes
                    .retain(|scope| !scope.is_global());
            }
            Some(policy)
        });
        rights.collect()
    }
}

/// A set of IP networks.
#[derive(Clone, Debug, Default)]
pub struct Networks(Vec<(IpAddr, u8)>);

impl Networks {
    pub fn parse(texts: &[String]) -> Result<Self, String> {
        let parse = |text: &String| {
            parse_network(text).ok_or_else(|| {
                format!("{text:?} is neither an IP address nor a network such as 10.0.0.0/8")
            })
        };
        texts.iter().map(parse).collect::<Result<_, _>>().map(Self)
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|(network, length)| {
            let equal_bits = match (network, address.to_canonical()) {
                (IpAddr::V4(network), IpAddr::V4(address)) => {
                    (network.to_bits() ^ address.to_bits()).leading_zeros()
                }
                (IpAddr::V6(network), IpAddr::V6(address)) => {
                    (network.to_bits() ^ address.to_bits()).leading_zeros()
                }
                _ => return false,
            };
            equal_bits >= u32::from(*length)
        })
    }
}
