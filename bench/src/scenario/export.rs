//! OTLP/HTTP requests whose spans must all be accepted.

use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;

use super::Error;
use super::connection::Connection;

/// Retries of a request that meets backpressure, and the pause before each.
const RETRIES: u32 = 600;
const PAUSE: Duration = Duration::from_millis(100);

/// For a server without tenant limits, where a refusal is backpressure: the request is sent again.
pub fn post(connection: &mut Connection, body: &[u8]) -> Result<(), Error> {
    for _ in 0..RETRIES {
        match send(connection, body)? {
            (429 | 503, _) => std::thread::sleep(PAUSE),
            answer => return accepted(answer),
        }
    }
    post_once(connection, body)
}

/// A refusal is an error.
pub fn post_once(connection: &mut Connection, body: &[u8]) -> Result<(), Error> {
    accepted(send(connection, body)?)
}

fn send(connection: &mut Connection, body: &[u8]) -> Result<(u16, Vec<u8>), Error> {
    connection.post("/v1/traces", "application/x-protobuf", body)
}

fn accepted((status, body): (u16, Vec<u8>)) -> Result<(), Error> {
    if status != 200 {
        let text = String::from_utf8_lossy(&body);
        return Err(Error::Refused(format!("{status} {text}")));
    }
    let response = ExportTraceServiceResponse::decode(&body[..])
        .map_err(|error| Error::Failed(format!("the response to an export: {error}")))?;
    match response.partial_success {
        Some(partial) if partial.rejected_spans > 0 => Err(Error::Refused(partial.error_message)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_and_partial_successes_name_the_flag() {
        assert!(accepted((200, Vec::new())).is_ok());
        let one_rejected = vec![0x0a, 2, 0x08, 1];
        for answer in [(429, b"RATE_LIMITED".to_vec()), (200, one_rejected)] {
            let error = accepted(answer).expect_err("a refusal");
            assert!(error.to_string().contains("--no-tenant-limits"));
        }
    }
}
