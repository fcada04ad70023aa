//! A step, and its record in the decision log: `VIVD`, the format version in two little-endian bytes, then a protobuf message.
//!
//! A record has all that it takes to forward its step again, whatever the policies are by then, and to go on behind it.

use bytes::{BufMut as _, Bytes};
use prost::Message as _;
use vivace_model::TraceId;
use vivace_sampling::{Annotate, Threshold};

const MAGIC: [u8; 4] = *b"VIVD";
const VERSION: u16 = 1;

/// The due records of a partition that are decided and forwarded together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// Of two records with one number the first counts. A record says that all steps with lower numbers are forwarded.
    pub number: u64,
    /// The sampler's clock, in Unix nanoseconds.
    pub time: u64,
    /// Records below this offset are never read again.
    pub floor: u64,
    /// With this step, all records below this offset are done.
    pub done: u64,
    /// The tenants of this step, and those that are done beyond `done`.
    pub parts: Vec<TenantStep>,
    pub position: StepPosition,
}

/// What ties a step to its two logs. The state machine only carries it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepPosition {
    /// The adaptive log that the offsets belong to.
    pub log: u64,
    /// Offsets and hashes of some of its records, which tell a log that was truncated and has grown back.
    pub checkpoints: Vec<(u64, u64)>,
    /// A start reads the decision log from this offset on.
    pub index_from: u64,
}

/// One tenant in a step: its records from `from` up to `to`. Those before are done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantStep {
    pub tenant: String,
    pub from: u64,
    pub to: u64,
    /// None: the tenant has no policies, and its records are forwarded whole.
    pub sampled: Option<Sampled>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sampled {
    /// Of the policy set.
    pub version: u64,
    pub annotate: Annotate,
    /// Kept spans get their randomness as `rv`.
    pub writes_randomness: bool,
    /// Of `randomness: auto`: kept spans get their salted hash as `rv`.
    pub salt: Option<u64>,
    /// Names of policies.
    pub policies: Vec<String>,
    /// Every trace that the step forwards, also those that an earlier step has kept.
    pub keeps: Vec<KeptTrace>,
    /// Pinned traces of the step's records that are not among the keeps: their spans get weight 0.
    pub pinned: Vec<TraceId>,
    /// Traces that this step pins: their spans from before the step are forwarded with weight 0.
    pub new_pins: Vec<TraceId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptTrace {
    pub id: TraceId,
    pub threshold: Threshold,
    /// A position in [`Sampled::policies`].
    pub policy: u32,
    /// The trace was dropped before: its earlier spans are forwarded too.
    pub is_revised: bool,
    /// Of a revised trace: its probability was 0 until now, so no kept trace stands for its earlier spans. They get the threshold
    /// instead of weight 0.
    pub is_first_chance: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    #[error(
        "the decision record has format version {0}; this build reads version {VERSION}: it was written by a newer release"
    )]
    Newer(u16),
    #[error("the decision record is malformed: {0}")]
    Malformed(String),
}

#[derive(prost::Message)]
struct StepMessage {
    #[prost(uint64, tag = 1)]
    number: u64,
    #[prost(fixed64, tag = 2)]
    time: u64,
    #[prost(uint64, tag = 3)]
    floor: u64,
    #[prost(uint64, tag = 4)]
    done: u64,
    #[prost(message, repeated, tag = 5)]
    parts: Vec<PartMessage>,
    #[prost(fixed64, tag = 6)]
    log: u64,
    #[prost(uint64, repeated, tag = 7)]
    checkpoint_offsets: Vec<u64>,
    #[prost(fixed64, repeated, tag = 8)]
    checkpoint_hashes: Vec<u64>,
    #[prost(uint64, tag = 9)]
    index_from: u64,
}

#[derive(prost::Message)]
struct PartMessage {
    #[prost(string, tag = 1)]
    tenant: String,
    #[prost(uint64, tag = 2)]
    from: u64,
    #[prost(uint64, tag = 3)]
    to: u64,
    #[prost(message, optional, tag = 4)]
    sampled: Option<SampledMessage>,
}

#[derive(prost::Message)]
struct SampledMessage {
    #[prost(uint64, tag = 1)]
    version: u64,
    /// 0: root spans, 1: all, 2: none.
    #[prost(uint32, tag = 2)]
    annotate: u32,
    #[prost(bool, tag = 3)]
    writes_randomness: bool,
    #[prost(string, repeated, tag = 4)]
    policies: Vec<String>,
    /// 16 bytes for each keep.
    #[prost(bytes = "vec", tag = 5)]
    ids: Vec<u8>,
    /// With their bytes reversed: most end in zeros.
    #[prost(uint64, repeated, tag = 6)]
    thresholds: Vec<u64>,
    /// Twice the policy, plus one if the trace is revised.
    #[prost(uint32, repeated, tag = 7)]
    reasons: Vec<u32>,
    /// 16 bytes for each. Releases without pins skip both.
    #[prost(bytes = "vec", tag = 8)]
    pinned: Vec<u8>,
    #[prost(bytes = "vec", tag = 9)]
    new_pins: Vec<u8>,
    /// Earlier releases skip it, and write no `rv`.
    #[prost(fixed64, optional, tag = 10)]
    salt: Option<u64>,
    /// The positions of the keeps that are a first chance. Earlier releases skip them, and give weight 0.
    #[prost(uint32, repeated, tag = 11)]
    first_chances: Vec<u32>,
}

impl Step {
    /// Whether it has records to forward.
    pub fn has_records(&self) -> bool {
        self.parts.iter().any(|part| part.from < part.to)
    }

    /// Whether a start that finds it last in the log has anything to forward.
    pub fn has_work(&self) -> bool {
        let mut sampled = self.parts.iter().flat_map(|part| &part.sampled);
        self.has_records() || sampled.any(|own| own.brought_back().next().is_some())
    }

    /// The offset after the last record that it knows to be done.
    pub fn end(&self) -> u64 {
        let borders = self.parts.iter().map(|part| part.to);
        borders.fold(self.done, u64::max)
    }

    /// The first offset that is needed to forward it and to go on.
    pub fn first_needed(&self) -> u64 {
        let own = self.parts.iter().filter(|part| part.from < part.to);
        own.map(|part| part.from).fold(self.done, u64::min)
    }

    /// The adaptive log has other records from an offset on: nothing is known of them.
    pub fn truncate(&mut self, offset: u64) {
        self.floor = self.floor.min(offset);
        self.done = self.done.min(offset);
        for part in &mut self.parts {
            (part.from, part.to) = (part.from.min(offset), part.to.min(offset));
        }
        self.position.checkpoints.retain(|(at, _)| *at < offset);
    }

    pub fn encode(&self) -> Bytes {
        let part = |part: &TenantStep| PartMessage {
            tenant: part.tenant.clone(),
            from: part.from,
            to: part.to,
            sampled: part.sampled.as_ref().map(Sampled::to_message),
        };
        let (checkpoint_offsets, checkpoint_hashes) =
            self.position.checkpoints.iter().copied().unzip();
        let message = StepMessage {
            number: self.number,
            time: self.time,
            floor: self.floor,
            done: self.done,
            parts: self.parts.iter().map(part).collect(),
            log: self.position.log,
            checkpoint_offsets,
            checkpoint_hashes,
            index_from: self.position.index_from,
        };
        let mut out = MAGIC.to_vec();
        out.put_u16_le(VERSION);
        out.extend(message.encode_to_vec());
        out.into()
    }

    pub fn decode(record: &[u8]) -> Result<Self, StepError> {
        let rest = record
            .strip_prefix(&MAGIC)
            .and_then(<[u8]>::split_first_chunk);
        let (version, rest) = rest.ok_or_else(|| malformed("missing magic number"))?;
        match u16::from_le_bytes(*version) {
            VERSION => {}
            0 => return Err(malformed("format version 0")),
            version => return Err(StepError::Newer(version)),
        }
        let message = StepMessage::decode(rest).map_err(malformed)?;
        if message.number == u64::MAX || message.floor > message.done {
            return Err(malformed("its number or its floor is out of range"));
        }
        let part = |part: PartMessage| {
            Ok(TenantStep {
                tenant: part.tenant,
                from: part.from,
                to: part.to,
                sampled: part.sampled.map(Sampled::from_message).transpose()?,
            })
        };
        let parts = message.parts.into_iter().map(part);
        Ok(Self {
            number: message.number,
            time: message.time,
            floor: message.floor,
            done: message.done,
            parts: parts.collect::<Result<_, StepError>>()?,
            position: StepPosition {
                log: message.log,
                checkpoints: std::iter::zip(message.checkpoint_offsets, message.checkpoint_hashes)
                    .collect(),
                index_from: message.index_from,
            },
        })
    }
}

impl Sampled {
    /// None: no policy has voted for it, as in a set with head sampling only.
    pub fn policy_of(&self, keep: &KeptTrace) -> Option<&str> {
        let name = self.policies.get(keep.policy as usize)?;
        Some(name.as_str()).filter(|name| !name.is_empty())
    }

    /// Whether it forwards no span.
    pub fn is_empty(&self) -> bool {
        self.keeps.is_empty() && self.pinned.is_empty() && self.new_pins.is_empty()
    }

    /// The traces whose spans from before the step are forwarded.
    pub fn brought_back(&self) -> impl Iterator<Item = TraceId> {
        let revised = self.keeps.iter().filter(|keep| keep.is_revised);
        (revised.map(|keep| keep.id)).chain(self.new_pins.iter().copied())
    }

    fn to_message(&self) -> SampledMessage {
        let keeps = || self.keeps.iter();
        SampledMessage {
            version: self.version,
            annotate: match self.annotate {
                Annotate::Root => 0,
                Annotate::All => 1,
                Annotate::None => 2,
            },
            writes_randomness: self.writes_randomness,
            salt: self.salt,
            policies: self.policies.clone(),
            ids: keeps().flat_map(|keep| keep.id.0).collect(),
            thresholds: keeps()
                .map(|keep| keep.threshold.to_u64().swap_bytes())
                .collect(),
            reasons: keeps()
                .map(|keep| keep.policy << 1 | u32::from(keep.is_revised))
                .collect(),
            first_chances: (keeps().zip(0..))
                .filter_map(|(keep, at)| keep.is_first_chance.then_some(at))
                .collect(),
            pinned: self.pinned.iter().flat_map(|id| id.0).collect(),
            new_pins: self.new_pins.iter().flat_map(|id| id.0).collect(),
        }
    }

    fn from_message(message: SampledMessage) -> Result<Self, StepError> {
        let (ids, rest) = message.ids.as_chunks();
        if !rest.is_empty() || [message.thresholds.len(), message.reasons.len()] != [ids.len(); 2] {
            return Err(malformed("the columns of its keeps differ in length"));
        }
        let keeps = ids.iter().zip(message.thresholds).zip(message.reasons);
        let keeps = keeps.map(|((id, threshold), reason)| {
            Some(KeptTrace {
                id: TraceId(*id),
                threshold: Threshold::from_u64(threshold.swap_bytes())?,
                policy: Some(reason >> 1).filter(|at| (*at as usize) < message.policies.len())?,
                is_revised: reason & 1 != 0,
                is_first_chance: false,
            })
        });
        let keeps: Option<Vec<_>> = keeps.collect();
        let mut keeps =
            keeps.ok_or_else(|| malformed("a threshold or a policy is out of range"))?;
        for at in message.first_chances {
            let keep = keeps.get_mut(at as usize);
            let keep = keep.ok_or_else(|| malformed("a first chance is not among the keeps"))?;
            keep.is_first_chance = true;
        }
        Ok(Self {
            version: message.version,
            annotate: match message.annotate {
                0 => Annotate::Root,
                1 => Annotate::All,
                _ => Annotate::None,
            },
            writes_randomness: message.writes_randomness,
            salt: message.salt,
            keeps,
            policies: message.policies,
            pinned: trace_ids(&message.pinned)?,
            new_pins: trace_ids(&message.new_pins)?,
        })
    }
}

fn trace_ids(bytes: &[u8]) -> Result<Vec<TraceId>, StepError> {
    match bytes.as_chunks() {
        (ids, []) => Ok(ids.iter().copied().map(TraceId).collect()),
        _ => Err(malformed("a pinned trace ID does not have 16 bytes")),
    }
}

fn malformed(why: impl ToString) -> StepError {
    StepError::Malformed(why.to_string())
}
