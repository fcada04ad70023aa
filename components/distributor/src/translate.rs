//! Jaeger's and Zipkin's formats become OTLP, within the memory budget and without holding up the shard.

use crate::answer::Accepted;
use crate::intake::{Intake, RequestOrigin};
use crate::limits::{BINARY_ON_SHARD, JSON_ON_SHARD};
use crate::metrics;
use crate::refusal::Refusal;
use bytes::Bytes;
use std::cell::RefCell;
use vivace_boxed::boxed;
use vivace_formats::limits::{DEFAULT_MAX_OUTPUT_BYTES, FREE_OUTPUT_BYTES, MAX_EXPANSION};
use vivace_formats::{Error, ErrorKind, Format, Options, Translator};
use vivace_protocol::access::Grant;
use vivace_shards::grpc::Code;
use vivace_shards::http::charged_bytes;
use vivace_shards::memory::{Kind, try_charge};
use vivace_shards::side;

thread_local! {
    /// It sees small inputs only, so its buffers stay small.
    static TRANSLATOR: RefCell<Translator> = RefCell::default();
}

/// Why a request was not stored. Each protocol has its own answers for the two.
pub(crate) enum Failure {
    /// The body cannot be read or decoded.
    Body(Refusal),
    /// The spans were not taken.
    Refused(Refusal),
}

impl Failure {
    pub fn into_refusal(self) -> Refusal {
        let (Self::Body(refusal) | Self::Refused(refusal)) = self;
        refusal
    }
}

/// An `ExportTraceServiceRequest` in protobuf, which is charged to the memory budget for as long as it is held.
///
/// # Errors
/// `InvalidArgument` for an input that cannot be decoded; a retryable refusal when memory is short.
#[boxed]
pub async fn translate(
    format: Format,
    input: Bytes,
    parse_string_tags: bool,
) -> Result<Bytes, Refusal> {
    let translated = to_otlp(format, input, parse_string_tags).await;
    translated.map_err(Failure::into_refusal)
}

/// Translates a request and waits until it is durable.
pub(crate) async fn submit(
    intake: &dyn Intake,
    grant: &Grant,
    (format, parse_string_tags): (Format, bool),
    input: Bytes,
    origin: RequestOrigin,
) -> Result<Accepted, Failure> {
    let otlp = to_otlp(format, input, parse_string_tags).await;
    let otlp = otlp.inspect_err(|(Failure::Body(refusal) | Failure::Refused(refusal))| {
        if !refusal.is_retryable() {
            metrics::malformed(origin.source).inc();
        }
    })?;
    let stored = intake.ingest(grant, otlp, origin).await;
    stored.map_err(Failure::Refused)
}

async fn to_otlp(format: Format, input: Bytes, parse_string_tags: bool) -> Result<Bytes, Failure> {
    let most = input.len().saturating_mul(MAX_EXPANSION) + FREE_OUTPUT_BYTES;
    let most = most.min(DEFAULT_MAX_OUTPUT_BYTES);
    // Nearly all requests fit the first charge. The others are translated again with a larger one.
    let first = match input.len() {
        length @ ..=BINARY_ON_SHARD => 3 * length + FREE_OUTPUT_BYTES,
        length => length + length / 2,
    };
    let mut options = Options {
        parse_string_tags,
        max_output_bytes: first.min(most),
    };
    loop {
        let attempt = attempt(format, input.clone(), options).await;
        let error = match attempt.map_err(Failure::Refused)? {
            Ok(otlp) => return Ok(otlp),
            Err(error) => error,
        };
        match error.kind() {
            ErrorKind::TooLarge if options.max_output_bytes < most => {
                options.max_output_bytes = most.min(options.max_output_bytes * 2);
            }
            ErrorKind::InvalidId => {
                return Err(Failure::Refused(Refusal::invalid(error.to_string())));
            }
            _ => return Err(Failure::Body(Refusal::invalid(error.to_string()))),
        }
    }
}

async fn attempt(
    format: Format,
    input: Bytes,
    options: Options,
) -> Result<Result<Bytes, Error>, Refusal> {
    // The translator has a copy of the output while it works.
    let charge = try_charge(2 * options.max_output_bytes as u64, Kind::Ingest);
    let mut charge = charge.map_err(|_| Refusal::out_of_memory())?;
    let is_small = match format {
        Format::ZipkinV1Json
        | Format::ZipkinV2Json
        | Format::JaegerJsonSpan
        | Format::JaegerUiJson => input.len() <= JSON_ON_SHARD,
        _ => input.len() <= BINARY_ON_SHARD,
    };
    // It owns the charge: a translation beside the shard goes on when its client has gone.
    let run = move |translator: &mut Translator| {
        let mut otlp = Vec::new();
        translator.to_otlp(format, &input, &options, &mut otlp)?;
        otlp.shrink_to_fit();
        charge.shrink_to(otlp.len() as u64);
        Ok(charged_bytes(otlp, charge))
    };
    if is_small {
        let translated = TRANSLATOR.with_borrow_mut(run);
        vivace_shards::breathe().await;
        return Ok(translated);
    }
    let translated = side::blocking(move || run(&mut Translator::new())).await;
    translated.map_err(|error| Refusal::new(Code::Unavailable, error.to_string()))
}
