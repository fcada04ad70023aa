//! Whether the block builders of the ingest topic write to the bucket that this process reads.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use vivace_commits::{Mirror, names_of_log};
use vivace_config::Config;
use vivace_config::blocks::object_stores::StoreKind;
use vivace_shards::{BoxError, side};

use crate::doctor::finding::{Finding, Severity};
use crate::doctor::{bucket, kafka};

const CHECK: &str = "shared bucket";

/// The checks of Kafka and of the bucket say why one of them does not answer.
pub fn silence() -> Finding {
    let message = "not checked, since Kafka, its topic or the bucket is unavailable";
    Finding::new(CHECK, Severity::Note, message)
}

pub fn check(config: &Config, timeout: Duration) -> Vec<Finding> {
    let found = side::handle().ok();
    let found = found.and_then(|side| side.block_on(committed(config, timeout)).ok());
    let Some((in_kafka, in_bucket)) = found else {
        return vec![silence()];
    };
    let elsewhere = &in_kafka - &in_bucket;
    vec![match (in_kafka.len(), elsewhere.is_empty()) {
        (0, _) => Finding::new(CHECK, Severity::Note, "not checked, since no block builder has committed yet"),
        (_, true) => Finding::new(CHECK, Severity::Ok, "the block builders' commits are in this bucket"),
        (_, false) => Finding::new(
            CHECK,
            Severity::Failure,
            format!("the block builders of partitions {elsewhere:?} have stored blocks in another bucket"),
        )
        .fix("give all processes the same storage.trace; on several hosts, use an object store instead of the local backend"),
    }]
}

/// Returns the partitions for which a block builder has committed records in Kafka, and those with a commit in the bucket.
async fn committed(
    config: &Config,
    timeout: Duration,
) -> Result<(BTreeSet<u32>, BTreeSet<u32>), BoxError> {
    let kafka = kafka::client(config, &config.ingest.kafka.topic, timeout)?;
    kafka.inspect().await?.ok_or("no topic")?;
    let kafka = kafka.finding_key_in(Mirror::KEY);
    let topic = kafka.topic().await?;
    // First, since a block builder commits in the bucket before it does in Kafka.
    let mut mirrors = Mirror::read(&kafka, topic).await?;
    mirrors.retain(|_, mirror| mirror.follows_a_commit());
    let store = &config.storage.trace;
    // Opening the local backend would create its directory.
    let names = match store.backend != StoreKind::Local || Path::new(&store.local.path).is_dir() {
        true => names_of_log(&bucket::open(store, timeout)?, topic.key).await?,
        false => Vec::new(),
    };
    let names = names.iter().filter(|(name, _)| name.committed.is_some());
    let in_bucket = names.map(|(name, _)| name.partition);
    Ok((mirrors.into_keys().collect(), in_bucket.collect()))
}
