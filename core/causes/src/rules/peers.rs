//! Rules for which waits and which peers are compared with each other.

use std::collections::{BTreeMap, BTreeSet};

use vivace_semconv::request::is_routeless_name;

use super::change_each;
use crate::peers::Peers;
use crate::sides::Sides;
use crate::summary::{CLIENT, Group, Operation, PRODUCER, Role};
use crate::sums::{Sum as _, Totals, ratio};
use crate::thresholds::*;

/// How the names of SQL spans begin. `DELETE` is also a method of HTTP.
const SQL_VERBS: [&str; 3] = ["SELECT", "INSERT", "UPDATE"];

/// Drops the waits that have a role, if their observed spans and the other messages of their consumer pass a test.
fn drop_waits(peers: &mut Peers<'_>, role: Role, is_asked_for: fn(Totals, Totals) -> bool) -> bool {
    let asked_for = peers.replacements.iter_mut().filter(|(own, _)| {
        own.role == role && own.operation.kind != PRODUCER && {
            let mut queue = Group::clone(own);
            queue.role = Role::Queue;
            let others = peers.spans.get(&queue);
            others.is_some_and(|others| is_asked_for(peers.spans[**own].observed, others.observed))
        }
    });
    change_each(asked_for, |(_, replacement)| *replacement = None)
}

/// Messages that ask for a delay show a backlog only if all messages do.
pub fn drop_scheduled_messages(peers: &mut Peers<'_>) -> bool {
    drop_waits(peers, Role::Scheduled, |_, _| true)
}

/// In a queue without partitions, a backlog holds up all messages. Round waits of only some are jobs that were scheduled ahead.
pub fn drop_round_waits(peers: &mut Peers<'_>) -> bool {
    drop_waits(peers, Role::RoundWait, |own, others| {
        others.calls as f64 > OVERTAKING_SHARE * own.calls as f64
    })
}

/// If several services cannot get a connection to one database, their pools are not at fault.
pub fn blame_shared_databases(peers: &mut Peers<'_>) -> bool {
    let mut sql_peers: BTreeMap<Box<str>, BTreeSet<Box<str>>> = BTreeMap::new();
    for group in peers.replacements.values().flatten() {
        let Operation { service, name, .. } = &group.operation;
        if group.role == Role::External && SQL_VERBS.iter().any(|verb| name.starts_with(verb)) {
            let known = sql_peers.entry(service.clone()).or_default();
            known.insert(group.peer.clone());
        }
    }
    // JDBC's pools name no database, but most services have only one.
    let database_of = |pool: &Group| match sql_peers.get(&pool.operation.service) {
        _ if pool.role != Role::Pool => None,
        _ if !pool.peer.is_empty() => Some(pool.peer.clone()),
        peers => peers.filter(|peers| peers.len() == 1)?.first().cloned(),
    };
    let mut waiting: BTreeMap<Box<str>, BTreeSet<&str>> = BTreeMap::new();
    for ((own, spans), group) in peers.spans.iter().zip(peers.replacements.values()) {
        if let Some(database) = group.as_ref().and_then(database_of)
            && spans.observed.mean_time() > 2.0 * spans.baseline.mean_time() + NOISE_TIME
        {
            let services = waiting.entry(database).or_default();
            services.insert(&own.operation.service);
        }
    }
    waiting.retain(|_, services| services.len() > 1);
    let pools = peers.replacements.values_mut().flatten();
    let pools = pools.filter_map(|pool| Some((database_of(pool)?, pool)));
    let shared = pools.filter(|(database, _)| waiting.contains_key(database));
    change_each(shared, |(database, pool)| {
        (pool.role, pool.peer) = (Role::External, database);
    })
}

/// A caller without a client span has its own work in the gap. That is self time, unless it only passes requests on as a proxy does.
pub fn keep_work_of_handlers(peers: &mut Peers<'_>) -> bool {
    let calls = peers.spans.iter().zip(peers.replacements.values_mut());
    let working = calls.filter(|((own, Sides { baseline, .. }), _)| {
        let only_relays = is_routeless_name(&own.operation.name)
            || baseline.calls > 0 && baseline.mean_time() < RELAY_TIME;
        own.role.has_callee() && own.operation.kind != CLIENT && !only_relays
    });
    change_each(working.filter_map(|(_, group)| group.as_mut()), |group| {
        (group.role, group.peer) = (Role::Own, Box::default())
    })
}

/// Each of many peers, such as a database for each customer, has too few calls for a test, and would be an arbitrary cause.
pub fn join_many_peers(peers: &mut Peers<'_>) -> bool {
    let mut consumers: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for group in peers.spans.keys().filter(|group| group.role == Role::Queue) {
        let queue = (&*group.operation.service, &*group.peer);
        *consumers.entry(queue).or_default() += 1;
    }
    let mut operations: BTreeMap<(Operation, Role), Vec<_>> = BTreeMap::new();
    for (spans, group) in peers.spans.values().zip(peers.replacements.values_mut()) {
        let has_peer = |group: &&mut Group| {
            !group.peer.is_empty() && group.role != Role::Request && !group.role.has_callee()
        };
        let Some(group) = group.as_mut().filter(has_peer) else {
            continue;
        };
        // Spans are often named after their queue or database, also where a template or the broker stands for that.
        let mut operation = group.operation.clone();
        let names = consumers.get(&(&*operation.service, &*group.peer));
        operation.name = match group.role == Role::Queue && names > Some(&MANY_PEERS) {
            true => "*".into(),
            false => operation.name.replace(&*group.peer, "*").into(),
        };
        let alike = operations.entry((operation, group.role)).or_default();
        alike.push((group, *spans));
    }
    let mut has_joined = false;
    for ((operation, role), mut alike) in operations {
        if alike.len() > MANY_PEERS {
            keep_ordinary_peers(&mut alike);
            let peer = common_name(&alike.iter().map(|(group, _)| &*group.peer).collect(), role);
            has_joined |= change_each(alike, |(group, _)| {
                (group.operation, group.peer) = (operation.clone(), peer.clone());
            });
        }
    }
    has_joined
}

/// Keeps those of an operation's peers that have no outstanding share of its harm, or none if only their mix has changed.
fn keep_ordinary_peers(peers: &mut Vec<(&mut Group, Sides<Totals>)>) {
    let cost = |all: Totals| all.mean_time() + FAILED_REQUEST * ratio(all.failed, all.calls);
    let mut usual = Totals::default();
    peers.iter().for_each(|peer| usual.add(&peer.1.baseline));
    for (_, spans) in peers.iter_mut().filter(|peer| peer.1.baseline.calls == 0) {
        spans.baseline = usual;
    }
    let added = |spans: Sides<Totals>, measure: fn(Totals) -> f64| {
        spans.map(measure).growth() * spans.observed.calls as f64
    };
    // More calls to peers that were always slow are another mix, which only separate comparisons leave out.
    let (mut apart, mut together) = (0.0, 0.0);
    for (_, spans) in peers.iter() {
        apart += added(*spans, cost);
        together += added(Sides::new(usual, spans.observed), cost);
    }
    if together > 0.0 && apart < together / 2.0 {
        return peers.clear();
    }
    // A few failures by chance must not hide the one peer that has become slow, so time counts on its own too.
    let limits = [cost, Totals::mean_time].map(|measure| {
        let all = peers.iter().map(|peer| added(peer.1, measure).max(0.0));
        (measure, OUTSTANDING_PEER_SHARE * all.sum::<f64>())
    });
    for (measure, most) in limits {
        peers.retain(|peer| added(peer.1, measure) <= most);
    }
}

/// Returns a pattern such as `db-*.example`, or a count if the names have no word in common.
fn common_name(names: &BTreeSet<&str>, role: Role) -> Box<str> {
    let first = names.first().copied().unwrap_or_default();
    let is_border = |character: char| character.is_ascii_punctuation() || character == ' ';
    let borders = || first.match_indices(is_border).map(|(at, _)| at);
    let begins_all = |prefix: &&str| names.iter().all(|name| name.starts_with(prefix));
    let prefix = borders().map(|at| &first[..=at]).rfind(begins_all);
    let prefix = prefix.unwrap_or_default();
    let ends_all = |end: &&str| names.iter().all(|name| name[prefix.len()..].ends_with(end));
    let suffix = borders().map(|at| &first[at..]).find(ends_all);
    match (prefix, suffix, role) {
        _ if names.len() == 1 => first.into(),
        ("", None, Role::Queue) => format!("{} queues", names.len()).into(),
        ("", None, _) => format!("{} peers", names.len()).into(),
        _ => format!("{prefix}*{}", suffix.unwrap_or_default()).into(),
    }
}
