//! Version 1 of what other processes are asked, and of answers that are spans or ids. The last byte of a request says what it is: the rest is
//! the message that belongs to it.

use std::sync::Arc;

use bytes::Bytes;
use rkyv::{Archive, Serialize};
use vivace_model::{SpanBatch, TraceId};
use vivace_traceql::wire::Damage;

use super::job::{ArchivedJobForm, JobForm};
use super::source::{SourceForm, read_batches};
use super::{WireError, check_version, decode_job, encode, encode_with, form_of};
use crate::internal::{BlockLookup, Caller, Gathered, LiveData, LiveRange, LiveTraces, Request};

const RUN: u8 = 0;
const RUN_LIVE: u8 = 1;
const FIND: u8 = 2;
const LIST_LIVE: u8 = 3;
const GATHER_LIVE: u8 = 4;
const FIND_LIVE: u8 = 5;
const FIND_LIVE_PAGE: u8 = 6;
const LEVEL: u8 = 7;
const RUN_LIVE_TRACES: u8 = 8;
const LIST_LIVE_PAGE: u8 = 9;
const GATHER_LIVE_PAGE: u8 = 10;
const WITH_HIDDEN: u8 = 11;
const KEEP_HIDDEN: u8 = 12;
const HEALTH: u8 = 13;

#[derive(Archive, Serialize)]
struct LiveForm {
    log: u64,
    /// Partition, from, to.
    ranges: Vec<(u32, u64, u64)>,
}

#[derive(Archive, Serialize)]
struct RunLiveForm {
    job: JobForm,
    live: LiveForm,
}

#[derive(Archive, Serialize)]
enum LiveTracesForm {
    EndingIn(u64, u64),
    Named(Vec<[u8; 16]>),
}

#[derive(Archive, Serialize)]
struct FindForm {
    tenant: String,
    trace: [u8; 16],
    /// Ids of blocks, big-endian.
    first_block: [u8; 16],
    last_block: [u8; 16],
    start_seconds: i64,
    end_seconds: i64,
}

#[derive(Archive, Serialize)]
struct TracesForm {
    tenant: String,
    live: LiveForm,
    /// Ascending; none where they are asked for.
    traces: Vec<[u8; 16]>,
}

#[derive(Archive, Serialize)]
struct GatheredForm {
    batches: Vec<Bytes>,
    reads: u64,
    read_bytes: u64,
}

#[derive(Archive, Serialize)]
struct FindPageForm {
    tenant: String,
    live: LiveForm,
    trace: [u8; 16],
    from: u64,
}

#[derive(Archive, Serialize)]
struct PageForm {
    batches: Vec<Bytes>,
    next: Option<u64>,
}

/// What is asked, as bytes.
pub fn encode_request(request: &Request) -> Result<Bytes, WireError> {
    match request {
        Request::Run { job, source } => {
            encode_with(&[], &(JobForm::new(job)?, SourceForm::from(source)), &[RUN])
        }
        Request::RunLive { job, live } => {
            let form = RunLiveForm {
                job: JobForm::new(job)?,
                live: LiveForm::from(live),
            };
            encode_with(&[], &form, &[RUN_LIVE])
        }
        Request::Find { caller, lookup } => {
            let form = FindForm {
                tenant: caller.whole_tenant()?.to_string(),
                trace: lookup.trace_id.0,
                first_block: lookup.blocks.start().to_be_bytes(),
                last_block: lookup.blocks.end().to_be_bytes(),
                start_seconds: lookup.start_seconds,
                end_seconds: lookup.end_seconds,
            };
            encode_with(&[], &form, &[FIND])
        }
        Request::FindLive {
            caller,
            live,
            trace,
        } => encode_with(
            &[],
            &TracesForm::new(caller, live, &[*trace])?,
            &[FIND_LIVE],
        ),
        Request::FindLivePage {
            caller,
            live,
            trace,
            from,
        } => {
            let form = FindPageForm {
                tenant: caller.whole_tenant()?.to_string(),
                live: live.into(),
                trace: trace.0,
                from: *from,
            };
            encode_with(&[], &form, &[FIND_LIVE_PAGE])
        }
        Request::ListLive { caller, live } => {
            encode_with(&[], &TracesForm::new(caller, live, &[])?, &[LIST_LIVE])
        }
        Request::GatherLive {
            caller,
            live,
            traces,
        } => encode_with(&[], &TracesForm::new(caller, live, traces)?, &[GATHER_LIVE]),
        Request::WithHidden { digest, request } => encode_with(
            &[],
            &(digest.to_be_bytes(), encode_request(request)?),
            &[WITH_HIDDEN],
        ),
        Request::KeepHidden { tenant, traces } => {
            let traces = Vec::from_iter(traces.iter().map(|id| id.0));
            encode_with(&[], &(tenant.to_string(), traces), &[KEEP_HIDDEN])
        }
        Request::Level => encode_with(&[], &(), &[LEVEL]),
        Request::Health => encode_with(&[], &(), &[HEALTH]),
        Request::RunLiveTraces { job, live, traces } => {
            let traces = match traces {
                LiveTraces::EndingIn(offsets) => {
                    LiveTracesForm::EndingIn(offsets.start, offsets.end)
                }
                LiveTraces::Named(ids) => {
                    LiveTracesForm::Named(ids.iter().map(|id| id.0).collect())
                }
            };
            let form = (JobForm::new(job)?, LiveForm::from(live), traces);
            encode_with(&[], &form, &[RUN_LIVE_TRACES])
        }
        Request::ListLivePage { caller, live, from } => encode_with(
            &[],
            &(TracesForm::new(caller, live, &[])?, from.0),
            &[LIST_LIVE_PAGE],
        ),
        Request::GatherLivePage {
            caller,
            live,
            traces,
            max_bytes,
        } => {
            let form = (TracesForm::new(caller, live, traces)?, *max_bytes);
            encode_with(&[], &form, &[GATHER_LIVE_PAGE])
        }
    }
}

/// Batches that travel with a request share its memory.
pub fn decode_request(message: &Bytes) -> Result<Request, WireError> {
    check_version(message)?;
    let kind = match message.len() {
        // The version is always there, and what a request is.
        0 | 1 => return Err(Damage("truncated").into()),
        bytes => message[bytes - 1],
    };
    let form = message.slice(..message.len() - 1);
    Ok(match kind {
        RUN => {
            let (job, source) = decode_job(&form)?;
            let job = Arc::new(job);
            Request::Run { job, source }
        }
        RUN_LIVE => {
            let form: &ArchivedRunLiveForm = form_of(&form)?;
            let job: &ArchivedJobForm = &form.job;
            Request::RunLive {
                job: Arc::new(job.read()?),
                live: form.live.read(),
            }
        }
        FIND => {
            let form: &ArchivedFindForm = form_of(&form)?;
            let block = |bytes: &[u8; 16]| u128::from_be_bytes(*bytes);
            let lookup = BlockLookup {
                trace_id: TraceId(form.trace),
                blocks: block(&form.first_block)..=block(&form.last_block),
                start_seconds: form.start_seconds.to_native(),
                end_seconds: form.end_seconds.to_native(),
            };
            let caller = Caller::unrestricted(form.tenant.as_str());
            Request::Find { caller, lookup }
        }
        FIND_LIVE_PAGE => {
            let form: &ArchivedFindPageForm = form_of(&form)?;
            Request::FindLivePage {
                caller: Caller::unrestricted(form.tenant.as_str()),
                live: form.live.read(),
                trace: TraceId(form.trace),
                from: form.from.to_native(),
            }
        }
        LIST_LIVE | GATHER_LIVE | FIND_LIVE => {
            let form: &ArchivedTracesForm = form_of(&form)?;
            let caller = Caller::unrestricted(form.tenant.as_str());
            let live = form.live.read();
            match kind {
                LIST_LIVE => Request::ListLive { caller, live },
                FIND_LIVE => Request::FindLive {
                    caller,
                    live,
                    trace: match &form.traces[..] {
                        [id] => TraceId(*id),
                        _ => return Err(Damage("expected exactly one trace ID").into()),
                    },
                },
                _ => Request::GatherLive {
                    caller,
                    live,
                    traces: form.traces.iter().map(|id| TraceId(*id)).collect(),
                },
            }
        }
        WITH_HIDDEN => {
            let form: &rkyv::Archived<([u8; 16], Bytes)> = form_of(&form)?;
            if !matches!(form.1.last(), Some(&(RUN | RUN_LIVE | RUN_LIVE_TRACES))) {
                return Err(Damage("hidden traces without a job").into());
            }
            Request::WithHidden {
                digest: u128::from_be_bytes(form.0),
                request: Box::new(decode_request(&message.slice_ref(&form.1))?),
            }
        }
        KEEP_HIDDEN => {
            let form: &rkyv::Archived<(String, Vec<[u8; 16]>)> = form_of(&form)?;
            Request::KeepHidden {
                tenant: form.0.as_str().into(),
                traces: form.1.iter().map(|id| TraceId(*id)).collect(),
            }
        }
        LEVEL => Request::Level,
        HEALTH => Request::Health,
        RUN_LIVE_TRACES => {
            let form: &rkyv::Archived<(JobForm, LiveForm, LiveTracesForm)> = form_of(&form)?;
            let traces = match &form.2 {
                ArchivedLiveTracesForm::EndingIn(from, to) => {
                    LiveTraces::EndingIn(from.to_native()..to.to_native())
                }
                ArchivedLiveTracesForm::Named(ids) => {
                    LiveTraces::Named(ids.iter().map(|id| TraceId(*id)).collect())
                }
            };
            let (job, live) = (Arc::new(form.0.read()?), form.1.read());
            Request::RunLiveTraces { job, live, traces }
        }
        LIST_LIVE_PAGE => {
            let form: &rkyv::Archived<(TracesForm, [u8; 16])> = form_of(&form)?;
            Request::ListLivePage {
                caller: Caller::unrestricted(form.0.tenant.as_str()),
                live: form.0.live.read(),
                from: TraceId(form.1),
            }
        }
        GATHER_LIVE_PAGE => {
            let form: &rkyv::Archived<(TracesForm, u64)> = form_of(&form)?;
            Request::GatherLivePage {
                caller: Caller::unrestricted(form.0.tenant.as_str()),
                live: form.0.live.read(),
                traces: form.0.traces.iter().map(|id| TraceId(*id)).collect(),
                max_bytes: form.1.to_native(),
            }
        }
        _ => return Err(Damage("unknown request type").into()),
    })
}

pub fn encode_level(level: u32) -> Result<Bytes, WireError> {
    encode(&level)
}

pub fn decode_level(message: &Bytes) -> Result<u32, WireError> {
    form_of::<rkyv::Archived<u32>>(message).map(|level| level.to_native())
}

/// Trace ids in their order.
pub fn encode_ids(ids: &[TraceId]) -> Result<Bytes, WireError> {
    let ids: Vec<[u8; 16]> = ids.iter().map(|id| id.0).collect();
    encode(&ids)
}

pub fn decode_ids(message: &Bytes) -> Result<Vec<TraceId>, WireError> {
    let ids: &rkyv::vec::ArchivedVec<[u8; 16]> = form_of(message)?;
    Ok(ids.iter().map(|id| TraceId(*id)).collect())
}

pub fn encode_gathered(gathered: &Gathered) -> Result<Bytes, WireError> {
    let batches = gathered.batches.iter();
    encode(&GatheredForm {
        batches: batches.map(|batch| batch.as_bytes().clone()).collect(),
        reads: gathered.reads,
        read_bytes: gathered.read_bytes,
    })
}

/// The batches share the message's memory.
pub fn decode_gathered(message: &Bytes) -> Result<Gathered, WireError> {
    let form: &ArchivedGatheredForm = form_of(message)?;
    let batches: Vec<SpanBatch> = read_batches(&form.batches, message)?;
    Ok(Gathered {
        batches,
        reads: form.reads.to_native(),
        read_bytes: form.read_bytes.to_native(),
    })
}

/// Batches, and the cursor of the next page.
pub fn encode_page(batches: &[SpanBatch], next: Option<u64>) -> Result<Bytes, WireError> {
    let batches = batches.iter().map(|batch| batch.as_bytes().clone());
    encode(&PageForm {
        batches: batches.collect(),
        next,
    })
}

/// The batches share the message's memory.
pub fn decode_page(message: &Bytes) -> Result<(Vec<SpanBatch>, Option<u64>), WireError> {
    let form: &ArchivedPageForm = form_of(message)?;
    let next = form.next.as_ref().map(|next| next.to_native());
    Ok((read_batches(&form.batches, message)?, next))
}

impl From<&LiveData> for LiveForm {
    fn from(live: &LiveData) -> Self {
        let ranges = live.ranges.iter();
        Self {
            log: live.log,
            ranges: ranges
                .map(|range| (range.partition, range.from, range.to))
                .collect(),
        }
    }
}

impl ArchivedLiveForm {
    fn read(&self) -> LiveData {
        let ranges = self.ranges.iter().map(|range| LiveRange {
            partition: range.0.to_native(),
            from: range.1.to_native(),
            to: range.2.to_native(),
        });
        LiveData {
            log: self.log.to_native(),
            ranges: ranges.collect(),
        }
    }
}

impl TracesForm {
    fn new(caller: &Caller, live: &LiveData, traces: &[TraceId]) -> Result<Self, WireError> {
        Ok(Self {
            tenant: caller.whole_tenant()?.to_string(),
            live: live.into(),
            traces: traces.iter().map(|id| id.0).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::VERSION;
    use super::*;
    use crate::expect::stored;

    #[test]
    fn pages_of_version_1_stay_readable() {
        let range = LiveRange {
            partition: 3,
            from: 5,
            to: 7,
        };
        let request = Request::FindLivePage {
            caller: Caller::unrestricted("team-a"),
            live: LiveData {
                log: 77,
                ranges: vec![range],
            },
            trace: TraceId([8; 16]),
            from: 6,
        };
        let encoded = encode_request(&request).unwrap();
        let message = stored(1, VERSION, "request-find-live-page", || encoded.clone());
        assert_eq!(
            encode_request(&decode_request(&message).unwrap()),
            Ok(encoded)
        );

        let page = stored(1, VERSION, "page", || unreachable!("it is stored"));
        let (batches, next) = decode_page(&page).unwrap();
        assert_eq!((batches.len(), next), (1, Some(9)));
        assert_eq!(encode_page(&batches, next).as_ref(), Ok(&page));
        for at in 0..page.len() {
            let mut flipped = page.to_vec();
            flipped[at] ^= 0xff;
            if let Ok((batches, next)) = decode_page(&flipped.into()) {
                encode_page(&batches, next).unwrap();
            }
        }
    }
}
