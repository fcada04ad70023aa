//! A copy of some partitions of Kafka's topic. What reads it works as in a single process: it begins where this process was, and reads of
//! older records never wait for a broker.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use vivace_shards::time::{timeout, unix_nanos};
use vivace_shards::{BoxError, shard_count, side};

use super::resent::{first_original, offset_since};
use super::{Log, open};
use crate::cluster::{BLOCKS_GROUP, Cluster};
use crate::roles::{Role, Shard};
use crate::settings;

/// Folders of copies begin with this.
const PREFIX: &str = "kafka-";
/// For a record that Kafka has said to have.
const RECORD_WAIT: Duration = Duration::from_secs(30);

/// Where a copy lies.
pub struct Folder {
    pub path: String,
    /// Whether what an earlier process has copied is of use. Otherwise the copy begins anew at each start.
    pub is_kept: bool,
}

/// What is copied.
pub struct Copy {
    pub folder: Folder,
    /// By number. The same on each shard.
    pub partitions: Vec<u32>,
    /// Consumer groups that still need what they have not committed.
    pub needed_by: Vec<String>,
    /// A copy that has nothing yet begins where blocks end, or with what came so long ago, whichever is earlier; and before
    /// that with what may have been sent again since.
    pub reach: Duration,
}

/// Opens the copy of the shard's partitions. It does not grow yet.
pub async fn copy(shard: &Shard, cluster: &Cluster, copy: Copy) -> Result<(Role, Log), BoxError> {
    let topic = cluster.topic().await?;
    for partition in &copy.partitions {
        if *partition >= topic.partitions {
            return Err(format!(
                "partition {partition} is to be read here, but the Kafka topic has {} partitions only: raise the number of its partitions, or lower \
                 that of instances",
                topic.partitions
            )
            .into());
        }
    }
    let name = match copy.folder.is_kept {
        true => format!("{PREFIX}{:016x}", topic.id),
        false => format!("{PREFIX}{:016x}-{:x}", topic.id, shard.process.since),
    };
    let root = PathBuf::from(&copy.folder.path);
    if shard.id == 0 {
        clear(root.clone(), name.clone()).await?;
    }
    let config = vivace_ingest_log::Config {
        path: root.join(name),
        partitions: u32::try_from(copy.partitions.len()).unwrap_or(u32::MAX),
        pin_groups: copy.needed_by,
        keep_bytes: 0,
        // What is not here is at Kafka: the disk is the limit.
        max_bytes: 0,
        ..settings::ingest_log(&shard.process.config)
    };
    let (id, shards) = (shard.id, shard_count());
    let own = copy.partitions.iter().enumerate();
    let own = own.filter(|(number, _)| number % shards == id);
    let own: Vec<u32> = own.map(|(_, partition)| *partition).collect();
    let owned = own.clone();
    let (role, log) = open(shard, config, Rc::new(move |_| owned.clone())).await?;
    let log = Log {
        id: topic.id,
        ..log
    };
    for partition in own {
        begin(cluster, &log, partition, copy.reach).await?;
    }
    Ok((role, log))
}

/// Chooses the first record of a copy that has none.
async fn begin(
    cluster: &Cluster,
    log: &Log,
    partition: u32,
    reach: Duration,
) -> Result<(), BoxError> {
    let kafka = &cluster.kafka;
    let starts = kafka.starts(&[partition]).await?;
    let oldest = starts.get(&partition).copied().unwrap_or(0);
    let end = log.handle.end_offset(partition)?;
    if end > oldest {
        return Ok(());
    }
    let committed = kafka.committed(BLOCKS_GROUP).await?;
    let committed = committed.get(&partition).copied().unwrap_or(oldest);
    let since = Duration::from_nanos(unix_nanos()).saturating_sub(reach);
    let recent = offset_since(kafka, partition, since).await?;
    let mut first = committed.min(recent);
    if first > oldest && !reach.is_zero() {
        let came = match first < recent {
            true => came(cluster, partition, first).await?,
            false => since,
        };
        first = first_original(kafka, partition, first, came, reach).await?;
    }
    let first = first.max(oldest).max(end);
    log.handle.skip_to(partition, first)?;
    tracing::info!(msg = "a copy of a partition begins", partition, first);
    Ok(())
}

/// When Kafka got a record, in Unix time.
async fn came(cluster: &Cluster, partition: u32, offset: u64) -> Result<Duration, BoxError> {
    let mut reader = cluster.kafka.read(partition, offset)?;
    let silent = |_| format!("Kafka does not give record {offset} of partition {partition}");
    let records = timeout(RECORD_WAIT, reader.next())
        .await
        .map_err(silent)??;
    let millis = records.first().map_or(0, |record| record.timestamp_millis);
    Ok(Duration::from_millis(millis.try_into().unwrap_or(0)))
}

/// Removes copies of other topics, and of earlier processes that can't be used. That blocks, so it is done beside the shards.
async fn clear(root: PathBuf, current: String) -> Result<(), BoxError> {
    let cleared = side::blocking(move || {
        let entries = match std::fs::read_dir(&root) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name();
            let is_old = |name: &str| name.starts_with(PREFIX) && name != current;
            if name.to_str().is_some_and(is_old) {
                remove(&entry.path())?;
            }
        }
        std::io::Result::Ok(())
    });
    Ok(cleared.await??)
}

/// Blocks: not for a shard's thread.
fn remove(path: &Path) -> std::io::Result<()> {
    tracing::info!(msg = "an earlier copy of the ingest log is removed", path = %path.display());
    std::fs::remove_dir_all(path)
}
