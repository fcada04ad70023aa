//! The episodes of a tenant: findings open them, time or a user ends them, and samplers agree on them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use vivace_model::TraceId;
use vivace_sort::ColdSort;

use crate::codec::{Parsed, Reader, Writer};
use crate::episode::{Episode, Finding};
use crate::limits::{
    EPISODE_RETENTION, INTERVAL, MAX_ENDED_EPISODES, MAX_NOVELTIES_OF_SERVICE, MAX_OPEN_EPISODES,
};
use crate::report::Selected;
use crate::selection::Watch;
use crate::tuning::{FIRST_TRACES, LATER_TRACES, SUSPECT_TRACES};

/// Seconds for which other samplers are told that a user has closed an episode.
const ANNOUNCED: u64 = 10 * INTERVAL;

#[derive(Default)]
pub(crate) struct Episodes {
    /// Open and suspected ones, by subject.
    current: BTreeMap<u64, Episode>,
    /// Oldest first.
    ended: VecDeque<Episode>,
}

impl Episodes {
    pub fn bytes(&self) -> usize {
        (self.current.len() + self.ended.len()) * Episode::BYTES
    }

    pub fn open(&self) -> impl Iterator<Item = &Episode> {
        self.current.values().filter(|episode| episode.is_open())
    }

    /// Open ones first, and the newest first.
    pub fn list(&self) -> Vec<Episode> {
        let mut all: Vec<Episode> = self.open().chain(&self.ended).cloned().collect();
        all.cold_sort_by_key(|episode| (episode.ended.is_some(), u64::MAX - episode.opened));
        all
    }

    /// What other samplers should know.
    pub fn announced(&self, now: u64) -> Vec<Episode> {
        let is_fresh =
            |episode: &&Episode| episode.is_closed && episode.ended >= now.checked_sub(ANNOUNCED);
        self.open()
            .chain(self.ended.iter().filter(is_fresh))
            .cloned()
            .collect()
    }

    pub fn count_traces(&mut self, selected: &Selected) {
        if let Some(episode) = self.current.get_mut(&selected.subject) {
            episode.traces = episode.traces.saturating_add(selected.traces.len() as u32);
            episode.add_examples(&selected.traces);
        }
    }

    /// Takes in an episode of another sampler, which may have seen an interval that this one has missed. True: a user has closed it
    /// there, and it was still open here.
    pub fn merge(&mut self, other: &Episode, now: u64) -> bool {
        let subject = other.subject();
        let is_over = |own: &Episode| own.subject() == subject && own.ended >= Some(other.opened);
        if self.ended.iter().any(is_over) {
            return false;
        }
        let has_room = self.open().count() < MAX_OPEN_EPISODES;
        match (
            self.current.get_mut(&subject).filter(|own| own.is_open()),
            other.ended,
        ) {
            (Some(own), Some(ended)) if own.opened > ended => return false,
            (_, Some(_)) => {
                self.current.remove(&subject);
                self.retire(other.clone());
            }
            (Some(own), None) => {
                (own.opened, own.id) = (own.opened, own.id).min((other.opened, other.id));
                own.last_fired = own.last_fired.max(other.last_fired);
                own.traces = own.traces.max(other.traces);
                own.add_examples(&other.examples);
            }
            (None, None) if has_room && other.is_open() && other.expires() > now => {
                drop(self.current.insert(subject, other.clone()))
            }
            (None, None) => {}
        }
        other.is_closed
    }

    /// Returns those that it has opened and resolved.
    pub fn update(&mut self, findings: &[Finding], now: u64) -> (Vec<Episode>, Vec<Episode>) {
        let found: BTreeSet<u64> = findings
            .iter()
            .map(|one| one.kind.subject(one.key))
            .collect();
        let is_over = |subject: &u64, episode: &mut Episode| {
            !found.contains(subject) && (!episode.is_open() || now >= episode.expires())
        };
        let over = self
            .current
            .extract_if(.., is_over)
            .map(|(_, episode)| episode);
        let mut resolved: Vec<Episode> = over.filter(Episode::is_open).collect();
        for episode in &mut resolved {
            episode.ended = Some(now);
            self.retire(episode.clone());
        }
        self.ended
            .retain(|episode| episode.ended >= now.checked_sub(EPISODE_RETENTION));

        let (mut opened, mut open) = (Vec::new(), self.open().count());
        for finding in findings {
            let subject = finding.kind.subject(finding.key);
            let may_open =
                finding.is_firing && open < MAX_OPEN_EPISODES && !self.is_repetitive(finding);
            let may_suspect = self.current.len() - open < MAX_OPEN_EPISODES;
            if !may_open && !may_suspect && !self.current.contains_key(&subject) {
                continue;
            }
            let episode = self
                .current
                .entry(subject)
                .or_insert_with(|| Episode::suspected(finding));
            if finding.is_firing || !episode.is_open() {
                episode.update(finding);
            }
            if may_open && !episode.is_open() {
                episode.started = finding.started;
                episode.open(now);
                opened.push(episode.clone());
                open += 1;
            }
        }
        (opened, resolved)
    }

    fn is_repetitive(&self, finding: &Finding) -> bool {
        let is_alike = |episode: &&Episode| {
            episode.kind == finding.kind && episode.operation.service == finding.operation.service
        };
        finding.kind.is_novelty()
            && self.open().filter(is_alike).count() >= MAX_NOVELTIES_OF_SERVICE
    }

    fn retire(&mut self, episode: Episode) {
        if self.ended.len() >= MAX_ENDED_EPISODES {
            self.ended.pop_front();
        }
        self.ended.push_back(episode);
    }

    /// The episode, and whether it was open.
    pub fn close(&mut self, id: u64, now: u64) -> Option<(Episode, bool)> {
        let Some(subject) = self
            .open()
            .find(|episode| episode.id == id)
            .map(Episode::subject)
        else {
            let ended = self.ended.iter().find(|episode| episode.id == id);
            return ended.map(|episode| (episode.clone(), false));
        };
        let mut episode = self.current.remove(&subject)?;
        (episode.ended, episode.is_closed) = (Some(now.max(episode.opened)), true);
        self.retire(episode.clone());
        Some((episode, true))
    }

    /// True: there were some.
    pub fn remove_examples(&mut self, is_removed: impl Fn(&TraceId) -> bool) -> bool {
        let mut has_changed = false;
        for episode in self.current.values_mut().chain(&mut self.ended) {
            has_changed |= episode.examples.extract_if(.., |id| is_removed(id)).count() > 0;
        }
        has_changed
    }

    /// What this sampler may select in the next interval. `share`: its part of the tenant's traffic.
    pub fn watches(&self, share: f64, now: u64) -> impl Iterator<Item = Watch> {
        self.current.values().map(move |episode| {
            let missing = FIRST_TRACES.saturating_sub(episode.traces);
            let wanted = match episode.is_open() {
                false => missing.min(SUSPECT_TRACES),
                true if missing > 0 => missing,
                true if now < episode.last_fired + INTERVAL => LATER_TRACES,
                true => 0,
            };
            let allowance = (f64::from(wanted) * share).ceil() as u32;
            Watch::new(episode, allowance, episode.is_open() && missing > 0)
        })
    }

    pub fn write(&self, out: &mut Writer) {
        let all: Vec<&Episode> = self.ended.iter().chain(self.open()).collect();
        out.list(all.into_iter(), |out, episode| episode.write(out));
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let all: Vec<Episode> =
            input.list(MAX_OPEN_EPISODES + MAX_ENDED_EPISODES, Episode::read)?;
        let mut episodes = Self::default();
        for episode in all {
            if !episode.is_open() {
                episodes.retire(episode);
            } else if episodes.current.len() < MAX_OPEN_EPISODES {
                episodes.current.insert(episode.subject(), episode);
            }
        }
        Ok(episodes)
    }
}
