//! Replicas follow the store, and never say 401 or 403 when they can't tell.

use futures_util::future::join_all;
use serde_json::{Value, json};
use vivace_gateway::command;
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_storage::sim::{Effect, Faults, Operation};
use vivace_testkit::seeds;

use crate::support::{
    KEY, POLL, READ, Replica, SECOND, WRITE, ask, config, inject, simulate, unknown_token,
};

const SHORT: &str = "auth: {stale_ttl: 1m}";

/// Of a read and a write.
pub async fn statuses(replica: &Replica, token: &str) -> [u16; 2] {
    [
        replica.status(ask(READ).bearer(token)).await,
        replica.status(ask(WRITE).bearer(token)).await,
    ]
}

#[test]
fn before_init_the_server_is_ready_and_names_the_command() {
    simulate(1, async |_, folder| {
        let replica = Replica::start(folder, "", "");
        replica.gateway.ready().await;
        let refusal = replica
            .check(ask(WRITE).bearer(&unknown_token()))
            .await
            .err()
            .unwrap();
        assert!(
            refusal.status == 503 && refusal.text.contains("vivace gateway init"),
            "{refusal}"
        );
        let refusal = replica.check(ask(READ)).await.err().unwrap();
        assert!(
            refusal.status == 503 && refusal.text.contains("vivace gateway init"),
            "{refusal}"
        );
        let admin = command::init(&config(folder, ""), false).await.unwrap();
        assert_eq!(
            replica
                .status(ask("/admin/api/v3/tokens").bearer(admin.reveal()))
                .await,
            200
        );
    });
}

#[test]
fn a_new_token_works_at_once_and_a_revoked_one_ends_within_a_poll() {
    for seed in seeds(10) {
        simulate(seed, async |_, folder| {
            let one = Replica::first(folder, "").await;
            let other = Replica::start(folder, "", &one.admin);
            for name in ["first", "second", "third"] {
                let token = one.token(name, json!({})).await;
                assert_eq!(statuses(&other, &token).await, [200, 200]);
                one.call("DELETE", &format!("tokens/{name}"), "*", json!({}))
                    .await;
                assert_eq!(statuses(&one, &token).await, [401, 401]);
                sleep(POLL).await;
                assert_eq!(statuses(&other, &token).await, [401, 401]);
            }
        });
    }
}

#[test]
fn unknown_tokens_share_one_read_a_second_and_delay_nobody() {
    simulate(2, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        let token = replica.token("team", json!({})).await;
        let unknown: Vec<_> = (0..1000).map(|_| unknown_token()).collect();
        let began = Instant::now();
        for tokens in unknown.chunks(200) {
            let all = join_all(
                tokens
                    .iter()
                    .map(|token| replica.status(ask(WRITE).bearer(token))),
            )
            .await;
            assert_eq!(all, [401; 200]);
        }
        // Simulated time: five reads, a second apart.
        assert!(
            (4 * SECOND..6 * SECOND).contains(&began.elapsed()),
            "{:?}",
            began.elapsed()
        );
        let began = Instant::now();
        for (token, status) in [(&*token, 200), (&unknown[0], 401), (&token[..70], 401)] {
            assert_eq!(statuses(&replica, token).await, [status; 2]);
        }
        assert!(began.elapsed().is_zero());
    });
}

#[test]
fn in_an_outage_known_writers_go_on() {
    for outage in ["refused", "hanging", "deleted", "damaged"] {
        simulate(3, async move |store, folder| {
            let replica = Replica::first(folder, SHORT).await;
            let (token, unknown) = (replica.token("team", json!({})).await, unknown_token());
            assert_eq!(statuses(&replica, &unknown).await, [401, 401]);
            let good = store.objects()[KEY].clone();
            match outage {
                "refused" => inject(&store, Operation::Get, Effect::Refused, u64::MAX),
                "hanging" => inject(
                    &store,
                    Operation::Get,
                    Effect::Late(3600 * SECOND),
                    u64::MAX,
                ),
                "deleted" => drop(store.remove(KEY)),
                _ => store.insert(KEY, &b"{"[..]),
            }
            sleep(25 * SECOND).await;
            assert_eq!(statuses(&replica, &token).await, [200, 200], "{outage}");
            assert_eq!(statuses(&replica, &unknown).await, [503, 503], "{outage}");
            assert_eq!(
                replica
                    .call("POST", "tenants", "", json!({"name": "a"}))
                    .await
                    .status,
                503
            );
            sleep(60 * SECOND).await;
            assert_eq!(statuses(&replica, &token).await, [503, 200], "{outage}");
            assert_eq!(
                statuses(&replica, &format!("b:{token}")).await,
                [503, 503],
                "{outage}"
            );
            store.heal();
            store.insert(KEY, good);
            sleep(20 * SECOND).await;
            assert_eq!(statuses(&replica, &token).await, [200, 200], "{outage}");
            assert_eq!(statuses(&replica, &unknown).await, [401, 401], "{outage}");
        });
    }
}

#[test]
fn a_start_without_the_store_uses_the_local_copy_with_its_age() {
    simulate(4, async |store, folder| {
        let replica = Replica::first(folder, "auth: {stale_ttl: 5m}").await;
        let token = replica.token("team", json!({})).await;
        sleep(600 * SECOND).await;
        drop(replica);
        inject(&store, Operation::Get, Effect::Refused, u64::MAX);
        for expected in [[200, 200], [503, 200]] {
            let restarted = Replica::start(folder, "auth: {stale_ttl: 5m}", "");
            restarted.gateway.ready().await;
            assert_eq!(statuses(&restarted, &token).await, expected);
            sleep(300 * SECOND).await;
        }
        let cold = Replica::start(&folder.join("empty"), "", "");
        assert!(timeout(POLL, cold.gateway.ready()).await.is_err());
        assert_eq!(statuses(&cold, &token).await, [503, 503]);
    });
}

#[test]
fn concurrent_changes_under_faults_are_each_made_once_or_refused() {
    for seed in seeds(20) {
        simulate(seed, async |store, folder| {
            let one = Replica::first(folder, "").await;
            let replicas = [
                Replica::start(folder, "", &one.admin),
                Replica::start(folder, "", &one.admin),
                one,
            ];
            replicas[0].token("team", json!({})).await;
            store.set_faults(Faults {
                late: 100_000,
                latest: SECOND,
                refused: 50_000,
                lost_answer: 100_000,
                repeated: 100_000,
            });
            let create = |n: usize| {
                replicas[n % 3].call(
                    "POST",
                    "tokens",
                    "",
                    json!({"name": format!("token-{n}"), "access_policy": "team"}),
                )
            };
            let answers = join_all((0..24).map(create)).await;
            store.set_faults(Faults::default());
            assert!(
                answers
                    .iter()
                    .all(|answer| matches!(answer.status, 200 | 503))
            );
            let tokens: Vec<_> = answers
                .iter()
                .filter_map(|answer| answer.body["token"].as_str())
                .collect();
            assert!(tokens.len() >= 8, "{}", tokens.len());
            for (token, replica) in tokens.iter().zip(replicas.iter().cycle()) {
                assert_eq!(statuses(replica, token).await, [200, 200]);
            }
        });
    }
}

#[test]
fn the_object_is_rewritten_daily_and_a_later_format_never() {
    simulate(5, async |store, folder| {
        let _replica = Replica::first(folder, "store: {poll_interval: 10m}").await;
        sleep(25 * 3600 * SECOND).await;
        let document: Value = serde_json::from_slice(&store.objects()[KEY]).unwrap();
        assert_eq!(document["revision"], 2);
        store.insert(KEY, r#"{"format": 2}"#);
        assert!(command::init(&config(folder, ""), true).await.is_err());
        assert_eq!(store.objects()[KEY], r#"{"format": 2}"#);
    });
}

#[test]
fn a_failed_write_to_a_file_was_certainly_not_made() {
    simulate(6, async |store, folder| {
        let replica = Replica::first(folder, "store: {backend: file, path: /unused}").await;
        inject(&store, Operation::Put, Effect::Refused, u64::MAX);
        let answer = replica
            .call("POST", "tenants", "", json!({"name": "a"}))
            .await;
        let message = answer.body["message"].as_str().unwrap();
        assert!(
            answer.status == 503 && message.ends_with("was not made"),
            "{message}"
        );
    });
}
