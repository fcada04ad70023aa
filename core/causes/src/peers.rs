//! Decides, with both sides in view, which peers and endpoints are told apart, and what they are called.

use std::collections::{BTreeMap, BTreeSet};

use vivace_semconv::is_ambiguous_name;

use crate::sides::Sides;
use crate::summary::{Details, Group, Operation, PRODUCER, Role, Stratum, Summary, Table};
use crate::sums::{Sum as _, Totals};

/// Stands between a host and its port in a summary. A colon could be part of a name, as in `bull:7`.
pub(crate) const PORT_SEPARATOR: char = '\x1f';

/// The groups that may have a peer. `spans` and `replacements` have the same keys.
pub(crate) struct Peers<'s> {
    pub summaries: Sides<&'s Summary>,
    pub spans: BTreeMap<&'s Group, Sides<Totals>>,
    /// The group that takes the place of each. None: it is not compared.
    pub replacements: BTreeMap<&'s Group, Option<Group>>,
    /// The endpoints that are not told apart, each with the root that takes its place.
    pub roots: BTreeMap<&'s Operation, &'s Operation>,
}

impl<'s> Peers<'s> {
    /// Every wait of a message begins as one in its queue. A name has its port only if the host alone would not say which peer it is.
    pub fn new(summaries: Sides<&'s Summary>) -> Self {
        let mut spans: BTreeMap<&Group, Sides<Totals>> = BTreeMap::new();
        for ((group, _), sides) in Table::pair_in_order(summaries.map(|side| &side.timings)) {
            if group.role != Role::Own {
                let totals = sides.get(|own| own.totals);
                spans.entry(group).or_default().add(&totals);
            }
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
            summaries,
            roots: BTreeMap::new(),
        }
    }

    /// Returns the summaries with their final groups and strata, or None if they have them already.
    pub fn regroup(mut self) -> Option<Sides<Summary>> {
        (self.replacements).retain(|group, replacement| replacement.as_ref() != Some(group));
        let group = |own: &Group| {
            (self.replacements.get(own)).map_or_else(|| Some(own.clone()), Clone::clone)
        };
        let stratum = |Stratum { root, shape }: &Stratum| {
            let root = self.roots.get(root).map_or(root, |root| root).clone();
            Some(Stratum {
                root,
                shape: *shape,
            })
        };
        let regrouped = |old: &Summary| Summary {
            timings: (old.timings).with_keys(|key| group(&key.0).zip(stratum(&key.1))),
            sites: (old.sites).with_keys(|key| Some((group(&key.0)?, key.1.clone()))),
            requests: old.requests.with_keys(stratum),
            calls: (old.calls).with_keys(|key| Some((key.0.clone(), stratum(&key.1)?))),
            details: Details {
                outcomes: old.details.outcomes.with_keys(stratum),
                ..Details::default()
            },
            timeline: Default::default(),
            ..*old
        };
        (self.replacements.len() + self.roots.len() > 0).then(|| self.summaries.map(regrouped))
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
