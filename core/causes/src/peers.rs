//! Decides, with both sides in view, which peers are told apart and what they are called.

use std::collections::{BTreeMap, BTreeSet};

use vivace_semconv::is_ambiguous_name;

use crate::harm::{FAILED_REQUEST, NOISE_TIME};
use crate::summary::{Group, Key, Operation, PRODUCER, Role, Summary, Table};
use crate::sums::{Sum, Totals, ratio};

/// Stands between a host and its port in a summary. A colon could be part of a name, as in `bull:7`.
pub(crate) const PORT_SEPARATOR: char = '\x1f';
/// An operation with more peers has them compared together, apart from those that have this share of its harm.
const MANY_PEERS: usize = 8;
const OUTSTANDING_SHARE: f64 = 0.3;
/// Waits of whole minutes were asked for if this share of the messages overtakes them.
const OVERTAKING_SHARE: f64 = 0.1;
/// How the names of SQL spans begin. `DELETE` is also a method of HTTP.
const SQL_VERBS: [&str; 3] = ["SELECT", "INSERT", "UPDATE"];

/// The spans of each group that has a peer without spans, on both sides.
type PeerGroups<'s> = BTreeMap<&'s Group, [Totals; 2]>;
/// The group that takes the place of another. None: it is not compared.
type Replacements<'s> = BTreeMap<&'s Group, Option<Group>>;

/// Returns the summaries with their final groups, or None if they have them already.
pub(crate) fn regroup(summaries: [&Summary; 2]) -> Option<[Summary; 2]> {
    let mut groups = PeerGroups::new();
    for (side, summary) in summaries.into_iter().enumerate() {
        for ((group, _), timing) in summary
            .timings
            .iter()
            .filter(|(key, _)| !matches!(key.0.role, Role::Own | Role::Call | Role::Outlasted))
        {
            groups.entry(group).or_default()[side].add(&timing.totals);
        }
    }
    let mut replacements = with_needed_ports(&groups);
    drop_scheduled_waits(&groups, &mut replacements);
    blame_shared_databases(&groups, &mut replacements);
    join_many_peers(&groups, &mut replacements);
    replacements.retain(|group, replacement| replacement.as_ref() != Some(group));
    (!replacements.is_empty()).then(|| {
        summaries.map(|summary| Summary {
            timings: replaced(&summary.timings, &replacements),
            sites: replaced(&summary.sites, &replacements),
            requests: summary.requests.clone(),
            calls: summary.calls.clone(),
            details: summary.details.clone(),
            timeline: Default::default(),
            ..*summary
        })
    })
}

fn replaced<K: Clone, V: Sum>(
    table: &Table<(Group, K), V>,
    replacements: &Replacements<'_>,
) -> Table<(Group, K), V>
where
    (Group, K): Key,
{
    let mut replaced = Table::default();
    replaced.is_cut = table.is_cut;
    for ((group, rest), value) in table.iter() {
        if let Some(group) = replacements.get(group).map_or(Some(group), Option::as_ref) {
            replaced.add((group.clone(), rest.clone()), value);
        }
    }
    replaced
}

/// A name has its port only if the host alone would not say which peer it is.
fn with_needed_ports<'s>(groups: &PeerGroups<'s>) -> Replacements<'s> {
    let mut ports: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (host, port) in groups
        .keys()
        .filter_map(|group| group.peer.rsplit_once(PORT_SEPARATOR))
    {
        ports.entry(host).or_default().insert(port);
    }
    let name = |peer: &str| match peer.rsplit_once(PORT_SEPARATOR) {
        Some((host, port)) if host.parse::<std::net::Ipv6Addr>().is_ok() => {
            format!("[{host}]:{port}").into()
        }
        // Some SDKs put the port into the host too.
        Some((host, port))
            if !host.ends_with(&format!(":{port}"))
                && (ports[host].len() > 1 || !host.contains(' ') && is_ambiguous_name(host)) =>
        {
            format!("{host}:{port}").into()
        }
        Some((host, _)) => host.into(),
        None => peer.into(),
    };
    groups
        .keys()
        .map(|&group| {
            (
                group,
                Some(Group {
                    peer: name(&group.peer),
                    ..group.clone()
                }),
            )
        })
        .collect()
}

/// In a queue without partitions, a backlog holds up all messages. Round waits of only some are jobs that were scheduled ahead.
fn drop_scheduled_waits(groups: &PeerGroups<'_>, replacements: &mut Replacements<'_>) {
    // Messages that ask for a delay show a backlog only if all messages do.
    for (&own, replacement) in replacements
        .iter_mut()
        .filter(|(group, _)| group.role == Role::Scheduled && group.operation.kind != PRODUCER)
    {
        let has_others = groups.contains_key(&Group {
            role: Role::Queue,
            ..own.clone()
        });
        *replacement = replacement
            .take()
            .filter(|_| !has_others)
            .map(|group| Group {
                role: Role::Queue,
                ..group
            });
    }
    for (&group, replacement) in replacements
        .iter_mut()
        .filter(|(group, _)| group.role == Role::RoundWait)
    {
        let others = groups
            .get(&Group {
                role: Role::Queue,
                ..group.clone()
            })
            .map_or(0, |sides| sides[1].calls);
        let is_scheduled = others as f64 > OVERTAKING_SHARE * groups[group][1].calls as f64;
        *replacement = replacement
            .take()
            .filter(|_| !is_scheduled)
            .map(|group| Group {
                role: Role::Queue,
                ..group
            });
    }
}

/// If several services cannot get a connection to one database, their pools are not at fault.
fn blame_shared_databases(groups: &PeerGroups<'_>, replacements: &mut Replacements<'_>) {
    let mut sql_peers: BTreeMap<&str, BTreeSet<Box<str>>> = BTreeMap::new();
    for (own, group) in replacements
        .iter()
        .filter_map(|(own, group)| Some((*own, group.as_ref()?)))
    {
        if own.role == Role::External
            && SQL_VERBS
                .iter()
                .any(|verb| own.operation.name.starts_with(verb))
        {
            sql_peers
                .entry(&own.operation.service)
                .or_default()
                .insert(group.peer.clone());
        }
    }
    // JDBC's pools name no database, but most services have only one.
    let database_of = |pool: &Group| match sql_peers.get(&*pool.operation.service) {
        _ if pool.role != Role::Pool => None,
        _ if !pool.peer.is_empty() => Some(pool.peer.clone()),
        peers => peers.filter(|peers| peers.len() == 1)?.first().cloned(),
    };
    let mut waiting: BTreeMap<Box<str>, BTreeSet<&str>> = BTreeMap::new();
    for ((own, sides), group) in groups.iter().zip(replacements.values()) {
        if let Some(database) = group.as_ref().and_then(database_of)
            && ratio(sides[1].time, sides[1].calls)
                > 2.0 * ratio(sides[0].time, sides[0].calls) + NOISE_TIME
        {
            waiting
                .entry(database)
                .or_default()
                .insert(&own.operation.service);
        }
    }
    for group in replacements.values_mut().flatten() {
        if let Some(database) = database_of(group)
            && waiting
                .get(&database)
                .is_some_and(|services| services.len() > 1)
        {
            (group.role, group.peer) = (Role::External, database);
        }
    }
}

/// Each of many peers, such as a database for each customer, has too few calls for a test, and would be an arbitrary cause.
fn join_many_peers(groups: &PeerGroups<'_>, replacements: &mut Replacements<'_>) {
    let mut operations: BTreeMap<(Operation, Role), Vec<_>> = BTreeMap::new();
    let mut consumers: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for group in groups.keys().filter(|group| group.role == Role::Queue) {
        *consumers
            .entry((&group.operation.service, &group.peer))
            .or_default() += 1;
    }
    for (sides, group) in groups.values().zip(replacements.values_mut()) {
        if let Some(group) = group
            .as_mut()
            .filter(|group| !group.peer.is_empty() && group.role != Role::Request)
        {
            // Spans are often named after their queue or database, also where a template or the broker stands for that.
            let has_many_names = group.role == Role::Queue
                && consumers.get(&(&*group.operation.service, &*group.peer)) > Some(&MANY_PEERS);
            let name = if has_many_names {
                "*".into()
            } else {
                group.operation.name.replace(&*group.peer, "*").into()
            };
            operations
                .entry((
                    Operation {
                        name,
                        ..group.operation.clone()
                    },
                    group.role,
                ))
                .or_default()
                .push((group, sides));
        }
    }
    let cost = |totals: &Totals| {
        ratio(totals.time, totals.calls) + FAILED_REQUEST * ratio(totals.failed, totals.calls)
    };
    for ((operation, role), mut peers) in operations
        .into_iter()
        .filter(|(_, peers)| peers.len() > MANY_PEERS)
    {
        let mut usual = Totals::default();
        peers.iter().for_each(|(_, sides)| usual.add(&sides[0]));
        // A few failures by chance must not hide the one peer that has become slow, so time counts on its own too.
        let harms = |[before, after]: &[Totals; 2]| {
            let before = if before.calls > 0 { before } else { &usual };
            [
                cost(after) - cost(before),
                ratio(after.time, after.calls) - ratio(before.time, before.calls),
            ]
            .map(|added| added.max(0.0) * after.calls as f64)
        };
        // More calls to peers that were always slow are another mix, which only separate comparisons leave out.
        let [mut alike, mut together] = [0.0; 2];
        for (_, [before, after]) in &peers {
            let added = |before: &Totals| (cost(after) - cost(before)) * after.calls as f64;
            alike += added(if before.calls > 0 { before } else { &usual });
            together += added(&usual);
        }
        if together > 0.0 && alike < together / 2.0 {
            continue;
        }
        let all = [0, 1].map(|measure| {
            peers
                .iter()
                .map(|(_, sides)| harms(sides)[measure])
                .sum::<f64>()
        });
        peers.retain(|(_, sides)| {
            harms(sides)
                .into_iter()
                .zip(all)
                .all(|(own, all)| own <= OUTSTANDING_SHARE * all)
        });
        let peer = common_name(&peers.iter().map(|(group, _)| &*group.peer).collect(), role);
        for (group, _) in peers {
            *group = Group {
                operation: operation.clone(),
                peer: peer.clone(),
                role,
            };
        }
    }
}

/// Returns a pattern such as `db-*.example`, or a count if the names have no word in common.
fn common_name(names: &BTreeSet<&str>, role: Role) -> Box<str> {
    let first = names.first().copied().unwrap_or_default();
    let borders = || {
        first
            .match_indices(|character: char| character.is_ascii_punctuation() || character == ' ')
            .map(|(at, _)| at)
    };
    let prefix = borders()
        .map(|at| &first[..=at])
        .rfind(|prefix| names.iter().all(|name| name.starts_with(prefix)))
        .unwrap_or_default();
    let suffix = borders().map(|at| &first[at..]).find(|suffix| {
        names
            .iter()
            .all(|name| name[prefix.len()..].ends_with(suffix))
    });
    match (prefix, suffix, role) {
        _ if names.len() == 1 => first.into(),
        ("", None, Role::Queue) => format!("{} queues", names.len()).into(),
        ("", None, _) => format!("{} peers", names.len()).into(),
        _ => format!("{prefix}*{}", suffix.unwrap_or_default()).into(),
    }
}
