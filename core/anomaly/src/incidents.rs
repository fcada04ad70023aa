//! Groups the episodes of one fault into an incident, and names its likely cause.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use vivace_causes::{Cause, FindingType, Summary};
use vivace_sort::ColdSort;

use crate::codec::{FormatError, Reader, Writer};
use crate::episode::Episode;
use crate::history::{History, Rankings, SampleRequest};
use crate::limits::{
    CAUSE_PATIENCE, CAUSE_REVISION, EPISODE_RETENTION, INTERVAL, MAX_INCIDENT_EPISODES,
    MAX_INCIDENTS,
};
use crate::paths::CallPaths;
use crate::tuning::QUIET;

const MAGIC: &[u8; 3] = b"VAI";
/// Seconds of the baseline that an incident suggests for a query.
const BASELINE: u64 = 1800;

/// Times are Unix seconds. The names of the fields are stored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Incident {
    /// That of the episode which opened it.
    pub id: u64,
    /// Fixed when it opens: the cause, or else the service of the deepest episode.
    pub service: String,
    pub message: String,
    pub started: u64,
    pub opened: u64,
    pub last_fired: u64,
    pub ended: Option<u64>,
    pub episodes: Vec<u64>,
    /// Its findings have no examples.
    pub cause: Option<Cause>,
}

impl Incident {
    /// The baseline and the observed range with which `/api/causes` shows it.
    pub fn ranges(&self) -> [Range<u64>; 2] {
        let before = self.started.saturating_sub(INTERVAL);
        let end = self.last_fired.max(self.started.saturating_add(INTERVAL));
        [before.saturating_sub(BASELINE)..before, self.started..end]
    }

    fn is_revised(&self, now: u64) -> bool {
        self.ended.is_none() && now.saturating_sub(self.opened) <= CAUSE_REVISION
    }

    fn names(&self, service: &str) -> bool {
        self.service == service || self.cause.iter().any(|cause| cause.service == service)
    }

    fn members<'e>(&self, open: &[&'e Episode]) -> Vec<&'e Episode> {
        let own = open.iter().filter(|one| self.episodes.contains(&one.id));
        own.copied().collect()
    }

    fn add(&mut self, episode: &Episode, open: &[&Episode]) {
        if self.episodes.len() >= MAX_INCIDENT_EPISODES {
            self.episodes
                .retain(|id| open.iter().any(|one| one.id == *id));
        }
        self.episodes.push(episode.id);
    }

    fn explain(&mut self, cause: &Cause) {
        if let Some(finding) = cause.findings.first() {
            self.message.clone_from(&finding.message);
        }
        self.cause = Some(cause.clone());
    }
}

/// Those that belong in an incident.
fn open_of(episodes: &[Episode]) -> Vec<&Episode> {
    let is_wanted = |one: &&Episode| one.is_open() && !one.kind.is_novelty();
    episodes.iter().filter(is_wanted).collect()
}

fn depends_on(episode: &Episode, service: &str, paths: &CallPaths) -> bool {
    episode.operation.service == service || paths.reaches(episode.key, service)
}

/// A database, or a service that is down, has no spans. It lies on the paths of its callers.
fn may_explain(cause: &Cause, episode: &Episode, paths: &CallPaths) -> bool {
    depends_on(episode, &cause.service, paths)
        || cause.findings.iter().any(|finding| {
            finding.r#type != FindingType::CallGap
                && finding.peer == cause.service
                && depends_on(episode, &finding.service, paths)
        })
}

/// The incidents of a tenant, and the samples of its traces that explain them.
#[derive(Default)]
pub struct Incidents {
    /// In the order in which they opened.
    all: Vec<Incident>,
    version: u64,
    history: History,
}

impl Incidents {
    /// Open ones first, and the newest first.
    pub fn list(&self) -> Vec<Incident> {
        let mut all: Vec<Incident> = self.all.iter().rev().cloned().collect();
        all.cold_sort_by_key(|incident| incident.ended.is_some());
        all
    }

    /// Grows with each change by [`Incidents::update`]. It is about the time of that change, so it orders those of different samplers.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Whether an incident is open, or may open.
    pub fn is_active(&self, episodes: &[Episode]) -> bool {
        self.open().next().is_some() || !open_of(episodes).is_empty()
    }

    fn open(&self) -> impl Iterator<Item = &Incident> {
        self.all.iter().filter(|incident| incident.ended.is_none())
    }

    fn has(&self, episode: &Episode) -> bool {
        self.open().any(|one| one.episodes.contains(&episode.id))
    }

    /// The sample that is due. Without episodes, it is one for later baselines.
    pub fn sample_request(&self, episodes: &[Episode], now: u64) -> Option<SampleRequest> {
        let open = open_of(episodes);
        let is_seeking =
            open.iter().any(|one| !self.has(one)) || self.open().any(|one| one.is_revised(now));
        let watched: BTreeSet<u64> = match is_seeking {
            true => open.iter().map(|one| one.key).collect(),
            false => BTreeSet::new(),
        };
        self.history.request(watched, now)
    }

    pub fn add_sample(&mut self, request: &SampleRequest, summary: &Summary, paths: CallPaths) {
        self.history.add(request, summary, paths);
    }

    pub fn sample_bytes(&self) -> usize {
        self.history.bytes()
    }

    /// Forgets the oldest samples.
    pub fn shrink_samples_to(&mut self, bytes: usize) {
        self.history.shrink_to(bytes);
    }

    /// Puts each new episode into an incident, revises causes, and resolves. Returns the incidents that it has opened.
    pub fn update(&mut self, episodes: &[Episode], now: u64) -> Vec<Incident> {
        let (before, open) = (self.all.clone(), open_of(episodes));
        let (paths, mut rankings) = (self.history.paths(), Rankings::default());
        let mut new: Vec<&Episode> = open.iter().copied().filter(|one| !self.has(one)).collect();
        new.sort_by_cached_key(|one| (paths.height(one.key), one.started, one.id));
        // One that finds no place may fit an incident that a later one opens.
        for episode in new.iter().chain(&new).copied() {
            if self.has(episode) {
                continue;
            }
            let causes = rankings.since(&self.history, episode.started);
            let cause = causes.iter().find(|one| may_explain(one, episode, &paths));
            let is_overdue = new.iter().any(|one| {
                (one.id == episode.id || paths.waits_for(one.key, episode.key))
                    && now >= one.opened + CAUSE_PATIENCE
            });
            let waits = |one: &&Episode| paths.waits_for(episode.key, one.key) && !self.has(one);
            // It would take the deeper one with it, into an incident that is merely near.
            if cause.is_none() && !is_overdue && new.iter().any(waits) {
                continue;
            }
            if let Some(place) = self.place_of(episode, cause, &open, &paths) {
                self.all[place].add(episode, &open);
            } else if cause.is_some() || is_overdue {
                self.begin(episode, cause, now);
            }
        }
        for incident in self.all.iter_mut().filter(|one| one.ended.is_none()) {
            let members = incident.members(&open);
            let fired = members.iter().map(|one| one.last_fired);
            incident.last_fired = fired.fold(incident.last_fired, u64::max);
            if incident.is_revised(now) {
                let started = members.iter().map(|one| one.started);
                incident.started = started.fold(incident.started, u64::min);
                let causes = rankings.since(&self.history, incident.started);
                // Of two faults below one caller, each keeps its own cause.
                let deepest = members.iter().min_by_key(|one| paths.height(one.key));
                let fits =
                    |cause: &&Cause| deepest.is_some_and(|one| may_explain(cause, one, &paths));
                if let Some(cause) = causes.iter().find(fits) {
                    incident.explain(cause);
                }
            }
        }
        let opened = self.all[before.len()..].to_vec();
        self.resolve(episodes, now);
        if self.all != before {
            self.version = now.max(self.version.saturating_add(1));
        }
        opened
    }

    /// The open incident with the same cause, or else with an episode on the same call path.
    fn place_of(
        &self,
        episode: &Episode,
        cause: Option<&Cause>,
        open: &[&Episode],
        paths: &CallPaths,
    ) -> Option<usize> {
        let closeness = |incident: &Incident| {
            let members = incident.members(open);
            let is_on_path = |one: &&Episode| {
                one.key == episode.key
                    || paths.waits_for(one.key, episode.key)
                    || paths.waits_for(episode.key, one.key)
            };
            let is_beside = |one: &&Episode| one.operation.service == episode.operation.service;
            // A sample may lack the rare call that links them.
            let is_near =
                depends_on(episode, &incident.service, paths) || members.iter().any(is_beside);
            let reasons = [
                cause.is_some_and(|cause| incident.names(&cause.service)),
                members.iter().any(is_on_path),
                cause.is_none() && is_near,
            ];
            reasons.iter().position(|holds| *holds)
        };
        let all = self.all.iter().enumerate();
        let candidates = all.filter(|(_, one)| {
            one.ended.is_none() && episode.started.saturating_sub(one.last_fired) <= QUIET
        });
        let ranked = candidates.filter_map(|(place, incident)| Some((closeness(incident)?, place)));
        ranked.min().map(|(_, place)| place)
    }

    fn begin(&mut self, episode: &Episode, cause: Option<&Cause>, now: u64) {
        let service = cause.map_or(&episode.operation.service, |cause| &cause.service);
        let mut incident = Incident {
            id: episode.id,
            service: service.clone(),
            message: episode.message(),
            started: episode.started,
            opened: now,
            last_fired: episode.last_fired,
            ended: None,
            episodes: vec![episode.id],
            cause: None,
        };
        if let Some(cause) = cause {
            incident.explain(cause);
        }
        self.all.push(incident);
    }

    /// Ends those without an open episode, and forgets old ones. It is all that a sampler does which follows another.
    pub fn resolve(&mut self, episodes: &[Episode], now: u64) {
        let open = open_of(episodes);
        for incident in self.all.iter_mut().filter(|one| one.ended.is_none()) {
            if incident.members(&open).is_empty() {
                incident.ended = Some(now);
            }
        }
        let mut excess = self.all.len().saturating_sub(MAX_INCIDENTS);
        self.all.retain(|incident| {
            let is_kept = incident
                .ended
                .is_none_or(|at| excess == 0 && now.saturating_sub(at) <= EPISODE_RETENTION);
            excess = excess.saturating_sub(usize::from(!is_kept));
            is_kept
        });
    }

    /// The incidents as JSON after a header. Samples are not stored, since they have trace IDs.
    pub fn save(&self) -> Vec<u8> {
        let mut out = Writer::new(MAGIC);
        // Writing these types to memory cannot fail.
        let _ = serde_json::to_writer(&mut out.0, &(self.version, &self.all));
        out.0
    }

    /// Adopts saved incidents unless its own are newer. Returns their version. After an error nothing has changed.
    pub fn restore(&mut self, bytes: &[u8]) -> Result<u64, FormatError> {
        let (version, all): (u64, Vec<Incident>) =
            serde_json::from_slice(Reader::new(bytes, MAGIC)?.rest())
                .map_err(|_| FormatError::Malformed("the incidents are not valid JSON"))?;
        if all.len() > MAX_INCIDENTS {
            return Err(FormatError::Malformed("a list is too long"));
        }
        if version >= self.version {
            (self.version, self.all) = (version, all);
        }
        Ok(version)
    }
}
