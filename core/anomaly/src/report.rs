//! What one process has seen of a tenant in one interval. Samplers exchange these, and each evaluates their sum.

use std::sync::Arc;

use vivace_model::TraceId;
use vivace_sampling::operations::Operation;

use crate::codec::{Parsed, Reader, Writer};
use crate::episode::{Episode, Kind};
use crate::limits::{MAX_ENDED_EPISODES, MAX_OPEN_EPISODES, MAX_OPERATIONS, MAX_SIGHTINGS};
use crate::sample::Sample;
use crate::tuning::FIRST_TRACES;

const MAGIC: &[u8; 3] = b"VAR";

/// An operation, edge or exception type that is not known.
pub(crate) struct Sighting {
    pub kind: Kind,
    pub key: u64,
    pub operation: Arc<Operation>,
    pub detail: String,
    /// The keys of its operation, and of the caller or of an exception type that no operation has had; else 0. If an operation is
    /// new, that is the news.
    pub parts: [u64; 2],
    pub traces: u32,
}

/// The traces that were selected for an episode.
pub(crate) struct Selected {
    pub subject: u64,
    pub traces: Vec<TraceId>,
}

#[derive(Default)]
pub(crate) struct Report {
    pub samples: Vec<(u64, Arc<Operation>, Sample)>,
    pub sightings: Vec<Sighting>,
    pub selected: Vec<Selected>,
    pub episodes: Vec<Episode>,
}

impl Report {
    pub fn calls(&self) -> f64 {
        let samples = self.samples.iter();
        samples.map(|(.., sample)| sample.tally.calls.total()).sum()
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new(MAGIC);
        out.list(self.samples.iter(), |out, (key, operation, sample)| {
            out.key(*key);
            out.operation(operation);
            sample.write(out);
        });
        out.list(self.sightings.iter(), |out, sighting| {
            out.0.push(sighting.kind as u8);
            out.key(sighting.key);
            out.operation(&sighting.operation);
            out.text(&sighting.detail);
            sighting.parts.iter().for_each(|key| out.key(*key));
            out.number(sighting.traces);
        });
        out.list(self.selected.iter(), |out, selected| {
            out.key(selected.subject);
            out.traces(&selected.traces);
        });
        out.list(self.episodes.iter(), |out, episode| episode.write(out));
        out.0
    }

    pub fn decode(bytes: &[u8]) -> Parsed<Self> {
        let input = &mut Reader::new(bytes, MAGIC)?;
        Ok(Self {
            samples: input.list(MAX_OPERATIONS, |input| {
                Ok((input.key()?, input.operation()?, Sample::read(input)?))
            })?,
            sightings: input.list(MAX_SIGHTINGS, |input| {
                Ok(Sighting {
                    kind: Kind::read(input)?,
                    key: input.key()?,
                    operation: input.operation()?,
                    detail: input.text()?,
                    parts: [input.key()?, input.key()?],
                    traces: input.number()?,
                })
            })?,
            selected: input.list(4 * MAX_OPEN_EPISODES, |input| {
                Ok(Selected {
                    subject: input.key()?,
                    traces: input.traces(4 * FIRST_TRACES as usize)?,
                })
            })?,
            episodes: input.list(MAX_OPEN_EPISODES + MAX_ENDED_EPISODES, Episode::read)?,
        })
    }
}
