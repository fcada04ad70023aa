//! From the body of a policy to its logic: the types that have children, probabilities or rates.

use super::learned;
use super::policy::{self, ReadPolicy, Typed};
use super::reader::{Node, quoted, suggestion};
use crate::condition::Filters;
use crate::learned::{Learned, Sensitivity};
use crate::limits::{
    MAX_CHILDREN, MAX_LEARNED_POLICIES, MAX_NAME_CHARS, MAX_NESTING, MAX_NODES, MAX_RATE_LIMITS,
    MAX_TEXT_BYTES, MAX_VALUES,
};
use crate::policy::Mode;
use crate::problem::Code;
use crate::program::{Branch, Gate, Logic, Rate, SpanTest, Tree, Unit};
use crate::set::Inverted;

const MAX_RATE: f64 = i64::MAX as f64;

/// What the policies of one set share. After an error its results are of no use, but it goes on to find more errors.
#[derive(Default)]
pub(super) struct Builder<'d> {
    pub filters: Filters,
    pub gates: Vec<Gate>,
    /// The `hash_salt` of each `probabilistic` in an enforced policy.
    pub salts: Vec<(Node<'d>, Option<String>)>,
    /// Of the policy at hand.
    name: String,
    is_enforced: bool,
    nodes: usize,
    learned: usize,
    sensitivity: Option<Sensitivity>,
}

impl<'d> Builder<'d> {
    pub fn policy(&mut self, read: &ReadPolicy<'d>, inverted: Option<Inverted>) -> Logic {
        let ReadPolicy { policy, typed } = read;
        self.name.clone_from(&policy.name);
        self.is_enforced = policy.mode == Mode::Enforce;
        let is_veto = inverted == Some(Inverted::Veto) && is_inverted(typed);
        let branches = match typed.kind {
            "composite" => self.composite(&typed.body),
            "drop" => Vec::from_iter(self.drop(&typed.body)),
            _ if is_veto => {
                let branch = self.branch(typed, 0);
                Vec::from_iter(branch.map(|branch| branch.when.negated().into()))
            }
            _ => Vec::from_iter(self.branch(typed, 0)),
        };
        let mut logic = Logic {
            drops: is_veto || typed.kind == "drop",
            branches,
        };
        let limit = typed.node.get("limit");
        if policy.limit.is_set() && logic.drops {
            limit.warn(Code::NoEffect, "has no effect in a policy that drops");
        } else if policy.limit.is_set() {
            let mut rates = Rate::those_set(&[
                (Unit::Traces, policy.limit.traces_per_second),
                (Unit::Spans, policy.limit.spans_per_second),
                (Unit::Bytes, policy.limit.bytes_per_second),
            ]);
            if policy.limit.percentage > 0.0 {
                rates.push(Rate::percentage(policy.limit.percentage));
            }
            let gate = self.gate(&limit, policy.name.clone(), rates);
            logic.branches.iter_mut().for_each(|one| one.gates |= gate);
        }
        logic
    }

    /// `depth` is 0 at the top level.
    fn branch(&mut self, typed: &Typed<'d>, depth: usize) -> Option<Branch> {
        self.nodes += 1;
        if self.nodes > MAX_NODES {
            if self.nodes == MAX_NODES + 1 {
                let message = format!("a set has at most {MAX_NODES} policies, children included");
                typed.node.error(Code::TooMany, message);
            }
            return None;
        }
        if depth > MAX_NESTING {
            let message = format!("policies can be nested at most {MAX_NESTING} levels deep");
            typed.node.error(Code::TooDeep, message);
            return None;
        }
        let body = &typed.body;
        match typed.kind {
            "and" => self.all(body, "and_sub_policy", depth),
            "not" => self.not(body, depth),
            "probabilistic" => self.probabilistic(body),
            "diversity" => self.learned(typed, learned::diversity(body)?),
            "volumetric" => self.learned(typed, learned::volumetric(body)?),
            "anomaly" => self.anomaly(body),
            "rate_limiting" => self.rate(typed, depth, "spans_per_second", Unit::Spans),
            "bytes_limiting" => self.rate(typed, depth, "bytes_per_second", Unit::Bytes),
            kind @ ("drop" | "composite") => {
                let message = format!("a policy of the type {kind} can only be at the top level");
                typed.node.get("type").error(Code::InvalidValue, message);
                None
            }
            _ => super::leaves::read(typed, &mut self.filters).map(Branch::from),
        }
    }

    fn child(&mut self, node: &Node<'d>, depth: usize) -> Option<Branch> {
        let typed = policy::typed(node, &[])?;
        node.get("name").text(MAX_TEXT_BYTES);
        self.branch(&typed, depth + 1)
    }

    /// With one coin, the probability that all children keep a trace is the least of theirs.
    fn all(&mut self, body: &Node<'d>, key: &str, depth: usize) -> Option<Branch> {
        let children = body.object(&[key])?.get(key).filled_list(MAX_CHILDREN);
        let (mut parts, mut probability, mut gates) = (Vec::new(), 1.0, 0);
        let mut learned = None;
        for node in &children {
            let Some(child) = self.child(node, depth) else {
                continue;
            };
            if child.learned.is_some() && learned.is_some() {
                let message =
                    "a policy can have only one child of the types diversity and volumetric";
                node.error(Code::Conflict, message);
            }
            learned = learned.or(child.learned);
            parts.push(child.when);
            probability = child.probability.min(probability);
            gates |= child.gates;
        }
        Some(Branch {
            when: Tree::all(parts),
            probability,
            gates,
            learned,
        })
    }

    fn learned(&mut self, typed: &Typed<'d>, settings: Learned) -> Option<Branch> {
        self.learned += 1;
        if self.learned > MAX_LEARNED_POLICIES {
            let message = format!(
                "a set has at most {MAX_LEARNED_POLICIES} policies of the types diversity and volumetric"
            );
            typed.node.error(Code::TooMany, message);
            return None;
        }
        Some(Branch {
            learned: Some(settings),
            ..Tree::Constant(true).into()
        })
    }

    /// A tenant has one detector, so all policies share its sensitivity.
    fn anomaly(&mut self, body: &Node<'d>) -> Option<Branch> {
        let sensitivity = learned::anomaly(body)?;
        if *self.sensitivity.get_or_insert(sensitivity) != sensitivity {
            let message = "all anomaly policies of a set must have the same sensitivity";
            body.get("sensitivity").error(Code::Conflict, message);
        }
        let tree = self.filters.add(SpanTest::Anomaly(sensitivity));
        super::leaves::reported(body, tree).map(Branch::from)
    }

    fn not(&mut self, body: &Node<'d>, depth: usize) -> Option<Branch> {
        body.object(&["not_sub_policy", "sub_policy"])?;
        let node = match (body.get("not_sub_policy"), body.get("sub_policy")) {
            (long, short) if !short.is_set() => long.required(),
            (long, short) if !long.is_set() => short,
            (_, short) => {
                short.error(
                    Code::Conflict,
                    "is another name for not_sub_policy; remove one",
                );
                return None;
            }
        };
        let child = self.child(Some(&node).filter(|node| node.is_set())?, depth)?;
        if child.gates != 0 || child.probability < 1.0 {
            let message = "a percentage or a rate limit cannot be negated";
            node.error(Code::FractionalInDrop, message);
        }
        refuse_learned(&node, &child, Code::FractionalInDrop, "not");
        Some(child.when.negated().into())
    }

    fn drop(&mut self, body: &Node<'d>) -> Option<Branch> {
        let branch = self.all(body, "drop_sub_policy", 0)?;
        if branch.gates != 0 {
            let message = "a rate limit cannot be part of a drop policy";
            body.get("drop_sub_policy")
                .error(Code::FractionalInDrop, message);
        }
        let children = body.get("drop_sub_policy");
        refuse_learned(&children, &branch, Code::FractionalInDrop, "drop");
        Some(branch)
    }

    fn probabilistic(&mut self, body: &Node<'d>) -> Option<Branch> {
        body.object(&["sampling_percentage", "hash_salt"])?;
        let node = body.get("hash_salt");
        let salt = node.text(MAX_NAME_CHARS).filter(|salt| !salt.is_empty());
        if self.is_enforced {
            self.salts.push((node, salt));
        }
        let percentage = body.get("sampling_percentage").required();
        let probability = percentage.number(0.0..=100.0)? / 100.0;
        Some(match probability > 0.0 {
            true => Branch {
                probability,
                ..Tree::Constant(true).into()
            },
            false => Tree::Constant(false).into(),
        })
    }

    fn rate(&mut self, typed: &Typed<'d>, depth: usize, key: &str, unit: Unit) -> Option<Branch> {
        let body = typed.body.object(&[key, "burst_capacity"])?;
        let burst = body.get("burst_capacity").rate();
        let mut rate = Rate::new(unit, body.get(key).positive(MAX_RATE)?);
        if burst > 0.0 {
            rate.burst = burst;
        }
        let name = match depth {
            0 => self.name.clone(),
            _ => format!("{}/{}", self.name, name_of(&typed.node)),
        };
        Some(Branch {
            gates: self.gate(body, name, vec![rate]),
            ..Tree::Constant(true).into()
        })
    }

    fn composite(&mut self, body: &Node<'d>) -> Vec<Branch> {
        let keys = [
            "max_total_spans_per_second",
            "policy_order",
            "composite_sub_policy",
            "rate_allocation",
        ];
        if body.object(&keys).is_none() {
            return Vec::new();
        }
        let total = body.get("max_total_spans_per_second").positive(MAX_RATE);
        let children = body.get("composite_sub_policy").filled_list(MAX_CHILDREN);
        let names: Vec<String> = children.iter().map(name_of).collect();
        let shares = shares(&body.get("rate_allocation"), &names);

        let order = body.get("policy_order");
        let listed = order.list(MAX_VALUES);
        let listed = listed.iter().filter_map(|name| name.text(MAX_TEXT_BYTES));
        let listed: Vec<String> = listed.collect();
        if !listed.is_empty() && listed != names {
            let message = "policy_order has no effect: children are tried in the order of composite_sub_policy";
            order.warn(Code::NoEffect, message);
        }

        let mut branches = Vec::new();
        for ((node, name), share) in children.iter().zip(&names).zip(shares) {
            if let Some(mut branch) = self.child(node, 0) {
                refuse_learned(node, &branch, Code::InvalidValue, "composite");
                let rate = Rate::new(Unit::Spans, total.unwrap_or(0.0) * share);
                branch.gates |= self.gate(node, format!("{}/{name}", self.name), vec![rate]);
                branches.push(branch);
            }
        }
        branches
    }

    /// The bit of a new rate limit.
    fn gate(&mut self, node: &Node<'d>, mut name: String, rates: Vec<Rate>) -> u64 {
        let number = self.gates.len();
        if number == MAX_RATE_LIMITS {
            let message = format!("a set has at most {MAX_RATE_LIMITS} rate limits and shares");
            node.error(Code::TooMany, message);
            return 0;
        }
        if self.gates.iter().any(|gate| gate.name == name) {
            name = format!("{name}#{number}");
        }
        self.gates.push(Gate { name, rates });
        1 << number
    }
}

fn refuse_learned(node: &Node<'_>, child: &Branch, code: Code, parent: &str) {
    if child.learned.is_some() {
        let message = format!("diversity and volumetric cannot be part of a {parent} policy");
        node.error(code, message);
    }
}

/// An attribute policy with `invert_match`.
pub(super) fn is_inverted(typed: &Typed<'_>) -> bool {
    typed.kind.ends_with("_attribute") && typed.body.get("invert_match").is_true()
}

/// The name of a child, else its type.
fn name_of(child: &Node<'_>) -> String {
    match &child.value["name"] {
        serde_json::Value::String(name) => name.clone(),
        serde_json::Value::Number(name) => name.to_string(),
        _ => child.value["type"].as_str().unwrap_or_default().to_owned(),
    }
}

/// Each child's part of the total. One without a percentage gets an equal part, whatever the others have.
fn shares(allocation: &Node<'_>, names: &[String]) -> Vec<f64> {
    /// Sums of decimal fractions are not exact.
    const WHOLE: f64 = 1.0 + 1e-9;
    let mut given: Vec<Option<f64>> = vec![None; names.len()];
    for entry in allocation.list(MAX_CHILDREN) {
        if entry.object(&["policy", "percent"]).is_none() {
            continue;
        }
        let percent = entry.get("percent").number(0.0..=100.0);
        let policy = entry.get("policy");
        let Some(name) = policy.filled_text(MAX_TEXT_BYTES) else {
            continue;
        };
        if !names.contains(&name) {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let (name, hint) = (quoted(&name), suggestion(&name, &names));
            policy.error(
                Code::UnknownPolicyRef,
                format!("no child is named {name}{hint}"),
            );
        }
        for (share, _) in given.iter_mut().zip(names).filter(|(_, of)| **of == name) {
            *share = percent
                .filter(|percent| *percent > 0.0)
                .map(|percent| percent / 100.0);
        }
    }
    let equal = 1.0 / names.len() as f64;
    let shares: Vec<f64> = given.iter().map(|share| share.unwrap_or(equal)).collect();
    let (of_given, of_all): (f64, f64) = (given.iter().flatten().sum(), shares.iter().sum());
    if of_given > WHOLE {
        let message = format!("the shares add up to {:.0} %", (of_given * 100.0).ceil());
        allocation.error(Code::RateSumOver100, message);
    } else if of_all > WHOLE {
        let message = format!(
            "the shares add up to {:.0} %, more than max_total_spans_per_second: each child without a share gets 1/{} of it",
            (of_all * 100.0).ceil(),
            names.len()
        );
        allocation.warn(Code::SharesExceedTotal, message);
    }
    shares
}
