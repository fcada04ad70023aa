//! What the audit log has, and what happens when it can't be written.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use vivace_access::chain::Verifier;
use vivace_shards::time::sleep;

use crate::support::{Ask, CART, KEY, READ, Replica, SECOND, WRITE, ask, simulate};

fn keys(folder: &Path, more: &str) -> String {
    format!(
        "audit: {{sink: file, path: {}/audit/log, {more}}}",
        folder.display()
    )
}

/// The events of one unbroken chain.
fn events(folder: &Path, files: &[&str]) -> Vec<Value> {
    let text: String = files
        .iter()
        .map(|name| fs::read_to_string(folder.join("audit").join(name)).unwrap())
        .collect();
    let mut verifier = Verifier::new([]);
    assert_eq!(
        text.lines().try_for_each(|line| verifier.line(line)),
        Ok(())
    );
    assert_eq!(verifier.restarts, 0);
    assert!(!text.contains("tgw1_"), "{text}");
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn of<'a>(events: &'a [Value], action: &str) -> Vec<&'a Value> {
    events
        .iter()
        .filter(|event| event["action"] == action)
        .collect()
}

#[test]
fn changes_denials_and_restricted_reads_are_logged_without_secrets() {
    simulate(1, async |_, folder| {
        let replica = Replica::first(folder, &keys(folder, "")).await;
        let plain = replica.token("plain", json!({})).await;
        // Before any tick of the writer.
        let created = events(folder, &["log"]);
        let created = of(&created, "token.create");
        assert_eq!(
            (&created[0]["actor"]["id"], &created[0]["after"]["name"]),
            (&json!("admin"), &json!("plain"))
        );
        let cart = replica
            .token(
                "cart",
                json!({"realms": [{"tenant": "a", "label_policies": [{"selector": CART}]}]}),
            )
            .await;
        replica.call("DELETE", "tokens/admin", "*", json!({})).await;
        for _ in 0..500 {
            replica
                .status(ask(WRITE).bearer(&format!("{plain}:{}", &plain[..70])))
                .await;
            replica
                .status(ask(WRITE).bearer(&format!("{plain}:{plain}")))
                .await;
            replica.status(ask(READ).bearer(&plain)).await;
        }
        replica
            .status(
                ask(WRITE)
                    .bearer(&cart)
                    .with("x-scope-orgid", "b")
                    .with("user-agent", &plain),
            )
            .await;
        replica
            .status(Ask {
                query: "q=private".into(),
                ..ask(READ).bearer(&cart)
            })
            .await;
        replica.stop().await;

        let events = events(folder, &["log"]);
        let denials: Vec<_> = of(&events, "traces:write")
            .iter()
            .map(|event| json!([event["reason"], event["count"], event["tenant"]]))
            .collect();
        assert_eq!(
            json!(denials),
            json!([
                ["bad_tenant", 500, null],
                ["invalid_token", 500, null],
                ["tenant_forbidden", 1, "b"]
            ])
        );
        let [read] = of(&events, "traces:read")[..] else {
            panic!("{events:?}")
        };
        assert!(
            read["actor"]["id"] == "cart"
                && read["lph"].is_string()
                && read["query_sha256"].is_string()
        );
        assert!(!read.to_string().contains("private"));
        assert_eq!(of(&events, "token.delete")[0]["reason"], "last_admin_token");
        assert_eq!(of(&events, "principal.first_use").len(), 3);
    });
}

#[test]
fn the_chain_survives_rotation_restarts_and_a_torn_line() {
    simulate(2, async |_, folder| {
        let keys = keys(folder, "max_size: 1, max_files: 2");
        let mut replica = Replica::first(folder, &keys).await;
        for name in ["first", "second", "third"] {
            replica.token(name, json!({})).await;
            let admin = replica.admin.clone();
            replica.stop().await;
            sleep(SECOND).await;
            let path = folder.join("audit/log");
            fs::write(&path, fs::read_to_string(&path).unwrap() + "{\"seq\":").unwrap();
            replica = Replica::start(folder, &keys, &admin);
        }
        replica.create("tenants", json!({"name": "a"})).await;
        assert!(
            events(folder, &["log.2", "log.1", "log"])[0]["seq"]
                .as_u64()
                .unwrap()
                > 3
        );
        assert_eq!(fs::read_dir(folder.join("audit")).unwrap().count(), 3);
    });
}

#[test]
fn without_the_log_changes_are_refused_and_requests_go_on() {
    simulate(3, async |store, folder| {
        let replica = Replica::first(folder, &keys(folder, "reads: all")).await;
        let token = replica.token("team", json!({})).await;
        sleep(3 * SECOND).await;
        let before = store.objects()[KEY].clone();
        fs::rename(folder.join("audit/log"), folder.join("audit/old")).unwrap();
        fs::create_dir(folder.join("audit/log")).unwrap();
        assert_eq!(
            replica
                .call("DELETE", "tokens/team", "*", json!({}))
                .await
                .outcome(),
            (503, "audit_unavailable")
        );
        assert_eq!(store.objects()[KEY], before);
        for _ in 0..10_000 {
            assert_eq!(replica.status(ask(READ).bearer(&token)).await, 200);
        }
        sleep(3 * SECOND).await;
        fs::remove_dir(folder.join("audit/log")).unwrap();
        replica.stop().await;
        // The reads, the token's first use, the change and its failure.
        assert_eq!(
            of(&events(folder, &["old", "log"]), "audit.dropped")[0]["dropped"],
            10_003
        );
    });
}
