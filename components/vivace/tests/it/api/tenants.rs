//! Tenants of queries and of ingest, and limits of theirs that change while the server runs.

use std::collections::BTreeSet;
use std::path::Path;

use vivace_testkit::eventually;

use super::support::{LONG, PROTOBUF, export, id};
use crate::common::{Result, Server, list};
use crate::load::span_ids_of;

/// A server with tenants and a file of their limits that is read again five times a second.
fn with_tenants(file: &Path, extra: &str) -> Result<Server> {
    Server::with_yaml(format!(
        "multitenancy_enabled: true\n{extra}overrides:\n  per_tenant_override_config: {}\n  per_tenant_override_period: 200ms\n",
        file.display()
    ))
}

#[test]
fn tenants_of_queries_and_of_ingest() -> Result {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("overrides.yaml");
    std::fs::write(&file, "overrides: {}\n")?;
    let server = with_tenants(&file, "http_api_prefix: /tempo\n")?;
    let body = export(9, 1, 1);
    let long = "a".repeat(151);
    let unsupported = "tenant ID 'a/b' contains unsupported character '/'";
    let (dots, too_long) = (
        "tenant ID is '.' or '..'",
        "tenant ID is too long: max 150 characters",
    );
    // Tenant; then status and text of a query, and of an export.
    for (tenant, query, ingest) in [
        (None, (401, "no org id"), (503, "no org id")),
        (Some(""), (401, "no org id"), (400, "no org id")),
        (Some("a/b"), (400, unsupported), (400, unsupported)),
        (Some(".."), (400, dots), (400, dots)),
        (Some(long.as_str()), (400, too_long), (400, too_long)),
        (Some("a|"), (400, "no org id"), (400, "no org id")),
        (Some("a|a/b"), (400, unsupported), (400, unsupported)),
        (Some("a|b"), (200, ""), (400, "multiple org IDs present")),
        (Some("a|a"), (200, ""), (200, "")),
        (Some("a:k=v"), (200, ""), (200, "")),
    ] {
        let header = tenant.map(|tenant| ("X-Scope-OrgID", tenant));
        let headers: Vec<_> = header.into_iter().collect();
        let answer = server.get_with("/tempo/api/v2/traces/01", &headers)?;
        assert_eq!(answer.status, query.0, "{tenant:?} {}", answer.text());
        if query.0 != 200 {
            assert_eq!(answer.text(), format!("{}\n", query.1), "{tenant:?}");
        }
        let headers: Vec<_> = headers.into_iter().chain([PROTOBUF]).collect();
        let answer = server.post("/v1/traces", &body, &headers)?;
        assert_eq!(answer.status, ingest.0, "{tenant:?} {}", answer.text());
        assert!(
            answer.text().contains(ingest.1),
            "{tenant:?} {}",
            answer.text()
        );
    }
    // What is prefixed and what is not, without a tenant.
    for (path, status) in [
        ("/tempo/api/echo", 200),
        ("/api/echo", 404),
        ("/tempo/api/status/buildinfo", 200),
        ("/tempo/status/usage-stats", 200),
        ("/status/usage-stats", 404),
        ("/tempo/ready", 404),
        ("/ready", 200),
        ("/status/config", 200),
        ("/tempo/metrics", 404),
        ("/metrics", 200),
    ] {
        assert_eq!(server.get(path)?.status, status, "{path}");
    }
    // Both tenants' spans of one trace come together; each alone sees its own.
    for (tenant, first) in [("one", 1), ("two", 10)] {
        let headers = [("X-Scope-OrgID", tenant), PROTOBUF];
        assert_eq!(
            server
                .post("/v1/traces", &export(3, first, 2), &headers)?
                .status,
            200
        );
    }
    for (tenant, want) in [
        ("one", &[1, 2][..]),
        ("two", &[10, 11]),
        ("two|one|two", &[1, 2, 10, 11]),
        ("three", &[]),
    ] {
        let path = format!("/tempo/api/v2/traces/{}", id(3));
        let answer = server.get_with(&path, &[("x-scope-orgid", tenant)])?;
        let found: BTreeSet<String> = span_ids_of(&answer.json()?)?.into_iter().collect();
        let want: BTreeSet<String> = want
            .iter()
            .map(|id: &u8| format!("{id:02x}").repeat(8))
            .collect();
        assert_eq!(found, want, "{tenant}");
    }
    Ok(())
}

#[test]
fn an_entry_without_a_rate_limit_is_named_as_the_cause() -> Result {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("overrides.yaml");
    let entry =
        |name: &str| format!("overrides: {{{name}: {{compaction: {{block_retention: 48h}}}}}}");
    std::fs::write(&file, entry("shop"))?;
    let server = with_tenants(&file, "")?;
    let is_warned = |name: &str| {
        Ok(server
            .log()
            .contains(&format!("is not set in overrides.{name}")))
    };
    eventually(LONG, || is_warned("shop"))?;
    let answer = server.post(
        "/v1/traces",
        &export(1, 1, 1),
        &[("X-Scope-OrgID", "shop"), PROTOBUF],
    )?;
    assert_eq!(answer.status, 429);
    assert!(answer.text().contains("does not inherit the defaults"));
    std::fs::write(&file, entry("bank"))?;
    eventually(LONG, || is_warned("bank"))
}

#[test]
fn limits_of_tenants_change_while_the_server_runs() -> Result {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("overrides.yaml");
    // A poll during a write in place could find the file empty, which is valid.
    let replace = |text: &str| {
        let next = file.with_extension("next");
        std::fs::write(&next, text).and_then(|()| std::fs::rename(&next, &file))
    };
    let limits = |bytes: u32| {
        format!(
            "overrides:\n  small:\n    ingestion: {{rate_limit_bytes: 1000000, burst_size_bytes: 1000000}}\n    global: {{max_bytes_per_trace: {bytes}}}\n"
        )
    };
    replace(&limits(1_000_000))?;
    let server = with_tenants(&file, "")?;
    let tenant = ("X-Scope-OrgID", "small");
    let answer = server.post("/v1/traces", &export(5, 1, 60), &[tenant, PROTOBUF])?;
    assert_eq!(answer.status, 200);
    let (v1, v2) = (
        format!("/api/traces/{}", id(5)),
        format!("/api/v2/traces/{}", id(5)),
    );
    let v1_status = || -> Result<u16> { Ok(server.get_with(&v1, &[tenant])?.status) };
    let is_healthy = || -> Result<bool> {
        let sample = "tempo_runtime_config_last_reload_successful{config=\"overrides\"}";
        Ok(server.metric(sample)? == Some(1.0))
    };
    assert_eq!(v1_status()?, 200);

    replace(&limits(3000))?;
    eventually(LONG, || Ok(v1_status()? == 422))?;
    let text = server.get_with(&v1, &[tenant])?.text();
    assert!(
        text.ends_with("trace exceeds max size (max bytes: 3000)"),
        "{text}"
    );
    let partial = server.get_with(&v2, &[tenant])?.json()?;
    assert_eq!(partial["status"], "PARTIAL");
    assert_eq!(
        partial["message"],
        "Trace exceeds maximum size of 3000 bytes, a partial trace is returned"
    );
    let kept: usize = list(&partial["trace"]["resourceSpans"])
        .iter()
        .flat_map(|resource| list(&resource["scopeSpans"]))
        .map(|scope| list(&scope["spans"]).len())
        .sum();
    assert!((1..60).contains(&kept), "{kept}");
    // What comes now is too large for its tenant, and the client is told.
    let answer = server.post("/v1/traces", &export(5, 100, 1), &[tenant, PROTOBUF])?;
    assert!(
        answer.status == 200 && answer.text().contains("trace_too_large"),
        "{}",
        answer.text()
    );
    // So are readers, also when what is there is all within the limit.
    replace(&limits(1_000_000))?;
    eventually(LONG, || Ok(v1_status()? == 200))?;
    let cut = server.get_with(&v2, &[tenant])?.json()?;
    assert_eq!(cut["status"], "PARTIAL");
    assert_eq!(
        cut["message"],
        "Trace exceeded max_bytes_per_trace when it was received, later spans of it were not stored"
    );
    replace(&limits(3000))?;
    eventually(LONG, || Ok(v1_status()? == 422))?;

    for broken in ["overrides: [", "overrides:\n  small: {globl: {}}\n"] {
        replace(broken)?;
        eventually(LONG, || Ok(!is_healthy()?))?;
        assert_eq!(v1_status()?, 422, "the last good limits stay");
        replace(&limits(3000))?;
        eventually(LONG, is_healthy)?;
    }
    std::fs::remove_file(&file)?;
    eventually(LONG, || Ok(!is_healthy()?))?;
    assert_eq!(v1_status()?, 422);
    // Without the entry the defaults apply, which are larger.
    replace("overrides: {}\n")?;
    eventually(LONG, || Ok(v1_status()? == 200))?;
    let all = server.get("/status/overrides")?.text();
    assert!(!all.contains("small"), "{all}");
    Ok(())
}
