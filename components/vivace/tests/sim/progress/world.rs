//! A single process with little memory, a bucket with work for each background duty, and a fault.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use opentelemetry_proto::tonic::trace::v1 as otlp;
use vivace::run_shard;
use vivace_block::BlockMeta;
use vivace_block::keys::{self, BlockObject};
use vivace_shards::sim::Sim;
use vivace_shards::time::{sleep, unix_nanos};
use vivace_shards::{BoxError, rand};
use vivace_storage::sim::{Effect, Fault, Faults, Operation, SimStore};

use super::checker::Checker;
use crate::bucket::TENANT;
use crate::common::{Result, export_request};
use crate::sampling::clients::exchange;
use crate::world::node;

const CONFIG: &str = "
server: {http_listen_address: 127.0.0.1, grpc_listen_address: 127.0.0.1}
distributor: {receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}}
storage: {trace: {backend: local, local: {path: /bucket}, wal: {path: /data/wal}}}
ingest_log: {embedded: {partitions: 1, segment_size: 4MiB, max_record_size: 2MiB, min_free_bytes: 0}}
query_frontend: {query_end_cutoff: 0s}
backend_scheduler: {local_work_path: /data/scheduler, provider: {retention: {interval: 2m}}}
backend_worker: {compaction: {compacted_block_retention: 2m}}
";
pub const WHILE_FILLING: &str = "
live_store: {flush_check_period: 1s, max_trace_idle: 1s, max_block_duration: 2s}
overrides: {defaults: {ingestion: {max_traces_per_user: 0}, compaction: {compaction_disabled: true}}}
";
/// Two merges and the block cache take more than 80 % of the budget.
const WITH_FAULT: &str = r#"
memory: {limit: 16MiB, block_cache: 1500KiB}
overrides: {defaults: {compaction: {block_retention: 100h, retention_policies: [{query: '{ name = "temporary" }', keep: 50h}]}}}
"#;
const BUDGET_BYTES: u64 = 8 << 20;

/// The Unix time at which a simulated world begins.
const EPOCH: i64 = 1_767_225_600;

/// Blocks are told apart by the hour in which they end, counted back from the start of the world.
pub const RECENT: i64 = 0;
pub const TO_MERGE: [i64; 3] = [10, 11, 12];
pub const TO_REDACT: i64 = 20;
pub const DUE_BY_POLICY: i64 = 60;
const BESIDE_POLICY: i64 = 61;
pub const TO_EXPIRE: i64 = 100;

/// Traces of each block that no policy removes.
pub const KEPT_TRACES: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermanentFault {
    /// A block's data is truncated.
    DamagedBlock,
    /// Each read of a block's data fails.
    DeniedData,
    /// Each read or copy of any object of a block fails, once the block has been listed.
    DeniedBlock,
    SlowBucket,
    /// Each read of a merge's input takes a minute.
    LongMerges,
    /// The next redaction is submitted as soon as the server takes it.
    RedactionsInARow,
    /// A block that is due by a policy has a trace for every 140 bytes of the memory budget.
    LargeBlock,
}

impl PermanentFault {
    pub const ALL: [Self; 7] = [
        Self::DamagedBlock,
        Self::DeniedData,
        Self::DeniedBlock,
        Self::SlowBucket,
        Self::LongMerges,
        Self::RedactionsInARow,
        Self::LargeBlock,
    ];

    pub fn hits_one_block(self) -> bool {
        matches!(
            self,
            Self::DamagedBlock | Self::DeniedData | Self::DeniedBlock
        )
    }
}

/// Returns the live blocks that end in an hour.
pub fn blocks_of(bucket: &SimStore, hour: i64) -> Vec<BlockMeta> {
    let metas = bucket
        .objects()
        .into_iter()
        .filter(|(key, _)| key.ends_with("/meta.json"));
    let metas = metas.filter_map(|(_, json)| BlockMeta::from_json(&json).ok());
    let hour_of = |meta: &BlockMeta| (EPOCH + 3599 - meta.end_time.timestamp()).max(0) / 3600;
    metas.filter(|meta| hour_of(meta) == hour).collect()
}

pub fn data_key(meta: &BlockMeta) -> String {
    keys::block_object(TENANT, meta.block_id, BlockObject::Data)
}

/// Sends traces of one span each, with `padding` random bytes, and returns their IDs.
pub async fn send(hour: i64, name: &str, traces: usize, padding: usize) -> Result<Vec<[u8; 16]>> {
    let ids: Vec<[u8; 16]> = (0..traces)
        .map(|_| std::array::from_fn(|_| rand::below(256) as u8))
        .collect();
    send_spans(hour, name, &ids, padding).await.map(|()| ids)
}

/// Sends one span of each trace.
pub async fn send_spans(hour: i64, name: &str, ids: &[[u8; 16]], padding: usize) -> Result {
    let start = match hour {
        RECENT => unix_nanos() - 1_000_000,
        // The oldest blocks expire some minutes after the fault has begun.
        _ => (EPOCH - hour * 3600 + 420) as u64 * 1_000_000_000,
    };
    let spans = ids.iter().map(|id| otlp::Span {
        trace_id: id.to_vec(),
        span_id: vec![1; 8],
        name: name.to_owned(),
        start_time_unix_nano: start,
        end_time_unix_nano: start + 1000,
        status: Some(otlp::Status {
            code: 0,
            message: (0..padding / 4)
                .map(|_| format!("{:08x}", rand::below(1 << 32)))
                .collect(),
        }),
        ..otlp::Span::default()
    });
    let post = Request::post("/v1/traces").header("content-type", "application/x-protobuf");
    match exchange(4318, TENANT, post, export_request(spans.collect()).into()).await {
        Some((200, answer)) if answer.is_empty() => Ok(()),
        other => Err(format!("{other:?}").into()),
    }
}

/// Writes the blocks, and returns the traces that may be redacted.
async fn fill(fault: PermanentFault) -> Result<Vec<[u8; 16]>> {
    let pause = || sleep(Duration::from_secs(6));
    pause().await;
    let (requests, traces) = if fault == PermanentFault::LargeBlock {
        (12, 5000)
    } else {
        (1, 10)
    };
    for _ in 0..requests {
        send(DUE_BY_POLICY, "temporary", traces, 0).await?;
    }
    let others = [DUE_BY_POLICY, BESIDE_POLICY, TO_EXPIRE].into_iter();
    let mut ids = Vec::new();
    for hour in others.chain(TO_MERGE.repeat(3)).chain([TO_REDACT]) {
        let is_large = fault == PermanentFault::LongMerges && TO_MERGE.contains(&hour);
        ids = send(hour, "kept", KEPT_TRACES, if is_large { 700 } else { 0 }).await?;
        pause().await;
    }
    Ok(ids)
}

fn inject(fault: PermanentFault, bucket: &SimStore, victim: &BlockMeta) {
    let always =
        |operation, key: &str, effect| bucket.inject(Fault::new(operation, key, effect, u64::MAX));
    let data = data_key(victim);
    match fault {
        PermanentFault::DamagedBlock => bucket.insert(&data, bucket.objects()[&data].slice(..100)),
        PermanentFault::DeniedData => always(Operation::Get, &data, Effect::Denied),
        PermanentFault::DeniedBlock => {
            for operation in [Operation::Get, Operation::Copy] {
                always(operation, &victim.block_id.to_string(), Effect::Denied);
            }
        }
        PermanentFault::SlowBucket => bucket.set_faults(Faults {
            late: 1_000_000,
            latest: Duration::from_secs(2),
            ..Faults::default()
        }),
        PermanentFault::LongMerges => {
            for meta in TO_MERGE.iter().flat_map(|hour| blocks_of(bucket, *hour)) {
                always(
                    Operation::Get,
                    &data_key(&meta),
                    Effect::Late(Duration::from_secs(60)),
                );
            }
        }
        PermanentFault::RedactionsInARow | PermanentFault::LargeBlock => {}
    }
}

/// Starts the server, and runs `client` in a process of its own.
pub fn with_server<T: 'static>(
    sim: &Sim,
    settings: &str,
    client: impl Future<Output = Result<T>> + 'static,
) -> Result<T> {
    let shards = 2 + sim.below(2) as usize;
    let server = node(&format!("{CONFIG}{settings}"), sim.seed(), shards)?;
    sim.set_shards(Sim::MAIN, shards);
    sim.start(Sim::MAIN, move || run_shard(Arc::clone(&server)));
    let (process, result) = (sim.add_process("client", 1), Rc::new(RefCell::new(None)));
    let (client, sink) = (RefCell::new(Some(client)), Rc::clone(&result));
    sim.start(process, move || {
        let (client, sink) = (client.take(), Rc::clone(&sink));
        async move {
            sink.replace(Some(client.ok_or("the client has run already")?.await));
            Ok::<_, BoxError>(())
        }
    });
    sim.run_until_ended(process)?;
    sim.crash(Sim::MAIN);
    result.take().ok_or("the client has crashed")?
}

/// Returns the violations of PROGRESS in one world.
pub fn run(seed: u64, fault: PermanentFault) -> Result<Vec<String>> {
    let sim = Sim::new(seed).time_budget(Duration::from_secs(4 * 3600));
    let bucket = sim.durable(Sim::MAIN, SimStore::new);
    let mut to_redact = with_server(&sim, WHILE_FILLING, fill(fault))?;
    to_redact.truncate(match fault {
        PermanentFault::RedactionsInARow => KEPT_TRACES,
        _ if fault.hits_one_block() => 2,
        PermanentFault::LongMerges => 0,
        _ => sim.below(2) as usize,
    });
    // A policy keeps all traces that a block without a readable bloom filter may have.
    let victims = [TO_EXPIRE, TO_MERGE[0], BESIDE_POLICY];
    let hour = victims[sim.below(if fault == PermanentFault::DeniedBlock {
        2
    } else {
        3
    }) as usize];
    let victim = blocks_of(&bucket, hour).pop().ok_or("a block is missing")?;
    let checker = Checker::new(Rc::clone(&bucket), fault.hits_one_block().then_some(hour))?;
    with_server(&sim.memory_limit(BUDGET_BYTES), WITH_FAULT, async move {
        // The new scheduler waits for the lease, so no job has begun by then.
        sleep(Duration::from_secs(5)).await;
        inject(fault, &bucket, &victim);
        Ok(checker.run(to_redact).await)
    })
}
