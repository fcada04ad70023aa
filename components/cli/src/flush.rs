//! `vivace backend flush`: repeats the request until the server has put all acknowledged spans into blocks.

use std::time::{Duration, Instant};

use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde_json::Value;
use vivace_api_client::{Credentials, read};

use crate::command::tell;
use crate::limits::{REQUEST_TIMEOUT, RESPONSE_BYTES};
use crate::server::{JSON, Sender, Server, message_of, parse_url};

/// The pause before a request is repeated that has failed for a passing reason.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Returns the text to print when the flush is done. What it waits for goes to standard error.
pub fn flush(server: &str, credentials: &Credentials, timeout: Duration) -> Result<String, String> {
    let url = parse_url(server).map_err(|error| format!("--server: {error}"))?;
    let server = Server::new(&url, &Sender::new(credentials, None)?, REQUEST_TIMEOUT)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| format!("failed to start: {error}"))?;
    let (began, mut state) = (Instant::now(), String::new());
    let repeat =
        async { tokio::time::timeout(timeout, repeat_until_done(&server, &mut state)).await };
    let Ok(outcome) = runtime.block_on(repeat) else {
        let timeout = humantime::format_duration(timeout);
        let hint = "\nIf it makes no progress, look for a full disk or an unreachable bucket in the log of the server or its block builders.";
        return Err(format!(
            "the flush is not complete after {timeout}{}{state}{hint}",
            if state.is_empty() { "" } else { ": " }
        ));
    };
    outcome.map(|()| {
        let seconds = began.elapsed().as_secs_f64();
        format!("flush complete after {seconds:.1} s: every span that was acknowledged before it began is in a published block\n")
    })
}

/// `state` is the last line that was told.
async fn repeat_until_done(server: &Server, state: &mut String) -> Result<(), String> {
    // A wrong address fails at once. Later failures, as during a restart of the server, are retried.
    let probe = server.client.get(server.url(&["ready"])).send().await;
    probe.map_err(|error| server.unreachable(error))?;
    // The previous response, which has the positions that the flush waits for.
    let mut previous: Vec<u8> = Vec::new();
    loop {
        let request = server
            .client
            .post(server.url(&["backend-scheduler", "flush"]));
        let sent = request
            .header(CONTENT_TYPE, JSON)
            .body(previous.clone())
            .send()
            .await;
        let response = match sent {
            Ok(response) => read(response, RESPONSE_BYTES)
                .await
                .map_err(|error| error.to_string()),
            Err(error) => Err(server.unreachable(error)),
        };
        let line = match response {
            Ok((status @ (StatusCode::OK | StatusCode::ACCEPTED), body)) => {
                let json: Value = serde_json::from_slice(&body).unwrap_or_default();
                match (json["done"].as_bool(), json["waitingFor"].as_str()) {
                    (Some(true), _) => return Ok(()),
                    (_, Some(awaited)) => {
                        previous = body;
                        format!("waiting for {awaited}")
                    }
                    _ => return Err(server.refused(status, "a response that is not of a flush")),
                }
            }
            Ok((StatusCode::NOT_FOUND, _)) => {
                let origin = server.origin();
                return Err(format!(
                    "{origin} cannot flush: --server must name a single process, a replica, the backend scheduler or a gateway, of Vivace 0.6 or later and without -read-only"
                ));
            }
            Ok((status, body)) if status.is_server_error() => {
                format!("retrying: {}", server.refused(status, &message_of(&body)))
            }
            Ok((status, body)) => return Err(server.refused(status, &message_of(&body))),
            Err(why) => format!("retrying: {why}"),
        };
        if line.starts_with("retrying") {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        if line != *state {
            tell(&line);
            *state = line;
        }
    }
}
