//! From claims, names in certificates and addresses to access policies.

use std::net::IpAddr;

use regex::Regex;
use vivace_config::blocks::gateway::parse_network;

use crate::policy::RESERVED_PREFIX;

/// Names an access policy for values that match.
#[derive(Debug)]
pub struct Rule {
    regex: Regex,
    policy: String,
}

impl Rule {
    pub fn new(regex: &str, policy: &str) -> Result<Self, regex::Error> {
        // On its own first: `a)|(b` must not escape the anchors.
        Regex::new(regex)?;
        Ok(Self {
            regex: Regex::new(&format!("^(?:{regex})$"))?,
            policy: policy.to_owned(),
        })
    }

    /// Whoever can name a group must not become administrator by it: only a rule that spells out a reserved name gives it.
    pub fn policy_of(&self, value: &str) -> Option<String> {
        let mut name = String::new();
        self.regex.captures(value)?.expand(&self.policy, &mut name);
        (name == self.policy || !name.starts_with(RESERVED_PREFIX)).then_some(name)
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
