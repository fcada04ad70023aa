//! Decides, with both sides in view, which peers are told apart and what they are called.

use std::collections::{BTreeMap, BTreeSet};

use vivace_semconv::is_ambiguous_name;

use crate::sides::Sides;
use crate::summary::{Group, Key, PRODUCER, Role, Summary, Table};
use crate::sums::{Sum, Totals};

/// Stands between a host and its port in a summary. A colon could be part of a name, as in `bull:7`.
pub(crate) const PORT_SEPARATOR: char = '\x1f';

/// The groups that may have a peer without spans. Both maps have the same keys.
pub(crate) struct Peers<'s> {
    pub spans: BTreeMap<&'s Group, Sides<Totals>>,
    /// The group that takes the place of each. None: it is not compared.
    pub replacements: BTreeMap<&'s Group, Option<Group>>,
}

impl<'s> Peers<'s> {
    /// Every wait of a message begins as one in its queue. A name has its port only if the host alone would not say which peer it is.
    pub fn new(summaries: Sides<&'s Summary>) -> Self {
        let mut spans: BTreeMap<&Group, Sides<Totals>> = BTreeMap::new();
        let has_peer = |role| !matches!(role, Role::Own | Role::Call | Role::Outlasted);
        let timings =
            summaries.map(|side| side.timings.iter().filter(|row| has_peer(row.0.0.role)));
        for ((group, _), timing) in timings.baseline {
            spans.entry(group).or_default().baseline.add(&timing.totals);
        }
        for ((group, _), timing) in timings.observed {
            spans.entry(group).or_default().observed.add(&timing.totals);
        }
        let mut ports: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let address = |group: &&'s Group| group.peer.rsplit_once(PORT_SEPARATOR);
        for (host, port) in spans.keys().filter_map(address) {
            ports.entry(host).or_default().insert(port);
        }
        let replacement = |group: &&'s Group| {
            let mut replacement = Group::clone(group);
            if let Some((host, port)) = address(group) {
                replacement.peer = peer_name(host, port, ports[host].len() > 1).into();
            }
            let is_scheduled = group.role == Role::Scheduled && group.operation.kind != PRODUCER;
            if is_scheduled || group.role == Role::RoundWait {
                replacement.role = Role::Queue;
            }
            (*group, Some(replacement))
        };
        Self {
            replacements: spans.keys().map(replacement).collect(),
            spans,
        }
    }

    /// Returns the summaries with their final groups, or None if they have them already.
    pub fn regroup(mut self, summaries: Sides<&Summary>) -> Option<Sides<Summary>> {
        (self.replacements).retain(|group, replacement| replacement.as_ref() != Some(group));
        let regrouped = |summary: &Summary| Summary {
            timings: self.replaced(&summary.timings),
            sites: self.replaced(&summary.sites),
            requests: summary.requests.clone(),
            calls: summary.calls.clone(),
            details: summary.details.clone(),
            timeline: Default::default(),
            ..*summary
        };
        (!self.replacements.is_empty()).then(|| summaries.map(regrouped))
    }

    fn replaced<K: Clone, V: Sum>(&self, table: &Table<(Group, K), V>) -> Table<(Group, K), V>
    where
        (Group, K): Key,
    {
        let mut replaced = Table::default();
        replaced.is_cut = table.is_cut;
        for ((group, rest), value) in table.iter() {
            let replacement = self.replacements.get(group);
            if let Some(group) = replacement.map_or(Some(group), Option::as_ref) {
                replaced.add((group.clone(), rest.clone()), value);
            }
        }
        replaced
    }
}

fn peer_name(host: &str, port: &str, has_other_ports: bool) -> String {
    let needs_port = has_other_ports || !host.contains(' ') && is_ambiguous_name(host);
    match host.parse::<std::net::Ipv6Addr>() {
        Ok(_) => format!("[{host}]:{port}"),
        // Some SDKs put the port into the host too.
        Err(_) if needs_port && !host.ends_with(&format!(":{port}")) => format!("{host}:{port}"),
        Err(_) => host.to_owned(),
    }
}
