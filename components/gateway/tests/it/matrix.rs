//! Every endpoint, method, credential and tenant, judged by a function that shares no code with the gate.

use serde_json::json;
use vivace_protocol::access::{ENDPOINTS, Endpoint, Grant, Tenants};
use vivace_shards::time::sleep;

use crate::support::{Ask, CART, POLL, Replica, ask, simulate, unknown_token};

const SCOPES: [&str; 9] = [
    "traces:read",
    "traces:write",
    "traces:delete",
    "adaptive-traces:read",
    "adaptive-traces:admin",
    "overrides:read",
    "overrides:write",
    "operator",
    "admin",
];
const REALMS: [&[&str]; 3] = [&["a"], &["a", "frozen", "closed"], &["*"]];
const NAMED: [&[&str]; 9] = [
    &[],
    &["a"],
    &["b"],
    &["frozen"],
    &["closed"],
    &["work.json"],
    &["a|frozen"],
    &["a|b"],
    &["a", "b"],
];

#[derive(Clone, Copy, Debug)]
struct Holder {
    scope: &'static str,
    realms: &'static [&'static str],
    is_restricted: bool,
}

/// The tenants that a request is served for, or its status.
fn reference(
    endpoint: &Endpoint,
    method: &str,
    holder: Option<Holder>,
    headers: &[&str],
) -> Result<Vec<String>, u16> {
    let need = endpoint.need(method).name();
    if need == "open" {
        return Ok(vec![]);
    }
    let holder = holder.ok_or(401u16)?;
    if need == "identity" {
        return Ok(vec![]);
    }
    if headers.len() > 1 && endpoint.tenants != Tenants::None {
        return Err(400);
    }
    if need != holder.scope {
        return Err(403);
    }
    let tenants: Vec<&str> = match (endpoint.tenants, headers, holder.realms) {
        (Tenants::None, ..) => vec![],
        (_, [header], _) => header.split('|').collect(),
        (_, _, [only]) if *only != "*" => vec![only],
        _ => return Err(400),
    };
    let is_allowed = |tenant: &&str| {
        let is_in_realm =
            holder.realms.contains(tenant) || (holder.realms == ["*"] && *tenant != "work.json");
        is_in_realm && *tenant != "closed" && (*tenant != "frozen" || need != "traces:write")
    };
    if !tenants.iter().all(is_allowed)
        || (holder.is_restricted && !matches!(need, "traces:read" | "traces:write"))
    {
        return Err(403);
    }
    if tenants.len() > 1 && need != "traces:read" {
        return Err(400);
    }
    let mark = if holder.is_restricted && need == "traces:read" {
        " restricted"
    } else {
        ""
    };
    Ok(tenants
        .iter()
        .map(|tenant| format!("{tenant}{mark}"))
        .collect())
}

async fn credentials(replica: &Replica) -> Vec<(Option<String>, Option<Holder>)> {
    let mut all = vec![(None, None)];
    for (scope, realms) in SCOPES
        .iter()
        .flat_map(|scope| REALMS.map(|realms| (*scope, realms)))
    {
        for is_restricted in [false, true] {
            let selectors = is_restricted.then(|| json!([{"selector": CART}]));
            let listed: Vec<_> = realms
                .iter()
                .map(|tenant| json!({"tenant": tenant, "label_policies": selectors}))
                .collect();
            let token = replica
                .token(
                    &format!("holder-{}", all.len()),
                    json!({"scopes": [scope], "realms": listed}),
                )
                .await;
            all.push((
                Some(token),
                Some(Holder {
                    scope,
                    realms,
                    is_restricted,
                }),
            ));
        }
    }
    let everything = json!({"scopes": SCOPES, "realms": [{"tenant": "*"}]});
    let revoked = replica.token("revoked", everything.clone()).await;
    assert_eq!(
        replica
            .call("DELETE", "tokens/revoked", "*", json!({}))
            .await
            .status,
        204
    );
    let expired = replica
        .create(
            "tokens",
            json!({"name": "expired", "access_policy": "revoked", "expiration": "2s"}),
        )
        .await;
    let inactive = replica
        .token("inactive", json!({"scopes": SCOPES, "status": "inactive"}))
        .await;
    let valid = replica.token("valid", everything).await;
    let wrong = [
        "password".to_owned(),
        valid[..70].to_owned(),
        format!("{}{}", &valid[..22], &unknown_token()[22..]),
        unknown_token(),
        expired["token"].as_str().unwrap().to_owned(),
        revoked,
        inactive,
    ];
    all.extend(wrong.map(|secret| (Some(secret), None)));
    sleep(POLL).await;
    all
}

#[test]
fn the_gate_agrees_with_the_reference() {
    simulate(1, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        replica
            .create("tenants", json!({"name": "frozen", "status": "read_only"}))
            .await;
        replica
            .create("tenants", json!({"name": "closed", "status": "inactive"}))
            .await;
        let credentials = credentials(&replica).await;
        let (mut allowed, mut refused) = (0, 0);
        for endpoint in ENDPOINTS {
            let methods = if endpoint.methods.is_empty() {
                &["GET", "POST", "OPTIONS"]
            } else {
                endpoint.methods
            };
            for (method, (secret, holder)) in methods
                .iter()
                .flat_map(|method| credentials.iter().map(move |one| (*method, one)))
            {
                for headers in NAMED {
                    let request = secret.iter().fold(
                        Ask {
                            method,
                            ..ask(endpoint.path)
                        },
                        |request, secret| request.bearer(secret),
                    );
                    let request = headers
                        .iter()
                        .fold(request, |request, name| request.with("x-scope-orgid", name));
                    let found = replica
                        .check(request)
                        .await
                        .map_err(|refusal| refusal.status.as_u16())
                        .map(|pass| {
                            let grant = pass.grant.and_then(|grant| grant.downcast::<Grant>().ok());
                            let callers = grant.iter().flat_map(|grant| &grant.callers);
                            callers
                                .map(|caller| {
                                    format!(
                                        "{}{}",
                                        caller.tenant,
                                        if caller.policy.is_restricted() {
                                            " restricted"
                                        } else {
                                            ""
                                        }
                                    )
                                })
                                .collect()
                        });
                    assert_eq!(
                        found,
                        reference(endpoint, method, *holder, headers),
                        "{method} {} {holder:?} {headers:?}",
                        endpoint.path
                    );
                    *(if found.is_ok() {
                        &mut allowed
                    } else {
                        &mut refused
                    }) += 1;
                }
            }
        }
        println!("{allowed} allowed, {refused} refused");
        assert!(allowed > 1000 && refused > 10_000);
    });
}
