//! Logins at a real provider, `oidc-provider` of npm.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;
use vivace_protocol::tempopb::{SearchRequest, SearchResponse};
use vivace_testkit::{PATIENCE, Process, Tool, eventually, free_address, installed};

use super::{CART, Guarded, bearer, prepare, trace_id};
use crate::common::{Answer, Result, agent, answer, with_params};
use crate::support::streams::stream_with;

const REDIRECT: &str = "http://localhost/ui/";
const VERIFIER: &str = "a-code-verifier-with-at-least-43-characters-in-it";

/// Follows the redirects of a login, as a browser would, to the authorization code.
fn code(provider: SocketAddr, client: &str, user: &str) -> Result<String> {
    let challenge = URL_SAFE_NO_PAD.encode(ring::digest::digest(
        &ring::digest::SHA256,
        VERIFIER.as_bytes(),
    ));
    let params = [
        ("client_id", client),
        ("login_hint", user),
        ("response_type", "code"),
        ("scope", "openid profile email"),
        ("redirect_uri", REDIRECT),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
    ];
    let (mut location, mut cookies) = (with_params("/auth", &params), BTreeMap::new());
    while !location.starts_with(REDIRECT) {
        let url = format!(
            "http://{provider}{}",
            location.trim_start_matches(&format!("http://{provider}"))
        );
        let sent: Vec<_> = cookies
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let response = agent().get(url).header("cookie", sent.join("; ")).call()?;
        for cookie in response.headers().get_all("set-cookie") {
            let pair = cookie
                .to_str()?
                .split(';')
                .next()
                .and_then(|pair| pair.split_once('='));
            cookies.extend(pair.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        let page = answer(response)?;
        assert_eq!(page.status, 303, "{}", page.text());
        location = page.header("location").to_owned();
    }
    let code = location
        .split(['?', '&'])
        .find_map(|pair| pair.strip_prefix("code="));
    Ok(code.ok_or(location.clone())?.to_owned())
}

/// The ID token and the opaque access token of a public client, as Grafana has them.
fn tokens(provider: SocketAddr, client: &str, user: &str) -> Result<[String; 2]> {
    let form = [
        ("grant_type", "authorization_code"),
        ("client_id", client),
        ("code", &code(provider, client, user)?),
        ("code_verifier", VERIFIER),
        ("redirect_uri", REDIRECT),
    ];
    let issued = answer(
        agent()
            .post(format!("http://{provider}/token"))
            .send_form(form)?,
    )?
    .json()?;
    assert!(issued["error"].is_null(), "{issued}");
    Ok(["id_token", "access_token"]
        .map(|name| issued[name].as_str().unwrap_or_default().to_owned()))
}

#[test]
fn users_of_a_provider_that_was_down_at_the_start() -> Result {
    let Some(clients) = installed(Tool::Clients) else {
        return Ok(());
    };
    let (address, mut node) = (free_address()?, Command::new("node"));
    node.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients/provider.mjs"));
    let provider = Process::serve(
        node.arg(address.port().to_string())
            .current_dir(clients.join("node")),
        address,
    )?;
    let [id_token, opaque] = tokens(address, "ES256", "cart")?;
    assert!(id_token.len() > 12_000);

    provider.signal("STOP")?;
    let own = Guarded::start(prepare(&format!(
        "auth: {{modes: [token, oidc]}}, oidc: {{issuer: 'http://{address}', audience: [RS256, ES256, EdDSA], header: X-Id-Token, \
         username_claim: email, rules: [{{claim: groups, regex: 'traces-(.+)', policy: $1}}], \
         client_id: RS256, client_secret: 'a secret: with+%signs', redirect_url: '{REDIRECT}'}}"
    ))?)?;
    let writer = own.token("cart", "traces:read,traces:write", &["--selector", CART])?;
    assert_eq!(
        own.write(1, &["web", "cart"], &[("authorization", &bearer(&writer))])?
            .status,
        200
    );
    assert_eq!(own.get("/api/echo", &id_token)?.status, 503);
    provider.signal("CONT")?;
    eventually(PATIENCE, || {
        Ok(own.get("/api/echo", &id_token)?.status == 200)
    })?;

    // Grafana's forwarded identity.
    let forwarded = [
        ("authorization", &*bearer(&opaque)),
        ("x-id-token", &id_token),
    ];
    assert_eq!(
        own.server.get_with("/whoami", &forwarded)?.json()?["name"],
        "cart@shop.example"
    );
    let trace = format!("/api/traces/{}", trace_id(1));
    let found = own.server.get_with(&trace, &forwarded)?.text();
    assert!(
        found.contains("in cart") && !found.contains("in web"),
        "{found}"
    );
    let search = SearchRequest {
        query: "{}".into(),
        ..SearchRequest::default()
    };
    let streamed =
        stream_with::<_, SearchResponse>(own.server.http, "Search", &forwarded, search)??;
    assert!(streamed.iter().any(|part| part.message.traces.len() == 1));
    let refused = own
        .server
        .get_with(&trace, &[forwarded[0], ("accept", "text/html")])?;
    assert_eq!(
        (refused.status, refused.header("www-authenticate")),
        (401, "Bearer")
    );
    assert!(refused.text().contains("not a JWT"));
    assert_eq!(
        own.get(&trace, &tokens(address, "EdDSA", "cart")?[0])?
            .status,
        200
    );
    assert_eq!(
        own.get(&trace, &tokens(address, "EdDSA", "stranger")?[0])?
            .status,
        403
    );

    // A page that may only call its own server.
    let settings = own.server.get("/auth/config")?.json()?;
    assert_eq!(
        settings["oidc"]["authorization_endpoint"],
        format!("http://{address}/auth")
    );
    let exchange = |code: &str, verifier: &str| -> Result<Answer> {
        let body = json!({"code": code, "code_verifier": verifier});
        answer(
            agent()
                .post(own.server.url("/auth/token"))
                .send(body.to_string())?,
        )
    };
    let good = code(address, "RS256", "cart")?;
    assert_eq!(exchange(&good, "")?.json()?["code"], "invalid_request");
    assert_eq!(
        exchange(&code(address, "RS256", "cart")?, &"x".repeat(43))?.json()?["code"],
        "invalid_grant"
    );
    let login = exchange(&good, VERIFIER)?;
    assert_eq!(
        (login.status, login.header("set-cookie")),
        (200, ""),
        "{}",
        login.text()
    );
    let login = login.json()?;
    let signed = login["id_token"].as_str().ok_or("no ID token")?;
    assert_eq!(own.get(&trace, signed)?.status, 200);
    assert_eq!(exchange(&good, VERIFIER)?.status, 400);
    assert!(
        own.server
            .log()
            .contains("invalid_grant: grant request is invalid")
    );
    own.assert_not_logged(&[&id_token, &opaque, signed, &good]);
    Ok(())
}
