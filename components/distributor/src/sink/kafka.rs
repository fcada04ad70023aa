//! The sink of a cluster: Kafka.

use std::rc::Rc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_config::blocks::ingest_log::RecordFormat;
use vivace_kafka::{Kafka, ProduceError};
use vivace_model::Partitions;
use vivace_protocol::record::{self, Header};
use vivace_ring::Rings;
use vivace_shards::breathe;
use vivace_tenants::ShardLimits;

use super::{PartitionSink, Push, PushError, Pushed};

/// Room for the header of a record, with the longest tenant id.
const HEADER_BYTES: usize = 256;

/// Writes each push as a record of its partition, or as several where they are Tempo's and one would be too large.
pub struct KafkaPartitions {
    pub kafka: Kafka,
    pub format: RecordFormat,
    /// Of the largest record.
    pub record_bytes: u64,
    pub spread: Spread,
}

/// Which partitions of a topic take traces.
pub enum Spread {
    /// The active ones of the partition ring, as far as a tenant's shard size allows.
    Ring(Rings, Rc<ShardLimits>),
    /// The first so many.
    Fixed(u32),
}

impl KafkaPartitions {
    /// The topic's own limit may be lower than the setting.
    fn max_record_bytes(&self) -> usize {
        let bytes = self.record_bytes.min(self.kafka.max_record_bytes());
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// The records of a push, each in pieces.
    async fn records(&self, push: &Push) -> Vec<Vec<Bytes>> {
        match self.format {
            RecordFormat::Vivace => {
                let header = Header {
                    tenant: push.tenant.to_string(),
                    received_unix_nano: push.received_unix_nano,
                    skip_metrics_generation: push.skip_metrics_generation,
                    is_sampled: push.is_sampled,
                };
                vec![record::encode(&header, &push.batch)]
            }
            RecordFormat::Tempo => {
                let (skip, most) = (push.skip_metrics_generation, self.max_record_bytes());
                let records = record::encode_foreign_pausing(&push.batch, skip, most, breathe);
                let records = records.await.into_iter();
                records.map(|record| vec![record]).collect()
            }
        }
    }
}

impl PartitionSink for KafkaPartitions {
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError> {
        let (rings, limits) = match &self.spread {
            Spread::Ring(rings, limits) => (rings, limits),
            Spread::Fixed(count) => return Ok(Partitions::new(*count)),
        };
        let most = limits.of(tenant).limits.ingestion.tenant_shard_size;
        let tokens = rings.partitions().tokens(tenant, most);
        Partitions::of_ring(tokens).ok_or_else(|| {
            PushError::Unavailable(
                "no partition of the ingest log is active: no live store has registered one yet"
                    .to_owned(),
            )
        })
    }

    fn max_batch_bytes(&self) -> Option<usize> {
        match self.format {
            RecordFormat::Vivace => Some(self.max_record_bytes().saturating_sub(HEADER_BYTES)),
            // The size is known only when it is encoded.
            RecordFormat::Tempo => None,
        }
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        async move {
            let limit = self.max_record_bytes();
            let records = self.records(&push).await;
            let record_bytes = records.iter().flatten().map(|part| part.len() as u64).sum();
            let written = records
                .into_iter()
                .map(|record| self.kafka.produce(push.partition, &push.tenant, record));
            try_join_all(written).await.map_err(|error| match error {
                // The retry is split into smaller records.
                ProduceError::RecordTooLarge { .. } if self.max_record_bytes() < limit => {
                    PushError::Unavailable(error.to_string())
                }
                error => push_error(error),
            })?;
            Ok(Pushed {
                record_bytes,
                // Limits of traces are those of live stores and block builders, which count what they leave out.
                ..Pushed::default()
            })
        }
        .boxed_local()
    }
}

fn push_error(error: ProduceError) -> PushError {
    let text = error.to_string();
    match error {
        ProduceError::BufferFull { .. } => PushError::Busy(text),
        ProduceError::RecordTooLarge { .. } => PushError::TooLarge(text),
        ProduceError::Timeout { .. } => PushError::Timeout(text),
        ProduceError::Canceled | ProduceError::IdempotenceDenied | ProduceError::Other { .. } => {
            PushError::Unavailable(text)
        }
    }
}
