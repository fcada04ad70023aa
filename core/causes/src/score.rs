//! From the evidence about operations to the scores of services.

use std::collections::BTreeMap;

use vivace_sort::ColdSort;

use crate::evidence::{Evidence, Findings};
use crate::limits::{CAUSES, FINDINGS};
use crate::strata::Compared;
use crate::summary::Role;
use crate::thresholds::*;

/// A service, peer or queue that has findings against it.
#[derive(Default)]
pub(crate) struct Suspect<'e, 's> {
    pub service: &'s str,
    pub score: f64,
    /// The part of the score for the strongest change in its own spans.
    pub own: f64,
    /// The strongest first; at least one.
    pub evidence: Vec<&'e Evidence<'s>>,
}

/// The calls between a service and one of its neighbors.
#[derive(Clone, Copy, Default)]
pub(crate) struct Edge<'s> {
    pub neighbor: &'s str,
    pub is_incoming: bool,
    pub is_slow: bool,
    /// What has shifted are calls of a peer without spans.
    pub is_external: bool,
    /// The sum of the shifts of its groups, each times its calls.
    shifts: f64,
    calls: f64,
    harm: f64,
}

/// The edges of a service, and what they add to its score.
#[derive(Default)]
pub(crate) struct Network<'s> {
    pub edges: Vec<Edge<'s>>,
    pub score: f64,
}

impl Network<'_> {
    /// A slow network at a service shows on all of its edges, and a queue in front of it on the incoming ones.
    fn score_of_edges(&self, largest_harm: f64) -> f64 {
        let [all, incoming] = [false, true].map(|only_incoming| {
            let edges = (self.edges.iter()).filter(|edge| edge.is_incoming || !only_incoming);
            let shifts = edges.clone().map(|edge| edge.shifts / edge.calls);
            shifts.fold(0.0, |sum, shift| sum + shift) / edges.count().max(1) as f64
        });
        let harm = self.edges.iter().map(|edge| edge.harm).sum();
        all.midpoint(all.max(incoming)) * relevance(harm, largest_harm)
    }
}

fn relevance(harm: f64, largest: f64) -> f64 {
    match largest > 0.0 {
        true => (harm / largest / FULL_HARM_SHARE).min(1.0).sqrt(),
        false => 0.0,
    }
}

pub(crate) struct Suspects<'e, 's> {
    pub compared: &'e Compared<'s>,
    pub all: Vec<Suspect<'e, 's>>,
    /// By service, for all suspects and their neighbors.
    pub networks: BTreeMap<&'s str, Network<'s>>,
}

impl<'e, 's> Suspects<'e, 's> {
    /// The score of a service is its strongest own change, plus that of its edges.
    pub fn new(findings: &'e Findings<'e, 's>) -> Self {
        // No request waits for a queue, so its time does not make other changes look small.
        let harms = findings.notable().filter(|one| !one.is_queue());
        let largest = harms.map(Evidence::total_harm).fold(0.0, f64::max);
        let strength = |one: &Evidence<'_>| {
            let largest = largest.max(if one.is_queue() { one.harm } else { 0.0 });
            one.shift * one.certainty * relevance(one.total_harm(), largest)
        };
        let mut suspects: BTreeMap<&str, Suspect<'_, '_>> = BTreeMap::new();
        let mut networks: BTreeMap<&str, Network<'_>> = BTreeMap::new();
        let mut edges: BTreeMap<(&str, &str), Edge<'_>> = BTreeMap::new();
        for one in &findings.all {
            let suspect = suspects.entry(one.blamed).or_default();
            let network = networks.entry(one.blamed).or_default();
            suspect.evidence.extend(one.is_notable().then_some(one));
            let is_external = one.role() == Some(Role::External);
            let is_call = is_external || one.role() == Some(Role::Call);
            let Some(time) = one.time().filter(|_| is_call) else {
                suspect.own = suspect.own.max(strength(one));
                continue;
            };
            if is_external {
                network.score = network.score.max(strength(one));
            }
            let caller = &*one.operation.service;
            let edge = edges.entry((caller, one.blamed)).or_default();
            edge.shifts += one.shift * time.spans;
            edge.calls += time.spans;
            edge.harm += if one.shift > 0.0 { one.harm } else { 0.0 };
            edge.is_slow |= one.is_shifted() && !one.is_noise && !time.is_background;
            edge.is_external |= is_external && one.is_shifted();
            if caller != one.blamed && one.is_notable() {
                suspects.entry(caller).or_default().evidence.push(one);
            }
        }
        for ((caller, callee), mut edge) in edges {
            (edge.neighbor, edge.is_incoming) = (caller, true);
            networks.entry(callee).or_default().edges.push(edge);
            (edge.neighbor, edge.is_incoming) = (callee, false);
            let own = &mut networks.entry(caller).or_default().edges;
            own.extend((caller != callee).then_some(edge));
        }
        for network in networks.values_mut() {
            network.score = network.score.max(network.score_of_edges(largest));
        }
        suspects.retain(|_, suspect| !suspect.evidence.is_empty());
        for (service, suspect) in &mut suspects {
            (suspect.service, suspect.score) = (service, suspect.own + networks[service].score);
            (suspect.evidence).cold_sort_by(|a, b| strength(b).total_cmp(&strength(a)));
            suspect.evidence.truncate(FINDINGS);
        }
        Self {
            compared: findings.compared,
            all: suspects.into_values().collect(),
            networks,
        }
    }

    /// Returns the likeliest ones, best first.
    pub fn ranked(mut self) -> Vec<Suspect<'e, 's>> {
        self.all.cold_sort_by(|a, b| b.score.total_cmp(&a.score));
        let best = self.all.first().map_or(0.0, |first| first.score);
        self.all.retain(|one| one.score >= LEAST_SCORE * best);
        self.all.truncate(CAUSES);
        self.all
    }
}
