//! Changes of the document, and what it grants afterwards.

use std::sync::Arc;

use serde_json::{Value, json};
use vivace_access::token::Secret;
use vivace_access::{
    Ask, Change, Context, Digest, Directory, Document, Kind, Mapped, Precondition, Problem,
    Requested, Rule, Scope, Succession, Time,
};
use vivace_config::blocks::gateway::Tokens;
use vivace_config::types::hours;

use crate::credentials::TOKEN;

const DAY: i64 = 24 * 3600;
const CART: &str = r#"{ resource.service.name = "cart" }"#;

#[derive(Default)]
struct World {
    document: Document,
    now: Time,
    lifetimes: Tokens,
}

impl World {
    /// The new secret, or the status and code.
    fn apply(&mut self, change: Change) -> Result<String, (u16, &'static str)> {
        let context = Context {
            now: self.now,
            actor: "test".into(),
            write_id: "w".into(),
            secret: Secret::generate().unwrap(),
            lifetimes: self.lifetimes.clone(),
        };
        let told = |problem: Problem| (problem.status, problem.code);
        let (next, applied) = self.document.changed(&change, &context).map_err(told)?;
        Directory::new(&next).map_err(told)?;
        let (bytes, secret) = (next.to_bytes().unwrap(), context.secret.reveal());
        assert!(!String::from_utf8_lossy(&bytes).contains(&secret[22..65]));
        assert!(!format!("{applied:?}").contains(&Digest::of(secret).to_string()));
        self.document = Document::parse(&bytes).unwrap();
        assert_eq!(self.document, next);
        Ok(secret.to_owned())
    }

    fn policy(&mut self, name: &str, scope: &str, realms: Value) {
        self.apply(Change::Create(
            Kind::Policy,
            json!({"name": name, "scopes": [scope], "realms": realms}),
        ))
        .unwrap();
    }

    fn token(
        &mut self,
        name: &str,
        expiration: Option<&str>,
    ) -> Result<String, (u16, &'static str)> {
        self.apply(Change::Create(
            Kind::Token,
            json!({"name": name, "access_policy": "read", "expiration": expiration}),
        ))
    }

    fn delete(
        &mut self,
        kind: Kind,
        name: &str,
        cascade: bool,
    ) -> Result<String, (u16, &'static str)> {
        self.apply(Change::Delete {
            kind,
            name: name.into(),
            expected: Precondition::Any,
            cascade,
        })
    }

    fn state(&self, secret: &str) -> &'static str {
        match Directory::new(&self.document)
            .unwrap()
            .holder(&Digest::of(secret))
        {
            Some(holder) => holder
                .check(self.now)
                .map_or_else(|problem| problem.code, |()| "valid"),
            None => "unknown",
        }
    }

    /// What these policies together see of tenant `a`.
    fn view(&self, names: &[&str]) -> String {
        let directory = Directory::new(&self.document).unwrap();
        let policies: Vec<_> = names
            .iter()
            .map(|name| Arc::clone(directory.policy(name).unwrap()))
            .collect();
        let ask = Ask {
            scope: Scope::Read,
            filters: true,
            has_label_header: false,
            allows_several_tenants: false,
            requested: Requested::Header("a"),
            source: [10, 0, 0, 1].into(),
            now: self.now,
        };
        match directory
            .authorize(&policies, &ask)
            .map(|all| all[0].view.clone())
        {
            Ok(Some(view)) => format!(
                "{} {} {}",
                view.filter.as_str(),
                view.shows_outline,
                view.allowed_attributes.len()
            ),
            Ok(None) => "all".to_owned(),
            Err(problem) => problem.code.to_owned(),
        }
    }
}

fn world() -> World {
    let mut world = World::default();
    world.policy("read", "traces:read", json!([{"tenant": "a"}]));
    world
}

#[test]
fn tokens_expire_rotate_and_are_revoked() {
    let mut world = world();
    let first = world.token("grafana", Some("10d")).unwrap();
    assert_eq!(world.token("grafana", None), Err((409, "already_exists")));
    world.now = Time(5 * DAY);
    let second = world
        .apply(Change::Rotate(
            "grafana".into(),
            Precondition::Any,
            json!({}),
        ))
        .unwrap();
    for (seconds, states) in [
        (15 * DAY, ["token_expired"; 2]),
        (6 * DAY, ["token_expired", "valid"]),
        (6 * DAY - 1, ["valid"; 2]),
    ] {
        world.now = Time(seconds);
        assert_eq!([world.state(&first), world.state(&second)], states);
    }
    world.delete(Kind::Token, "grafana", false).unwrap();
    assert_eq!(
        [world.state(&first), world.state(&second)],
        ["token_revoked"; 2]
    );
    for revival in [
        Change::Rotate("grafana".into(), Precondition::Any, json!({})),
        Change::Update(
            Kind::Token,
            "grafana".into(),
            Precondition::Any,
            json!({"status": "active"}),
        ),
    ] {
        assert!(world.apply(revival).is_err());
    }
    world.now = Time(40 * DAY);
    world.apply(Change::Touch).unwrap();
    assert_eq!(world.state(&second), "unknown");
}

#[test]
fn lifetimes_are_bounded_by_the_configuration() {
    let mut world = world();
    world.lifetimes.max_ttl = hours(48);
    for expiration in ["never", "49h", "0s", "-1h", "1969-01-01T00:00:00Z", "soon"] {
        assert_eq!(
            world.token("bad", Some(expiration)),
            Err((422, "invalid")),
            "{expiration}"
        );
    }
    let capped = world.token("capped", None).unwrap();
    world.lifetimes = Tokens {
        allow_non_expiring: true,
        ..Tokens::default()
    };
    let lasting = world.token("lasting", Some("never")).unwrap();
    world.now = Time(2 * DAY);
    assert_eq!(
        [world.state(&capped), world.state(&lasting)],
        ["token_expired", "valid"]
    );
}

#[test]
fn a_reused_name_inherits_neither_tokens_nor_versions() {
    let mut world = world();
    let secret = world.token("grafana", None).unwrap();
    assert_eq!(
        world.delete(Kind::Policy, "read", false),
        Err((409, "policy_in_use"))
    );
    world.delete(Kind::Policy, "read", true).unwrap();
    world.policy("read", "admin", json!([]));
    assert_eq!(world.state(&secret), "unknown");
    let stale = Change::Update(
        Kind::Policy,
        "read".into(),
        Precondition::Version(1),
        json!({"scopes": ["operator"]}),
    );
    assert_eq!(world.apply(stale), Err((412, "version_mismatch")));
}

#[test]
fn administrators_cannot_lock_themselves_out() {
    let mut world = world();
    world.apply(Change::Init { additional: false }).unwrap();
    assert_eq!(
        world.apply(Change::Init { additional: false }),
        Err((409, "already_exists"))
    );
    assert_eq!(
        world.delete(Kind::Token, "admin", false),
        Err((409, "last_admin_token"))
    );
    assert_eq!(
        world.delete(Kind::Policy, "__admin__", true),
        Err((409, "built_in"))
    );
    world.apply(Change::Init { additional: true }).unwrap();
    world.delete(Kind::Token, "admin", false).unwrap();
    world.now = Time(366 * DAY);
    let again = world.apply(Change::Init { additional: false }).unwrap();
    assert_eq!(world.state(&again), "valid");
}

#[test]
fn a_policy_that_could_grant_more_than_was_meant_is_refused() {
    let restricted = json!({"tenant": "a", "label_policies": [{"selector": CART}]});
    for (field, value, code) in [
        ("name", json!("__mine"), "invalid"),
        ("name", json!("A b"), "invalid"),
        ("scopes", json!([]), "invalid"),
        ("scopes", json!(["traces:*"]), "invalid"),
        ("realms", json!([]), "invalid"),
        ("realms", json!([{}]), "invalid"),
        ("realms", json!([{"tenant": "a|b"}]), "invalid"),
        (
            "realms",
            json!([{"tenant": "vivace_gateway.json"}]),
            "invalid",
        ),
        (
            "realms",
            json!([{"tenant": "a", "label_policy": [{"selector": CART}]}]),
            "invalid",
        ),
        (
            "realms",
            json!([{"tenant": "a", "label_policies": []}]),
            "invalid",
        ),
        (
            "realms",
            json!([{"tenant": "a", "trace_redaction": "attributes"}]),
            "invalid",
        ),
        (
            "realms",
            json!([{"tenant": "a", "label_policies": [{"selector": "{}"}]}]),
            "empty_selector",
        ),
        ("realms", json!([restricted, {"tenant": "a"}]), "invalid"),
        ("realms", json!([restricted, {"tenant": "*"}]), "invalid"),
        ("conditions", json!({"source_cidrs": []}), "invalid"),
        ("conditions", json!({"max_query_range": "1h"}), "invalid"),
    ] {
        let mut body = json!({"name": "new", "scopes": ["traces:read"], "realms": [restricted]});
        body[field] = value;
        assert_eq!(
            world().apply(Change::Create(Kind::Policy, body.clone())),
            Err((422, code)),
            "{body}"
        );
    }
}

#[test]
fn several_policies_unite_only_within_a_scope() {
    let mut world = world();
    let pay = CART.replace("cart", "pay");
    world.policy("cart", "traces:read", json!([{"tenant": "a", "label_policies": [{"selector": CART}], "trace_redaction": "attributes", "allowed_attributes": ["span.a"]}]));
    world.policy(
        "pay",
        "traces:read",
        json!([{"tenant": "*", "label_policies": [{"selector": pay}]}]),
    );
    world.policy("write", "traces:write", json!([{"tenant": "a"}]));
    world.policy("other", "traces:read", json!([{"tenant": "b"}]));
    let cart = "{ resource.service.name = `cart` } true 1";
    assert_eq!(world.view(&["cart", "write", "other"]), cart);
    assert_eq!(world.view(&["cart", "read"]), "all");
    assert_eq!(
        world.view(&["pay", "cart"]),
        "{ (resource.service.name = `cart`) || (resource.service.name = `pay`) } false 0"
    );
    for (conditions, view) in [
        (
            json!({"source_cidrs": ["10.0.0.0/8"], "not_after": "1970-01-01T00:00:00Z"}),
            "all",
        ),
        (json!({"source_cidrs": ["10.0.0.2"]}), cart),
        (json!({"require_label_policy_header": true}), cart),
        (json!({"not_before": "1970-01-02T00:00:00Z"}), cart),
        (json!({"not_after": "1969-01-01T00:00:00Z"}), cart),
    ] {
        let mut body = world.document.get(Kind::Policy, "read", world.now).unwrap();
        body["conditions"] = conditions;
        world
            .apply(Change::Update(
                Kind::Policy,
                "read".into(),
                Precondition::Any,
                body,
            ))
            .unwrap();
        assert_eq!(world.view(&["cart", "read"]), view);
    }
    assert_eq!(world.view(&["read"]), "conditions_not_met");
}

#[test]
fn lists_are_sorted_paged_and_hide_what_is_inactive() {
    let mut world = world();
    for name in ["c", "a", "d", "b"] {
        world
            .apply(Change::Create(Kind::Tenant, json!({"name": name})))
            .unwrap();
    }
    assert_eq!(
        world.apply(Change::Create(Kind::Tenant, json!({"name": "A"}))),
        Err((409, "already_exists"))
    );
    world.delete(Kind::Tenant, "a", false).unwrap();
    assert_eq!(world.view(&["read"]), "tenant_inactive");
    let names = |all, after, limit| {
        let items = world
            .document
            .list(Kind::Tenant, all, after, limit, world.now);
        items
            .iter()
            .map(|item| item["name"].as_str().unwrap())
            .collect::<String>()
    };
    assert_eq!(
        [names(false, "", 9), names(true, "", 2), names(true, "b", 9)],
        ["bcd", "ab", "cd"]
    );
}

#[test]
fn the_first_format_opens_and_a_later_one_does_not() {
    let text = include_str!("../fixtures/vivace_gateway-1.json");
    let mut world = World {
        document: Document::parse(text.as_bytes()).unwrap(),
        now: Time(1_800_000_000),
        ..World::default()
    };
    assert_eq!(world.state(TOKEN), "valid");
    assert_eq!(
        world.view(&["cart"]),
        "{ resource.service.name = `cart` } true 1"
    );
    assert_eq!(world.document.to_bytes().unwrap(), text.as_bytes());
    world.apply(Change::Touch).unwrap();
    let later = text.replace("\"format\": 1", "\"format\": 2, \"more\": 1");
    assert!(
        Document::parse(later.as_bytes())
            .unwrap_err()
            .contains("upgrade")
    );
}

#[test]
fn a_second_rotation_ends_a_working_secret_only_if_asked_to() {
    let rotate = |body| Change::Rotate("app".into(), Precondition::Any, body);
    for (body, states) in [
        (json!({"discard": "previous"}), ["unknown", "valid"]),
        (json!({"discard": "current"}), ["valid", "unknown"]),
        (json!({"grace": "0s"}), ["unknown", "token_expired"]),
    ] {
        let mut world = world();
        let first = world.token("app", None).unwrap();
        let second = world.apply(rotate(json!({}))).unwrap();
        assert_eq!(
            world.apply(rotate(json!({}))),
            Err((409, "rotation_in_progress"))
        );
        let third = world.apply(rotate(body)).unwrap();
        assert_eq!([world.state(&first), world.state(&second)], states);
        world.now = Time(DAY);
        world.apply(rotate(json!({}))).unwrap();
        assert_eq!(world.state(&third), "valid");
    }
}

#[test]
fn only_working_long_lived_tokens_are_warned_of() {
    let mut world = world();
    for (name, lifetime) in [("short", "14d"), ("long", "15d"), ("revoked", "15d")] {
        world.token(name, Some(lifetime)).unwrap();
    }
    world.delete(Kind::Token, "revoked", false).unwrap();
    let expirations = |now| world.document.expirations(Time(now)).collect::<Vec<_>>();
    assert_eq!(expirations(DAY), [(Time(15 * DAY), "long")]);
    assert_eq!(expirations(15 * DAY), []);
}

#[test]
fn only_a_rule_that_spells_a_policy_out_gives_global_scopes() {
    let mut world = world();
    let body = json!({"name": "admins", "scopes": ["admin", "operator", "traces:read"], "realms": [{"tenant": "a"}]});
    world.apply(Change::Create(Kind::Policy, body)).unwrap();
    let (directory, mut mapped) = (Directory::new(&world.document).unwrap(), Mapped::default());
    for (policy, scopes) in [("$1", 1), ("admins", 3), ("$1", 3)] {
        assert!(mapped.add(&Rule::new("traces-(.+)", policy).unwrap(), "traces-admins"));
        let rights = mapped.rights(&directory);
        assert!(rights[0].scopes.contains(&Scope::Read));
        assert_eq!(rights[0].scopes.len(), scopes);
    }
}

#[test]
fn a_restored_document_follows_any_other_and_keeps_its_format() {
    let [mut old, mut other] = [World::default(), world()];
    other.now = Time(DAY);
    for world in [&mut old, &mut other] {
        world.apply(Change::Init { additional: false }).unwrap();
    }
    let backup = old.document.clone();
    old.apply(Change::Touch).unwrap();
    let restored = backup.restored(0, "w", Time(2 * DAY));
    let again = backup.restored(restored.revision, "w", Time(2 * DAY));
    let mut fork: Value = serde_json::from_slice(&old.document.to_bytes().unwrap()).unwrap();
    fork["recent_writes"] = json!(["fork"]);
    let fork = Document::parse(fork.to_string().as_bytes()).unwrap();
    for (found, known, succession) in [
        (&fork, &old.document, Succession::Forked),
        (&old.document, &backup, Succession::Continues),
        (&backup, &old.document, Succession::Older),
        (&other.document, &backup, Succession::Unrelated),
        (&restored, &old.document, Succession::Restored),
        (&restored, &other.document, Succession::Restored),
        (&again, &restored, Succession::Restored),
        (&old.document, &restored, Succession::Older),
    ] {
        assert_eq!(found.lineage().after(&known.lineage()), succession);
    }
    assert_eq!(Document::parse(&restored.to_bytes().unwrap()), Ok(restored));
}
