//! The manual's backup and restore, with sampling and authentication on.

use std::process::Command;
use std::time::Duration;

use serde_json::json;
use vivace_testkit::eventually;

use super::{Guarded, bearer, prepare, trace_id};
use crate::common::{Result, Server, json_request, trace_ids_of};
use crate::load::unix_nanos;

const MANUAL: &str = include_str!("../../../../../docs/operate/backup.md");
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs the commands of the section's code block with this index, beside the data directory.
fn follow_manual(server: &Server, block: usize) -> Result {
    let (_, section) = MANUAL
        .split_once("# Backup and restore")
        .ok_or("no section")?;
    let commands = section.split("```sh\n").nth(block + 1);
    let (commands, _) = commands
        .and_then(|rest| rest.split_once("```"))
        .ok_or("no commands")?;
    let output = Command::new("sh")
        .args(["-ec", commands])
        .current_dir(server.data().join(".."))
        .output()?;
    assert!(output.status.success(), "{output:?}");
    Ok(())
}

/// A trace with an error, which `keep` stores.
fn send_error(own: &Guarded, token: &str, trace: u8) -> Result {
    let end = unix_nanos();
    let span = json!({
        "traceId": trace_id(trace), "spanId": "0000000000000001", "name": "charge", "status": {"code": 2},
        "startTimeUnixNano": (end - 1000).to_string(), "endTimeUnixNano": end.to_string(),
    });
    let body = json_request(&span).to_string();
    let authorization = bearer(token);
    let headers = [
        ("authorization", authorization.as_str()),
        ("content-type", "application/json"),
    ];
    let answer = own.server.post("/v1/traces", body.as_bytes(), &headers)?;
    assert_eq!(answer.status, 200, "{}", answer.text());
    Ok(())
}

fn stored(own: &Guarded, token: &str) -> Result<Vec<String>> {
    let found = own.get("/api/search?q=%7B%7D", token)?;
    Ok(trace_ids_of(&found.json().unwrap_or_default()))
}

#[test]
fn a_restore_has_undecided_traces_and_tokens() -> Result {
    let server = prepare("")?;
    // No trace is decided before the backup.
    let sampling = "adaptive_traces: {keep: 10%, decision: {wait: 2m}}\n";
    server.insert_config("multitenancy_enabled: true\n", sampling)?;
    let mut own = Guarded::start(server)?;
    let token = own.token("app", "traces:read,traces:write", &[])?;
    let before = [0x11, 0x12, 0x13];
    for trace in before {
        send_error(&own, &token, trace)?;
    }
    assert!(stored(&own, &token)?.is_empty());
    assert!(own.server.stop(PATIENCE)?.success());
    follow_manual(&own.server, 0)?;

    own.server.restart()?;
    let later = own.token("later", "traces:read,traces:write", &[])?;
    send_error(&own, &later, 0x21)?;
    assert!(own.server.stop(PATIENCE)?.success());
    follow_manual(&own.server, 1)?;

    own.server
        .edit_config(|config| config.replace("wait: 2m", "wait: 1s"))?;
    own.server.restart()?;
    eventually(PATIENCE, || {
        Ok(stored(&own, &token)? == before.map(trace_id))
    })?;
    let lookup = format!("/api/traces/{}", trace_id(0x21));
    assert_eq!(own.get(&lookup, &token)?.status, 404);
    assert_eq!(own.get(&lookup, &later)?.status, 401);
    let log = own.server.log();
    assert!(!log.contains("damaged"), "{log}");
    Ok(())
}
