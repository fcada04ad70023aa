//! The checks that look at all policies of a set.

use super::body::{Builder, is_inverted};
use super::policy::ReadPolicy;
use super::reader::{Node, quoted};
use crate::learned::Learned;
use crate::policy::Mode;
use crate::problem::Code;
use crate::program::{Branch, Logic, Program, Tree};
use crate::set::{Budget, PolicySet};

/// `set` is without its policies.
pub(super) fn check(root: &Node<'_>, set: &PolicySet, policies: &[ReadPolicy<'_>]) -> Program {
    let mut builder = Builder::default();
    let logic = policies
        .iter()
        .map(|read| builder.policy(read, set.inverted));
    let logic: Vec<Logic> = logic.collect();
    check_names(policies);
    if set.inverted.is_none() {
        check_inverted(policies);
    }
    let salt = one_salt(set, &builder.salts);
    // A policy with an error is missing here, and would cause a second one.
    if !root.has_errors() {
        let all = policies.iter().zip(&logic);
        let enforced = all.filter(|(read, _)| read.policy.mode == Mode::Enforce);
        let (drop, keep): (Vec<_>, Vec<_>) = enforced.partition(|(_, logic)| logic.drops);
        check_drops(&drop, &keep);
        warn(root, set, !drop.is_empty(), &keep);
    }
    Program {
        filters: builder.filters.into_vec(),
        policies: logic,
        gates: builder.gates,
        salt,
    }
}

fn check_names(policies: &[ReadPolicy<'_>]) {
    for (number, ReadPolicy { policy, typed }) in policies.iter().enumerate() {
        let before = || policies[..number].iter().map(|read| &read.policy);
        if !policy.name.is_empty() && before().any(|other| other.name == policy.name) {
            let name = typed.node.get("name");
            name.error(Code::DuplicateName, "another policy has this name");
        }
        if policy.id.is_some() && before().any(|other| other.id == policy.id) {
            typed
                .node
                .get("id")
                .error(Code::Conflict, "another policy has this id");
        }
    }
}

/// Files were written for either meaning. Policies of the API have an id, and only ever had one meaning.
fn check_inverted(policies: &[ReadPolicy<'_>]) {
    let on = || policies.iter().filter(|read| read.policy.mode != Mode::Off);
    if on().count() < 2 {
        return;
    }
    for read in on().filter(|read| is_inverted(&read.typed)) {
        let node = read.typed.body.get("invert_match");
        if read.policy.id.is_some() {
            let message = "invert_match keeps every trace without a matching value, and drops none: use a drop policy for that";
            node.warn(Code::AmbiguousInvertMatch, message);
        } else {
            let message = "invert_match beside other policies has two meanings, so the set needs `inverted`. \
                `inverted: veto` drops traces with a matching value, as collectors before 0.144 do. \
                `inverted: vote` keeps all traces without a matching value, as later ones do. \
                `vivace sampling test` takes it as --inverted";
            node.error(Code::AmbiguousInvertMatch, message);
        }
    }
}

/// All policies toss one coin, so they have one salt.
fn one_salt(set: &PolicySet, salts: &[(Node<'_>, Option<String>)]) -> Option<String> {
    let of_policies = || salts.iter().find_map(|(_, salt)| salt.clone());
    let chosen = set.hash_salt.clone().or_else(of_policies)?;
    for (node, salt) in salts {
        let has = format!("a set has one salt, and this one has {}", quoted(&chosen));
        match salt {
            Some(salt) if *salt != chosen => node.error(Code::Conflict, has),
            None if set.hash_salt.is_none() => node.warn(Code::DefaultUsed, has),
            _ => {}
        }
    }
    Some(chosen)
}

type Enforced<'a, 'd> = (&'a ReadPolicy<'d>, &'a Logic);

fn check_drops(drop: &[Enforced<'_, '_>], keep: &[Enforced<'_, '_>]) {
    // Inverted policies alone keep what they don't veto, as they did in the collector.
    let are_all_drop = drop.iter().all(|(read, _)| read.typed.kind == "drop");
    let Some((first, _)) = drop.first().filter(|_| are_all_drop) else {
        return;
    };
    if keep.is_empty() {
        let message = "a set of drop policies alone would keep nothing; enforce another policy, such as always_sample";
        first.typed.node.error(Code::OnlyDrop, message);
    } else if keep
        .iter()
        .all(|(read, _)| read.policy.expires_at.is_some())
    {
        let message =
            "once the other policies have expired, every trace that is not dropped is kept";
        first.typed.node.warn(Code::KeepsEverything, message);
    }
}

fn warn(root: &Node<'_>, set: &PolicySet, has_drop: bool, keep: &[Enforced<'_, '_>]) {
    let has_head = set.head_percentage < 100.0;
    let has_budget = set.budget != Budget::default();
    if has_head {
        let message = "head sampling discards traces before any policy sees them, errors included";
        root.get("head")
            .get("percentage")
            .warn(Code::HeadLosesErrors, message);
    }
    if has_budget && !has_head && !has_drop && keep.is_empty() {
        let message = "has no effect without an enforced policy, such as always_sample";
        root.get("budget").warn(Code::NoEffect, message);
    }
    let is_floor = |branch: &Branch| {
        branch.when == Tree::Constant(true)
            && !matches!(branch.learned, Some(Learned::Diversity(_)))
    };
    let mut branches = keep.iter().flat_map(|(_, logic)| &logic.branches);
    if !keep.is_empty() && !branches.any(is_floor) {
        let message = "no policy gives every trace a chance, so metrics over kept spans miss the traces that no policy matches; add a probabilistic policy";
        root.warn(Code::NoFloor, message);
    }
    for (read, logic) in keep.iter().filter(|_| !has_budget) {
        // These types have bounds of their own.
        let is_bounded = |branch: &Branch| branch.learned.is_some() || read.typed.kind == "anomaly";
        let is_unbounded = |branch: &&Branch| {
            branch.probability >= 1.0 && branch.gates == 0 && !is_bounded(branch)
        };
        match logic
            .branches
            .iter()
            .find(is_unbounded)
            .map(|branch| &branch.when)
        {
            None | Some(Tree::Constant(false)) => {}
            Some(Tree::Constant(true)) if !has_drop && !has_head => {
                read.typed
                    .node
                    .warn(Code::KeepsEverything, "keeps every trace");
            }
            Some(_) => {
                let message = "keeps every matching trace, however many; a limit or a budget would bound that";
                read.typed.node.warn(Code::UnboundedKeep, message);
            }
        }
    }
}
