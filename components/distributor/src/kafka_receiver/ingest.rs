//! One attempt to make the spans of records durable, on a shard.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use crate::{Intake, ReceiverLabels, Refusal, RequestOrigin, translate};
use bytes::Bytes;
use futures_util::future::join_all;
use vivace_config::blocks::kafka_receiver::KafkaEncoding;
use vivace_formats::Format;
use vivace_model::TraceId;
use vivace_protocol::access::Grant;
use vivace_protocol::otlp::{RefusalKind, json_to_protobuf};
use vivace_shards::grpc::Code;
use vivace_shards::memory::{Kind, try_charge};
use vivace_shards::{http, side};
use vivace_tenants::Authority;

use crate::kafka_receiver::job::{Failure, Job, Record};
use crate::kafka_receiver::limits::{HEADER_GROWTH_BYTES, ON_SHARD_BYTES};
use crate::kafka_receiver::select::{has_any, select};
use crate::kafka_receiver::settings::Settings;

pub struct Writer {
    pub settings: Arc<Settings>,
    pub intake: Rc<dyn Intake>,
    pub authority: Rc<dyn Authority>,
}

/// A record's job, and its spans as OTLP.
type Part = (Job, Bytes);

/// Of a request.
#[derive(Clone)]
enum Outcome {
    Stored,
    /// `max_traces_per_user` has rejected these traces: a backlog is read faster than it was written.
    Partial(Arc<BTreeSet<TraceId>>, String),
    Failed(Failure),
}

impl Outcome {
    fn report(self, mut job: Job) {
        job.result = Some(match self {
            Self::Stored => Ok(()),
            // Traces that were stored are not sent again: that would keep them live, and add to their size.
            Self::Partial(traces, message) => {
                job.record.remaining = Some(traces);
                Err(Failure::Backpressure(message))
            }
            Self::Failed(failure) => Err(failure),
        });
    }
}

impl Writer {
    /// Jaeger's records have one span each, and a request for each would cost many times more than the span.
    pub fn merges_records(&self) -> bool {
        let encoding = &self.settings.config.traces.encoding;
        matches!(
            encoding,
            KafkaEncoding::JaegerProto | KafkaEncoding::JaegerJson
        )
    }

    /// Gives each job its result. Records with the same grant share a request, so several need [`Self::merges_records`]: an OTLP
    /// record that is cut short would swallow the next one.
    pub async fn write(&self, jobs: Vec<Job>) {
        let mut requests: Vec<(Rc<Grant>, Vec<Part>)> = Vec::new();
        for mut job in jobs {
            match self.prepare(&job.record).await {
                Err(failure) => job.result = Some(Err(failure)),
                Ok((grant, otlp)) => match requests.iter_mut().find(|(known, _)| *known == grant) {
                    Some((_, parts)) => parts.push((job, otlp)),
                    None => requests.push((grant, vec![(job, otlp)])),
                },
            }
        }
        let requests = requests.into_iter();
        join_all(requests.map(|(grant, parts)| self.write_merged(grant, parts))).await;
    }

    async fn prepare(&self, record: &Record) -> Result<(Rc<Grant>, Bytes), Failure> {
        let (policy, tenant) = (&self.settings.config.access_policy, &record.tenant);
        let (source, bytes) = (Ipv4Addr::UNSPECIFIED.into(), record.value.len() as u64);
        let grant = (self.authority).grant_of_policy(policy, tenant.as_deref(), source, bytes);
        let grant = grant.map_err(unauthorized)?;
        self.intake.has_room(grant.tenant()).map_err(failure)?;
        let mut otlp = self.decode(record).await?;
        if let Some(traces) = record.remaining.clone() {
            otlp = convert(otlp, move |otlp| Ok::<_, Infallible>(select(otlp, &traces))).await?;
        }
        Ok((grant, otlp))
    }

    async fn write_merged(&self, grant: Rc<Grant>, parts: Vec<Part>) {
        if parts.len() > 1 {
            let outcome = match merge(&parts) {
                Ok(otlp) => self.ingest(&grant, otlp).await,
                Err(refusal) => Outcome::Failed(failure(refusal)),
            };
            // Otherwise each record has to show whether it is to blame.
            if !matches!(
                outcome,
                Outcome::Failed(Failure::Refused(_) | Failure::Undecodable(_))
            ) {
                for (job, otlp) in parts {
                    match &outcome {
                        Outcome::Partial(traces, _) if !has_any(&otlp, traces) => {
                            Outcome::Stored.report(job)
                        }
                        _ => outcome.clone().report(job),
                    }
                }
                return;
            }
        }
        for (job, otlp) in parts {
            self.ingest(&grant, otlp).await.report(job);
        }
    }

    async fn ingest(&self, grant: &Grant, otlp: Bytes) -> Outcome {
        let ingested = self
            .intake
            .ingest(grant, otlp, RequestOrigin::new(ReceiverLabels::Kafka));
        match ingested.await {
            Err(refusal) => Outcome::Failed(failure(refusal)),
            Ok(accepted) if !accepted.rejected_traces.is_empty() => {
                let traces = accepted.rejected_traces.into_iter().collect();
                Outcome::Partial(Arc::new(traces), accepted.message)
            }
            Ok(accepted) if accepted.is_at_trace_limit => {
                Outcome::Failed(Failure::Backpressure(accepted.message))
            }
            Ok(_) => Outcome::Stored,
        }
    }

    /// As OTLP protobuf, with the extracted headers.
    async fn decode(&self, record: &Record) -> Result<Bytes, Failure> {
        let value = record.value.clone();
        let from = async |format| {
            translate(format, value.clone(), false)
                .await
                .map_err(failure)
        };
        let otlp = match self.settings.config.traces.encoding {
            KafkaEncoding::OtlpProto => value.clone(),
            KafkaEncoding::OtlpJson => convert(value.clone(), json_to_protobuf).await?,
            KafkaEncoding::JaegerProto => from(Format::JaegerProtoSpan).await?,
            KafkaEncoding::JaegerJson => from(Format::JaegerJsonSpan).await?,
            KafkaEncoding::ZipkinProto => from(Format::ZipkinV2Proto).await?,
            KafkaEncoding::ZipkinJson => from(Format::ZipkinV2Json).await?,
            KafkaEncoding::ZipkinThrift => from(Format::ZipkinV1Thrift).await?,
        };
        let Some(attributes) = record.attributes.clone() else {
            return Ok(otlp);
        };
        let max_bytes = otlp.len() + HEADER_GROWTH_BYTES;
        convert(otlp, move |otlp| attributes.rewrite(otlp, max_bytes)).await
    }
}

/// Protobuf messages merge by concatenation.
fn merge(parts: &[Part]) -> Result<Bytes, Refusal> {
    let parts: Vec<&[u8]> = parts.iter().map(|(_, otlp)| &otlp[..]).collect();
    let bytes = parts.iter().map(|part| part.len() as u64).sum();
    let charge = try_charge(bytes, Kind::Ingest).map_err(|_| Refusal::out_of_memory())?;
    Ok(http::charged_bytes(parts.concat(), charge))
}

async fn convert<E: ToString>(
    input: Bytes,
    convert: impl FnOnce(&[u8]) -> Result<Vec<u8>, E> + Send + 'static,
) -> Result<Bytes, Failure> {
    let size = input.len();
    let convert = move || convert(&input).map_err(|error| Failure::Undecodable(error.to_string()));
    let converted = match size {
        ..=ON_SHARD_BYTES => convert(),
        _ => (side::blocking(convert).await)
            .map_err(|error| Failure::Backpressure(error.to_string()))?,
    };
    converted.map(Bytes::from)
}

/// Of the gate: only what is wrong with the record's tenant is final. Records wait for a policy that allows nothing.
fn unauthorized(refusal: http::Rejection) -> Failure {
    match refusal.code == Code::InvalidArgument || refusal.reason.starts_with("tenant_") {
        true => Failure::Refused(refusal.text),
        false => Failure::Backpressure(refusal.text),
    }
}

/// Of the write path. An internal error is retried too: it says nothing about the record.
fn failure(refusal: Refusal) -> Failure {
    let text = refusal.message;
    match (refusal.code, refusal.kind) {
        (Code::InvalidArgument, _) => Failure::Undecodable(text),
        (_, RefusalKind::LargerThanBurst) => Failure::Refused(text),
        // Also a limit of 0: it refuses every record, and is usually a mistake in the overrides.
        _ => Failure::Backpressure(text),
    }
}

#[cfg(test)]
mod tests {
    use vivace_limits::{Bucket, RateLimit};

    use super::*;

    #[test]
    fn only_a_record_above_the_burst_is_refused_by_a_rate_limit() {
        let is_retried = |bytes_per_second, burst_bytes| {
            let limit = RateLimit {
                bytes_per_second,
                burst_bytes,
            };
            let bucket = Bucket::default();
            let refused = (0..3).find_map(|_| bucket.take(0, 100, limit).err());
            let refusal = Refusal::rate_limited(&refused.unwrap(), "a");
            // A gateway has only the response to go by.
            let relayed = Refusal::of_response(refusal.code, refusal.message.clone());
            assert_eq!(relayed, refusal);
            matches!(failure(refusal), Failure::Backpressure(_))
        };
        assert!(is_retried(10, 100) && is_retried(0, 100) && is_retried(10, 0));
        assert!(is_retried(0, 10) && !is_retried(10, 90));
    }
}
