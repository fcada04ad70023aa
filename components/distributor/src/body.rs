//! Reads and decompresses the body of a request to an HTTP receiver.

use crate::receiver::HttpReceiver;
use crate::refusal::Refusal;
use bytes::Bytes;
use http::{HeaderMap, header};
use vivace_shards::grpc::Code;
use vivace_shards::http::compression::{DecodeError, Encoding, decompress};
use vivace_shards::http::{Body, BodyError};
use vivace_shards::time::timeout;

impl HttpReceiver {
    pub(crate) fn encoding_of(&self, headers: &HeaderMap) -> Result<Encoding, Refusal> {
        let name = match headers.get(header::CONTENT_ENCODING) {
            Some(value) => value.to_str().unwrap_or("?"),
            None => "",
        };
        Encoding::parse(name)
            .filter(|encoding| self.takes(*encoding))
            .ok_or_else(|| Refusal::invalid(format!("unsupported Content-Encoding: {name}")))
    }

    /// `limit` holds before and after decompression.
    pub(crate) async fn read(
        &self,
        body: &mut Body,
        (encoding, limit): (Encoding, usize),
        out_of_memory: impl Fn() -> Refusal,
    ) -> Result<Bytes, Refusal> {
        let reading = body.collect(limit);
        let body = match self.read_timeout {
            Some(bound) => timeout(bound, reading)
                .await
                .unwrap_or(Err(BodyError::Timeout)),
            None => reading.await,
        };
        let body = body.map_err(|error| match error {
            BodyError::TooLarge { .. } => Refusal::too_large(error.to_string()),
            BodyError::Malformed(_) => Refusal::invalid(error.to_string()),
            BodyError::OverBudget => out_of_memory(),
            BodyError::Timeout => Refusal::new(Code::DeadlineExceeded, error.to_string()),
            BodyError::Disconnected(_) => Refusal::new(Code::Cancelled, error.to_string()),
        })?;
        let body = decompress(encoding, body, limit).await;
        body.map_err(|error| match error {
            // The same words as for a body that is too large as it comes.
            DecodeError::TooLarge { limit } => {
                Refusal::too_large(BodyError::TooLarge { limit }.to_string())
            }
            DecodeError::Corrupt { .. } => Refusal::invalid(error.to_string()),
            DecodeError::OverBudget => out_of_memory(),
        })
    }
}
