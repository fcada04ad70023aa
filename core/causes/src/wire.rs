//! A summary as bytes: a version, then its form as rkyv lays it out, compressed. Most of a row is zeros and repeated names.
//!
//! The form contains the keys and the sums as they are, so a change to their fields is a new version.

use std::io::Read as _;

use rkyv::rancor::Failure;
use rkyv::{Archive, Deserialize, Serialize};
use vivace_traceql::wire::Damage;

use crate::attributes::Profiles;
use crate::limits::ENCODED_BYTES;
use crate::summary::{Details, Group, Key, Link, Operation, Site, Stratum, Summary, Table};
use crate::sums::{Calls, Outcomes, Requests, Sum, Timing, Totals};
use crate::timeline::{Cells, Earliest, HarmSums, Series, Timeline};

const VERSION: u8 = 1;
/// Of a summary with a timeline. Release 0.2 never asks for one.
const TIMELINE_VERSION: u8 = 2;
/// Of a summary with [`Details`]. Release 0.3 never asks for one.
const DETAILS_VERSION: u8 = 3;
/// Of a timeline with [`HarmSums`], which follow in the order of its cells. Release 0.4 never asks for one.
const HARM_VERSION: u8 = 4;
const ZSTD_LEVEL: i32 = 1;

/// Whether the table is cut, and its rows.
type Rows<K, V> = (bool, Vec<(K, V)>);

#[derive(Archive, Serialize, Deserialize)]
struct SummaryForm {
    recorded: u64,
    left_out: u64,
    earliest: Option<u64>,
    requests: Rows<Stratum, Requests>,
    timings: Rows<(Group, Stratum), Timing>,
    calls: Rows<(Link, Stratum), Calls>,
    sites: Rows<(Group, Site), Totals>,
}

#[derive(Archive, Serialize, Deserialize)]
struct TimelineForm {
    level: u8,
    widest: u8,
    series: Vec<(Series, Cells)>,
    versions: Rows<Operation, Earliest>,
}

#[derive(Archive, Serialize, Deserialize)]
struct DetailsForm {
    outcomes: Rows<Stratum, Outcomes>,
    internal: Rows<Operation, ()>,
    first_bytes: Vec<u64>,
    profiles: Vec<Profiles>,
}

impl DetailsForm {
    fn new(details: &Details) -> Self {
        Self {
            outcomes: rows(&details.outcomes),
            internal: rows(&details.internal),
            first_bytes: details.first_bytes.clone(),
            profiles: details.profiles.clone(),
        }
    }

    fn read(self) -> Details {
        // A merge restores the bounds and the order, whatever the message has.
        let mut details = Details::default();
        details.merge(&Details {
            outcomes: table(self.outcomes),
            internal: table(self.internal),
            first_bytes: self.first_bytes,
            profiles: self.profiles,
        });
        details
    }
}

impl TimelineForm {
    fn new(timeline: &Timeline) -> Self {
        Self {
            level: timeline.level,
            widest: timeline.widest,
            series: timeline.series.clone().into_iter().collect(),
            versions: rows(&timeline.versions),
        }
    }

    fn read(self) -> Timeline {
        let mut timeline = Timeline::empty(self.level, self.widest);
        for (series, cells) in self.series {
            timeline.add(series, &cells, timeline.shift());
        }
        timeline.fit();
        timeline.versions = table(self.versions);
        timeline
    }
}

fn rows<K: Key, V: Sum>(table: &Table<K, V>) -> Rows<K, V> {
    let rows = table.iter().map(|(key, sum)| (key.clone(), sum.clone()));
    (table.is_cut, rows.collect())
}

fn table<K: Key, V: Sum>((is_cut, rows): Rows<K, V>) -> Table<K, V> {
    let mut table = Table::default();
    table.is_cut = is_cut;
    for (key, sum) in rows {
        table.add(key, &sum);
    }
    table
}

impl Summary {
    pub fn encode(&self) -> Vec<u8> {
        let form = SummaryForm {
            recorded: self.recorded,
            left_out: self.left_out,
            earliest: self.earliest,
            requests: rows(&self.requests),
            timings: rows(&self.timings),
            calls: rows(&self.calls),
            sites: rows(&self.sites),
        };
        let cells = self.timeline.series.values().flatten();
        let harms = Vec::from_iter(cells.map(|cell| cell.1.harm));
        let (timeline, details) = (
            TimelineForm::new(&self.timeline),
            DetailsForm::new(&self.details),
        );
        let version = match self.timeline.series.is_empty() {
            _ if harms.iter().any(|harm| *harm != HarmSums::default()) => HARM_VERSION,
            _ if self.details != Details::default() => DETAILS_VERSION,
            false => TIMELINE_VERSION,
            true => VERSION,
        };
        let plain = match version {
            HARM_VERSION => rkyv::to_bytes::<Failure>(&(form, timeline, details, harms)),
            DETAILS_VERSION => rkyv::to_bytes::<Failure>(&(form, timeline, details)),
            TIMELINE_VERSION => rkyv::to_bytes::<Failure>(&(form, timeline)),
            _ => rkyv::to_bytes::<Failure>(&form),
        };
        let plain = plain.expect("a summary is bounded");
        let pressed = zstd::bulk::compress(&plain, ZSTD_LEVEL).expect("the level is valid");
        [&[version], &pressed[..]].concat()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Damage> {
        const INVALID: Damage = Damage("invalid summary of traces");
        let Some((&version @ (VERSION..=HARM_VERSION), pressed)) = bytes.split_first() else {
            return Err(Damage("unsupported version of a summary of traces"));
        };
        let mut plain = Vec::new();
        zstd::stream::read::Decoder::with_buffer(pressed)
            .and_then(|decoder| decoder.take(ENCODED_BYTES).read_to_end(&mut plain))
            .map_err(|_| INVALID)?;
        let forms = match version {
            VERSION => rkyv::from_bytes::<SummaryForm, Failure>(&plain)
                .map(|form| (form, Timeline::default(), Details::default())),
            HARM_VERSION => rkyv::from_bytes::<
                (SummaryForm, TimelineForm, DetailsForm, Vec<HarmSums>),
                Failure,
            >(&plain)
            .map(|(form, mut timeline, details, harms)| {
                let cells = timeline.series.iter_mut().flat_map(|series| &mut series.1);
                cells.zip(harms).for_each(|(cell, harm)| cell.1.harm = harm);
                (form, timeline.read(), details.read())
            }),
            DETAILS_VERSION => {
                rkyv::from_bytes::<(SummaryForm, TimelineForm, DetailsForm), Failure>(&plain)
                    .map(|(form, timeline, details)| (form, timeline.read(), details.read()))
            }
            _ => rkyv::from_bytes::<(SummaryForm, TimelineForm), Failure>(&plain)
                .map(|(form, timeline)| (form, timeline.read(), Details::default())),
        };
        let (form, timeline, details) = forms.map_err(|_| INVALID)?;
        Ok(Self {
            recorded: form.recorded,
            left_out: form.left_out,
            earliest: form.earliest,
            requests: table(form.requests),
            timings: table(form.timings),
            calls: table(form.calls),
            sites: table(form.sites),
            timeline,
            details,
        })
    }
}
