//! Rules for the order of causes, where one is the effect of another.

use std::collections::BTreeMap;

use super::change_each;
use crate::evidence::Evidence;
use crate::score::{Edge, Network, Suspect, Suspects};
use crate::strata::sum_of;
use crate::summary::{Operation, Role};
use crate::sums::Calls;
use crate::thresholds::*;

/// How many of some edges are slow.
#[derive(Clone, Copy, Default)]
struct EdgeCount {
    slow: usize,
    all: usize,
}

/// The only slow edge of a service, and the edges of the neighbor at its other end: all, and those in the direction of this one.
struct LoneEdge<'s> {
    edge: Edge<'s>,
    of_neighbor: EdgeCount,
    alike: EdgeCount,
}

fn lone_edge<'s>(networks: &BTreeMap<&str, Network<'s>>, service: &str) -> Option<LoneEdge<'s>> {
    let mut slow = networks[service].edges.iter().filter(|edge| edge.is_slow);
    let edge = *slow.next().filter(|_| slow.next().is_none())?;
    let edges = networks[edge.neighbor].edges.iter();
    let alike = (edges.clone()).filter(|one| one.is_incoming != edge.is_incoming);
    let count = |sum: EdgeCount, edge: &Edge<'_>| EdgeCount {
        slow: sum.slow + usize::from(edge.is_slow),
        all: sum.all + 1,
    };
    Some(LoneEdge {
        edge,
        of_neighbor: edges.fold(EdgeCount::default(), count),
        alike: alike.fold(EdgeCount::default(), count),
    })
}

/// The only slow edge of a service is better explained by a neighbor whose edges are mostly slow, or else by a callee without spans.
pub fn discount_neighbors(Suspects { all, networks, .. }: &mut Suspects<'_, '_>) -> bool {
    let are_most = |edges: EdgeCount| 2 * edges.slow > edges.all;
    let explained = all.iter_mut().filter_map(|suspect| {
        let lone = lone_edge(networks, suspect.service)?;
        let (edge, counts) = (lone.edge, [lone.of_neighbor, lone.alike]);
        let is_explained = counts.iter().any(|one| one.slow > 1 && are_most(*one))
            || !edge.is_incoming && (edge.is_external || are_most(lone.of_neighbor));
        is_explained.then_some((suspect, edge.neighbor))
    });
    change_each(explained, |(suspect, neighbor)| {
        let own = networks[suspect.service].score;
        suspect.score = suspect.own + own.min(networks[neighbor].score) / 2.0;
    })
}

/// Two slow peers beside a healthy one are two faults rather than their caller's network.
pub fn restore_two_slow_peers(Suspects { all, networks, .. }: &mut Suspects<'_, '_>) -> bool {
    let is_one_of_two = |lone: LoneEdge<'_>| {
        let is_peer = lone.edge.is_incoming && lone.edge.is_external;
        is_peer && lone.of_neighbor.slow == 2 && lone.alike.slow < lone.alike.all
    };
    let whole = |one: &Suspect<'_, '_>| one.own + networks[one.service].score;
    let reduced = all.iter_mut().filter(|one| one.score < whole(one));
    let peers = reduced.filter(|one| lone_edge(networks, one.service).is_some_and(is_one_of_two));
    change_each(peers, |one| one.score = whole(one))
}

/// Messages also wait because their consumer has become slower. Whatever slows it down then comes first.
pub fn rank_backlogs_behind_consumers(suspects: &mut Suspects<'_, '_>) -> bool {
    let all = suspects.all.iter_mut();
    let (queues, mut others): (Vec<_>, Vec<_>) = all.partition(|one| one.evidence[0].is_queue());
    others.retain(|one| !one.evidence[0].is_tail());
    let behind = queues.into_iter().filter_map(|queue| {
        let own = queue.evidence[0].operation;
        let consumes = |one: &Operation| one.service == own.service && one.kind == own.kind;
        let rows = (suspects.compared.calls.iter()).filter(|row| consumes(&row.key.child));
        let time = sum_of(rows, Calls::clone).as_ref().map(Calls::mean_time);
        // A finding explains that if it has a third of the added time.
        let explaining = others.iter().filter(|one| {
            time.observed > SLOWER_CONSUMER * time.baseline
                && 3.0 * one.evidence[0].delay.per_affected > time.growth()
        });
        let most = SCORE_BEHIND * explaining.map(|one| one.score).reduce(f64::max)?;
        (queue.score > most).then_some((queue, most))
    });
    change_each(behind, |(queue, most)| queue.score = most)
}

/// A pool also runs dry because its queries or calls have become slower. The database or callee then comes first.
pub fn rank_pools_behind_databases(suspects: &mut Suspects<'_, '_>) -> bool {
    let has_role = |one: &Evidence<'_>, role| one.time().is_some() && one.role() == Some(role);
    let pools = Vec::from_iter(suspects.all.iter().filter_map(|one| {
        let wait = one.evidence.iter().find(|one| has_role(one, Role::Pool))?;
        Some((one.score / SCORE_BEHIND, *wait))
    }));
    let mut has_changed = false;
    for (least_score, wait) in pools {
        let holds_connections = |query: &Evidence<'_>| {
            let is_query = has_role(query, Role::External)
                && query.operation.service == wait.operation.service
                && (wait.peer.is_empty() || wait.peer == query.peer);
            let is_callee = has_role(query, Role::Own) && *query.operation.service == *wait.peer;
            let least = (wait.added_per_span() / QUERY_PART).min(SLOW_QUERY);
            (is_query || is_callee) && query.added_per_span() >= least
        };
        let databases = suspects.all.iter_mut().filter(|suspect| {
            let mut own = (suspect.evidence.iter()).filter(|one| one.blamed == suspect.service);
            suspect.score < least_score && own.any(|one| holds_connections(one))
        });
        has_changed |= change_each(databases, |one| one.score = least_score);
    }
    has_changed
}
