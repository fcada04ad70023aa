//! Jobs and partial results as bytes, for other processes: the version, then the forms of that version as rkyv lays them out.
//!
//! A form mirrors a value field by field, so that the value can change without the messages. What `tests/wire/v1` has must stay readable:
//! a change that other processes would see is a new version, with forms of its own.

mod gaps;
mod job;
mod partial;
mod request;
mod source;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use rkyv::api::high::{HighSerializer, HighValidator};
use rkyv::bytecheck::CheckBytes;
use rkyv::rancor::Failure;
use rkyv::ser::allocator::ArenaHandle;
use rkyv::{Portable, Serialize};
use thiserror::Error;
use vivace_query_metrics::MetricsPlan;
use vivace_traceql::wire::Damage;
use xxhash_rust::xxh64::xxh64;

pub use self::gaps::{split_gaps, with_gaps};
use self::job::{ArchivedJobForm, JobForm};
use self::partial::{ArchivedPartialForm, PartialForm};
pub use self::request::{
    decode_gathered, decode_ids, decode_level, decode_page, decode_request, encode_gathered,
    encode_ids, encode_level, encode_page, encode_request,
};
use self::source::{ArchivedSourceForm, SourceForm};
use super::limits::{MESSAGE_BYTES, RESULT_BYTES};
use super::{Partial, QueryJob, Source, Unmasked};

/// The first byte of every message.
pub const VERSION: u8 = 1;

/// Why there is no message, or why one can't be read. The same one fails again.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum WireError {
    #[error("message of {bytes} bytes exceeds the limit of {MESSAGE_BYTES} bytes")]
    TooLarge { bytes: usize },
    #[error("job result of {bytes} bytes exceeds the limit of {RESULT_BYTES} bytes")]
    ResultTooLarge { bytes: usize },
    /// The other process is of another release.
    #[error("unsupported message version {found}; this build supports version {VERSION}")]
    UnknownVersion { found: u8 },
    #[error("malformed message: {why}")]
    Damaged { why: &'static str },
    /// Only jobs carry a policy.
    #[error(transparent)]
    Unmasked(#[from] Unmasked),
}

impl WireError {
    /// Whether the same message may be taken later.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

impl From<Damage> for WireError {
    fn from(Damage(why): Damage) -> Self {
        Self::Damaged { why }
    }
}

/// A job, and what it looks at.
pub fn encode_job(job: &QueryJob, source: &Source) -> Result<Bytes, WireError> {
    encode(&(JobForm::new(job)?, SourceForm::from(source)))
}

/// The batches of the source share the message's memory.
pub fn decode_job(message: &Bytes) -> Result<(QueryJob, Source), WireError> {
    type Form = rkyv::Archived<(JobForm, SourceForm)>;
    let form: &Form = form_of(message)?;
    let (job, source): (&ArchivedJobForm, &ArchivedSourceForm) = (&form.0, &form.1);
    Ok((job.read()?, source.read(message)?))
}

/// Takes some microseconds for each group or trace, and so does reading: large ones belong beside the shard (`shards::side`).
pub fn encode_partial(partial: &Partial) -> Result<Bytes, WireError> {
    let prefix = partial::encode_prefix(&partial.cost, None);
    result_message(serialize(&prefix, &PartialForm::from(partial))?)
}

/// The same for a query frontend, with the job's CPU time and the build of this process.
pub fn encode_partial_of_build(partial: &Partial, build: &str) -> Result<Bytes, WireError> {
    let prefix = partial::encode_prefix(&partial.cost, Some(xxh64(build.as_bytes(), 0)));
    result_message(serialize(&prefix, &PartialForm::from(partial))?)
}

/// Whether a partial result says that this build has made it.
pub fn is_of_build(message: &[u8], build: &str) -> bool {
    let run = message.get(1..).and_then(partial::decode_run);
    run.is_some_and(|(_, hash)| hash == xxh64(build.as_bytes(), 0))
}

/// `plan` is that of the query, if it is one for metrics.
pub fn decode_partial(message: &Bytes, plan: Option<&MetricsPlan>) -> Result<Partial, WireError> {
    let form: &ArchivedPartialForm = form_of_any_size(message)?;
    let mut partial = form.read(plan)?;
    partial.cost.sources = partial::decode_sources(&message[1..]);
    partial.cost.cpu_time = partial::decode_run(&message[1..]).unwrap_or_default().0;
    Ok(partial)
}

fn encode<F>(form: &F) -> Result<Bytes, WireError>
where
    F: for<'a> Serialize<HighSerializer<Vec<u8>, ArenaHandle<'a>, Failure>>,
{
    encode_with(&[], form, &[])
}

/// With some bytes before and behind the form.
fn encode_with<F>(start: &[u8], form: &F, end: &[u8]) -> Result<Bytes, WireError>
where
    F: for<'a> Serialize<HighSerializer<Vec<u8>, ArenaHandle<'a>, Failure>>,
{
    let mut bytes = serialize(start, form)?;
    bytes.extend_from_slice(end);
    match bytes.len() {
        0..=MESSAGE_BYTES => Ok(bytes.into()),
        bytes => Err(WireError::TooLarge { bytes }),
    }
}

fn result_message(bytes: Vec<u8>) -> Result<Bytes, WireError> {
    match bytes.len() {
        0..=RESULT_BYTES => Ok(bytes.into()),
        bytes => Err(WireError::ResultTooLarge { bytes }),
    }
}

fn serialize<F>(start: &[u8], form: &F) -> Result<Vec<u8>, WireError>
where
    F: for<'a> Serialize<HighSerializer<Vec<u8>, ArenaHandle<'a>, Failure>>,
{
    let bytes = rkyv::api::high::to_bytes_in(form, [&[VERSION], start].concat());
    bytes.map_err(|Failure| Damage("serialization failed").into())
}

/// Whether a message is of a version that is known here.
pub fn check_version(message: &[u8]) -> Result<(), WireError> {
    match message.first() {
        Some(&VERSION) => Ok(()),
        Some(&found) => Err(WireError::UnknownVersion { found }),
        None => Err(WireError::Damaged { why: "empty" }),
    }
}

/// Checks a message: every offset, length and text of it.
fn form_of<F>(message: &[u8]) -> Result<&F, WireError>
where
    F: Portable + for<'a> CheckBytes<HighValidator<'a, Failure>>,
{
    if message.len() > MESSAGE_BYTES {
        return Err(WireError::TooLarge {
            bytes: message.len(),
        });
    }
    form_of_any_size(message)
}

fn form_of_any_size<F>(message: &[u8]) -> Result<&F, WireError>
where
    F: Portable + for<'a> CheckBytes<HighValidator<'a, Failure>>,
{
    check_version(message)?;
    let form = rkyv::access::<F, Failure>(&message[1..]);
    form.map_err(|Failure| Damage("content does not match the schema of its version").into())
}
