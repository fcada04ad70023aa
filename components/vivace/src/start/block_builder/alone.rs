//! The block builder of a cluster.

use std::sync::Arc;

use chrono::{DateTime, SecondsFormat};
use vivace_block_builder::partition::{Builder, Deps};
use vivace_live_store_io::remove_copies;
use vivace_querier::Querier;
use vivace_shards::{BoxError, rand, shard_count};

use super::{assigned, writer};
use crate::cluster::Cluster;
use crate::modules::State;
use crate::process::Process;
use crate::roles::{Role, Shard, querier};

const MODULE: &str = "block-builder";

/// Begins to make blocks of the shard's share of the assigned partitions. Kafka is waited for.
pub async fn start_alone(
    shard: &Shard,
    cluster: &Cluster,
    querier: Querier,
) -> Result<Role, BoxError> {
    shard.set(MODULE, State::Starting);
    let process = &shard.process;
    let all = assigned(&process.config.block_builder, &process.host)?;
    let health = shard.health(MODULE);
    cluster.topic(&health).await?;
    if shard.id == 0 {
        // Earlier releases kept copies of partitions there.
        remove_copies(process.config.block_builder.wal.path.clone().into(), None).await?;
    }
    let (storage, redactions) = (process.storage()?, Arc::clone(&process.redactions));
    let deps = Deps {
        kafka: cluster.kafka()?.clone(),
        writer: writer(shard, storage.clone(), health.clone()),
        querier,
        blocklist: Arc::clone(&process.blocklist),
        poller: querier::poller(process, &storage),
        storage,
        // If they are not known yet, the block is looked at when they are.
        redact: Box::new(
            move |tenant, batch| match redactions.of(tenant).ok().flatten() {
                Some(redaction) => redaction.removed_from(&batch),
                None => Some(batch),
            },
        ),
        health,
        skips: Arc::clone(&cluster.skips),
        identity: identity(process),
        lowest_partition: all.iter().copied().min().unwrap_or(0),
    };
    let own: Vec<u32> = all
        .into_iter()
        .skip(shard.id)
        .step_by(shard_count())
        .collect();
    let builder = Builder::start(deps, &own, shard.id == 0);
    shard.set(MODULE, State::Running);
    Ok(Role::new(MODULE, async move {
        builder.stop().await;
        Ok(())
    }))
}

/// Tells this process from one with the same name, also on the same host.
fn identity(process: &Process) -> String {
    let (name, host) = (&process.config.block_builder.instance_id, &process.host);
    let name = if name.is_empty() { host } else { name };
    let since = DateTime::from_timestamp_nanos(process.since.cast_signed());
    let since = since.to_rfc3339_opts(SecondsFormat::Secs, true);
    format!(
        "{name} on {host}, started {since} ({:08x})",
        rand::u64() as u32
    )
}
