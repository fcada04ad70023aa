//! One process with tokens, set up with the command line.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::Value;
use vivace_protocol::tempopb::{SearchRequest, SearchResponse};
use vivace_testkit::{PATIENCE, eventually, free_port};

use super::{CART, Guarded, bearer, init, prepare, printed, trace_id, vivace};
use crate::common::{Result, Server, list, send, with_params};
use crate::support::streams::stream_with;

#[test]
fn one_key_and_one_command_protect_a_server() -> Result {
    let server = Server::with_yaml("gateway: {enabled: true}")?;
    let refused = server.get("/api/search")?;
    assert!(
        refused.status == 503 && refused.text().contains("vivace gateway init"),
        "{}",
        refused.text()
    );
    let file = server.config_path().with_file_name("admin.token");
    let path = file.display().to_string();
    assert_eq!(init(&server, &["--token-file", &path])?, "");
    assert_eq!(fs::metadata(&file)?.permissions().mode() & 0o777, 0o600);
    assert!(init(&server, &[]).is_err_and(|error| error.to_string().contains("--additional")));

    let mut own = Guarded {
        server,
        admin: String::new(),
    };
    assert!(own.run(&["whoami"]).is_err());
    own.run(&[
        "policy",
        "create",
        "all",
        "--scope",
        "traces:read,traces:write",
        "--token-file",
        &path,
    ])?;
    own.admin = fs::read_to_string(&file)?.trim().to_owned();
    let old = own.run(&[
        "token",
        "create",
        "app",
        "--policy",
        "all",
        "--expiration",
        "90d",
    ])?;
    assert_eq!(own.write(1, &["cart"], &[])?.status, 401);
    assert_eq!(
        own.write(1, &["cart"], &[("authorization", &bearer(&old))])?
            .status,
        200
    );
    let trace = format!("/api/traces/{}", trace_id(1));
    assert_eq!(own.get(&trace, &own.admin)?.status, 403);

    let new = own.run(&["token", "rotate", "app"])?;
    own.server.restart()?;
    assert_eq!(
        [own.get(&trace, &old)?.status, own.get(&trace, &new)?.status],
        [200, 200]
    );
    own.run(&["tenant", "create", "single-tenant", "--status", "read_only"])?;
    assert_eq!(
        own.write(2, &["cart"], &[("authorization", &bearer(&new))])?
            .status,
        403
    );
    own.run(&["token", "revoke", "app", "--dry-run"])?;
    assert_eq!(own.get(&trace, &new)?.status, 200);
    own.run(&["token", "revoke", "app"])?;
    assert_eq!(
        [own.get(&trace, &old)?.status, own.get(&trace, &new)?.status],
        [401, 401]
    );
    let listed: Value = serde_json::from_str(&own.run(&["token", "list", "--all"])?)?;
    assert_eq!(
        [&listed[0]["status"], &listed[1]["status"]],
        ["active", "revoked"]
    );
    Ok(())
}

#[test]
fn a_team_reads_and_writes_only_its_own() -> Result {
    let own = Guarded::start(prepare("")?)?;
    let all = own.token("all", "traces:read,traces:write", &[])?;
    let cart = own.token(
        "cart",
        "traces:read,traces:write",
        &["--selector", CART, "--write-attribute", "service.name=cart"],
    )?;
    let (as_all, as_cart) = (bearer(&all), bearer(&cart));
    for (tenants, status) in [
        (&["b"][..], 403),
        (&["a|b"], 403),
        (&["a", "b"], 400),
        (&[], 200),
    ] {
        let mut headers = vec![("authorization", &*as_all)];
        headers.extend(tenants.iter().map(|tenant| ("x-scope-orgid", *tenant)));
        assert_eq!(
            own.write(1, &["web", "cart", "pay"], &headers)?.status,
            status,
            "{tenants:?}"
        );
        assert_eq!(
            own.server.get_with("/api/search", &headers)?.status,
            status,
            "{tenants:?}"
        );
    }
    own.write(2, &["pay"], &[("authorization", &as_all)])?;
    own.write(3, &["fraud"], &[("authorization", &as_cart)])?;

    let basic = format!("Basic {}", STANDARD.encode(format!("a:{cart}")));
    let rule = (
        "x-prom-label-policy",
        "a:%7Bresource.service.name%3D%22cart%22%7D",
    );
    let query = r#"{ resource.service.name = "pay" || true }"#;
    let search = |headers: &[(&'static str, &str)]| {
        let request = SearchRequest {
            query: query.into(),
            ..SearchRequest::default()
        };
        stream_with::<_, SearchResponse>(own.server.http, "Search", headers, request)
    };
    for (headers, traces) in [
        (&[("authorization", &*as_all)][..], 3),
        (&[("authorization", &basic)], 2),
        (&[("authorization", &as_all), rule], 2),
    ] {
        let found = own
            .server
            .get_with(&with_params("/api/search", &[("q", query)]), headers)?
            .json()?;
        assert_eq!(list(&found["traces"]).len(), traces, "{found}");
        assert_eq!(found.to_string().contains("pay"), traces == 3, "{found}");
        let streamed = search(headers)??
            .into_iter()
            .flat_map(|part| part.message.traces);
        assert_eq!(
            streamed
                .map(|trace| trace.trace_id)
                .collect::<BTreeSet<_>>()
                .len(),
            traces
        );
    }
    assert_eq!(
        search(&[])?.err().map(|status| status.code()),
        Some(tonic::Code::Unauthenticated)
    );
    let by_id = |trace| {
        own.get(&format!("/api/v2/traces/{}", trace_id(trace)), &cart)
            .map(|answer| answer.text())
    };
    assert!(by_id(1)?.contains("in cart") && !by_id(1)?.contains("in web"));
    assert_eq!(by_id(2)?, by_id(99)?);

    assert!(
        own.run(&["policy", "update", "cart", "--tenant", "b"])
            .is_err_and(|error| error.to_string().contains("unrestricted"))
    );
    own.run(&[
        "policy",
        "update",
        "cart",
        "--selector",
        &CART.replace("cart", "web"),
    ])?;
    assert!(by_id(1)?.contains("in web") && !by_id(1)?.contains("in cart"));
    assert_eq!(
        own.get(&format!("/api/search?token={all}"), &all)?.status,
        400
    );
    eventually(PATIENCE, || {
        Ok(own.server.log().contains("credentials_in_url"))
    })?;
    own.assert_not_logged(&[&own.admin, &all, &cart, &basic]);
    Ok(())
}

#[test]
fn refusals_reach_browsers_and_come_before_the_body() -> Result {
    let server = prepare("")?;
    server.insert_config(
        "        http:\n",
        "          cors: {allowed_origins: ['https://shop.example'], allowed_headers: [authorization]}\n",
    )?;
    let own = Guarded::start(server)?;
    let (token, origin) = (
        own.token("browser", "traces:write", &[])?,
        ("origin", "https://shop.example"),
    );
    let url = format!("http://127.0.0.1:{}/v1/traces", own.server.otlp_http);
    for (answer, status) in [
        (
            send(
                "OPTIONS",
                &url,
                &[origin, ("access-control-request-method", "POST")],
            )?,
            204,
        ),
        (
            own.write(1, &["web"], &[origin, ("authorization", &bearer(&token))])?,
            200,
        ),
        (
            own.write(
                1,
                &["web"],
                &[origin, ("authorization", &bearer(&token[..70]))],
            )?,
            401,
        ),
    ] {
        assert_eq!(
            (answer.status, answer.header("access-control-allow-origin")),
            (status, origin.1)
        );
    }
    own.run(&["token", "delete", "browser"])?;
    let mut socket = TcpStream::connect(("127.0.0.1", own.server.otlp_http))?;
    socket.set_read_timeout(Some(PATIENCE))?;
    write!(
        socket,
        "POST /v1/traces HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {token}\r\ncontent-type: application/x-protobuf\r\ncontent-length: 9000000\r\n\r\n"
    )?;
    let status = BufReader::new(socket)
        .lines()
        .next()
        .ok_or("no response")??;
    assert!(status.starts_with("HTTP/1.1 401"), "{status}");
    Ok(())
}

#[test]
fn backend_commands_take_a_token_and_the_audit_log_verifies() -> Result {
    let folder = tempfile::tempdir()?;
    let [audit, file] =
        ["audit.log", "token"].map(|name| folder.path().join(name).display().to_string());
    let store = format!(
        "store: {{backend: file, path: {}/store}}",
        folder.path().display()
    );
    let mut own = Guarded::start(prepare(&format!(
        "{store}, audit: {{sink: file, path: {audit}}}"
    ))?)?;
    fs::write(&file, own.token("sre", "operator,traces:delete", &[])?)?;
    let (http, grpc, id) = (
        own.server.url(""),
        format!("127.0.0.1:{}", own.server.grpc),
        trace_id(1),
    );
    for command in [
        &["backend", "jobs", "--server", &http][..],
        &[
            "backend",
            "redact",
            "--server",
            &grpc,
            "--tenant",
            "a",
            "--trace-id",
            &id,
        ],
    ] {
        assert!(
            printed(vivace(command, "")?)
                .is_err_and(|error| error.to_string().contains("credentials"))
        );
        let with_token = [command, &["--token-file", &file]].concat();
        // The redaction passes the gate, and the scheduler finds nothing to do.
        eventually(PATIENCE, || {
            let told = printed(vivace(&with_token, "")?).unwrap_or_else(|error| error.to_string());
            Ok(told.contains("Active Jobs") || told.contains("nothing is removed"))
        })?;
    }
    assert!(own.server.stop(PATIENCE)?.success());

    let (log, lines) = (own.server.log(), fs::read_to_string(&audit)?);
    assert!(
        lines.contains(r#""action":"traces:delete","actor":{"id":"sre""#),
        "{lines}"
    );
    let head = log
        .rsplit_once(" head=")
        .and_then(|(_, rest)| rest.get(..64))
        .ok_or("no checkpoint")?;
    let verify = || own.run(&["audit", "verify", &audit, "--head", head]);
    assert!(verify()?.contains("intact"));
    fs::write(&audit, lines.replacen("\"sre\"", "\"bob\"", 1))?;
    assert!(verify().is_err_and(|error| error.to_string().contains("modified")));
    fs::write(
        &audit,
        lines.trim_end().rsplit_once('\n').ok_or("one line")?.0,
    )?;
    assert!(verify().is_err_and(|error| error.to_string().contains("truncated")));
    Ok(())
}

#[test]
fn a_verified_certificate_is_a_credential() -> Result {
    let mut params = CertificateParams::new(Vec::new())?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    let key = KeyPair::generate()?;
    let issue =
        |name: &str| CertificateParams::new(vec![name.to_owned()])?.signed_by(&key, &authority);
    let mut server = prepare(
        "auth: {modes: [token, mtls]}, mtls: {rules: [{regex: '(.+)\\.shop', policy: $1}]}",
    )?;
    let folder = server
        .config_path()
        .with_file_name("")
        .display()
        .to_string();
    for (name, pem) in [
        ("ca", authority.pem()),
        ("cert", issue("localhost")?.pem()),
        ("key", key.serialize_pem()),
    ] {
        fs::write(format!("{folder}/{name}"), pem)?;
    }
    let tls = format!(
        "  http_tls_config: {{cert_file: {folder}/cert, key_file: {folder}/key, client_ca_file: {folder}/ca, client_auth_type: VerifyClientCertIfGiven}}\n"
    );
    server.insert_config("server:\n", &tls)?;
    let probe = free_port()?;
    server.insert_config(
        "multitenancy_enabled: true\n",
        &format!(
            "internal_server: {{enable: true, http_listen_address: 127.0.0.1, http_listen_port: {probe}}}\n"
        ),
    )?;
    let admin = init(&server, &[])?;
    server.launch()?;
    eventually(PATIENCE, || {
        Ok(send("GET", &format!("http://127.0.0.1:{probe}/ready"), &[])
            .is_ok_and(|ready| ready.status == 200))
    })?;
    let (url, ca) = (
        format!("https://localhost:{}", server.http),
        format!("{folder}/ca"),
    );
    printed(vivace(
        &[
            "gateway",
            "policy",
            "create",
            "cart",
            "--scope",
            "traces:read",
            "--server",
            &url,
            "--ca-file",
            &ca,
        ],
        &admin,
    )?)?;

    for (name, status) in [
        (Some("cart.shop"), "200"),
        (Some("pay.shop"), "403"),
        (None, "401"),
    ] {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(authority.der().clone())?;
        let builder =
            rustls::ClientConfig::builder_with_provider(Arc::new(vivace_shards::tls::provider()));
        let builder = builder
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let client = match name {
            Some(name) => builder.with_client_auth_cert(
                vec![issue(name)?.der().clone()],
                key.serialize_der().try_into()?,
            )?,
            None => builder.with_no_client_auth(),
        };
        let connection = rustls::ClientConnection::new(Arc::new(client), "localhost".try_into()?)?;
        let mut stream =
            rustls::StreamOwned::new(connection, TcpStream::connect(("127.0.0.1", server.http))?);
        stream.write_all(
            b"GET /api/search HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n",
        )?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status}")),
            "{name:?}: {answer}"
        );
    }
    Ok(())
}
