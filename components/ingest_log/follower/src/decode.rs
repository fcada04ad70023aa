//! From a Kafka record to spans, whoever has written it.

use vivace_boxed::boxed;
use vivace_config::tenant;
use vivace_kafka::KafkaRecord;
use vivace_model::{Partitions, SpanBatch, SpanBatchBuilder};
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_protocol::record::{self, ForeignRecord, Header, RecordError};
use vivace_shards::{BoxError, breathe};

/// Why a record gives no spans.
#[derive(Debug, thiserror::Error)]
pub enum RecordDecodeError {
    /// A newer release has written it. It has to wait in Kafka until this process is replaced: skipping it would lose its spans.
    #[error(transparent)]
    Newer(RecordError),
    /// No release can read it.
    #[error("{0}")]
    Invalid(BoxError),
}

/// The spans of a record of Vivace or of Tempo.
#[boxed]
pub async fn decode(record: &KafkaRecord) -> Result<(Header, SpanBatch), RecordDecodeError> {
    match record::decode_any(record.value.clone()) {
        Ok(record::Record::Vivace(header, batch)) => Ok((header, batch)),
        Ok(record::Record::Foreign(foreign)) => {
            let decoded = of_tempo(record, &foreign).await;
            decoded.map_err(RecordDecodeError::Invalid)
        }
        Err(error) if error.is_newer() => Err(RecordDecodeError::Newer(error)),
        Err(error) => Err(RecordDecodeError::Invalid(error.into())),
    }
}

async fn of_tempo(
    record: &KafkaRecord,
    foreign: &ForeignRecord,
) -> Result<(Header, SpanBatch), BoxError> {
    let tenant = std::str::from_utf8(&record.key)?;
    tenant::validate(tenant)?;
    let header = Header {
        tenant: tenant.to_owned(),
        received_unix_nano: u64::try_from(record.timestamp_millis)?.saturating_mul(1_000_000),
        skip_metrics_generation: foreign.skip_metrics_generation,
        is_sampled: false,
    };
    Ok((header, spans_of(tenant, foreign).await?))
}

async fn spans_of(tenant: &str, foreign: &ForeignRecord) -> Result<SpanBatch, BoxError> {
    // Concatenated protobuf messages are one message.
    let traces = foreign.traces.iter();
    let traces: Vec<&[u8]> = traces.map(|trace| &*trace.otlp).collect();
    let options = ScanOptions {
        // The distributor has truncated them.
        max_attribute_bytes: 0,
        partitions: Partitions::new(1),
    };
    let (mut scanner, traces) = (Scanner::new(), traces.concat());
    let scanned = scanner.scan_pausing(tenant, &traces, &options, breathe);
    let scanned = scanned.await?;
    let mut batches = scanned.batches.into_iter().map(|(_, batch)| batch);
    let first = batches.next().ok_or("the record has no valid span")?;
    let Some(second) = batches.next() else {
        return Ok(first);
    };
    let mut whole = SpanBatchBuilder::new();
    for batch in [first, second].into_iter().chain(batches) {
        whole.append_rows(&batch.view(), 0..batch.view().span_count())?;
    }
    Ok(whole.finish().ok_or("the record has no valid span")?)
}
