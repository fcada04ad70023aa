//! What is in force: stored formats, other processes, outages, the overrides file.

use std::time::Duration;

use futures_util::future::join;
use serde_json::{Value, json};
use vivace_overrides::limits::{OBJECT_BYTES, TOTAL_BYTES};
use vivace_shards::testing::on_shard;
use vivace_shards::time::{sleep, timeout};
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};
use vivace_testkit::PATIENCE;

use crate::support::{Frontend, KEY, POLL, SIMULATED, simulate};

const COPY: &str = r#"{"forwarders": ["copy"]}"#;

fn inject(store: &SimStore, operation: Operation, effect: Effect, times: u64) {
    store.inject(Fault::new(operation, "", effect, times));
}

#[test]
fn stored_formats_are_read_and_written() {
    const WRITTEN: &str = include_str!("../fixtures/overrides-1.json");
    const DELETED: &str = include_str!("../fixtures/deleted-1.json");
    simulate(1, async |store| {
        store.insert(
            "overrides/tempo/overrides.json",
            include_str!("../fixtures/tempo.json"),
        );
        store.insert("overrides/gone/overrides.json", DELETED);
        store.insert("overrides/a/notes.txt", "no document");
        store.insert(KEY, WRITTEN);
        let own = Frontend::start();
        own.overrides.until_loaded().await;
        assert_eq!(
            Vec::from_iter(own.overrides.documents().into_keys()),
            ["a", "tempo"]
        );
        let tempo = own.in_force("tempo");
        assert_eq!(tempo.cost_attribution.dimensions["service.name"], "service");
        assert_eq!(
            tempo
                .metrics_generator
                .processor
                .span_metrics
                .filter_policies
                .len(),
            1
        );
        let etag = own.send("tempo", "GET", "", "").await.etag;
        assert_eq!(own.send("tempo", "POST", &etag, "{}").await.status, 200);
        assert_eq!(own.send("gone", "GET", "", "").await.status, 404);

        let without_revision = |object: &[u8]| {
            let mut value: Value = serde_json::from_slice(object).unwrap();
            assert!(value["vivace"]["revision"].take().is_string());
            value["vivace"].as_object_mut().unwrap().remove("earlier");
            value
        };
        let etag = own.patch("{}").await.etag;
        assert_eq!(
            without_revision(&store.objects()[KEY]),
            without_revision(WRITTEN.as_bytes())
        );
        own.delete(&etag).await;
        assert_eq!(
            without_revision(&store.objects()[KEY]),
            without_revision(DELETED.as_bytes())
        );
    });
}

#[test]
fn other_processes_follow_and_keep_the_last_state_through_an_outage() {
    simulate(1, async |store| {
        let (writer, other) = (Frontend::start(), Frontend::start());
        let enabled = |own: &Frontend| own.limits.any(|one| !one.limits.forwarders.is_empty());
        other.overrides.until_loaded().await;
        let etag = writer.post("0", COPY).await.etag;
        assert!(enabled(&writer) && !enabled(&other));
        sleep(POLL).await;
        assert_eq!(other.in_force("a").forwarders, ["copy"]);

        for operation in [Operation::Get, Operation::List] {
            inject(&store, operation, Effect::Refused, u64::MAX);
            sleep(3 * POLL).await;
            assert!(enabled(&other));
            assert_eq!(writer.get().await.status, 503);
            assert_eq!(writer.delete(&etag).await.status, 503);
        }
        let started_meanwhile = Frontend::start();
        sleep(POLL).await;
        store.heal();
        sleep(POLL).await;
        assert!(enabled(&started_meanwhile));

        writer.delete(&etag).await;
        sleep(POLL).await;
        assert!(!enabled(&writer) && !enabled(&other));
        writer.post("0", COPY).await;
        sleep(POLL).await;
        // As Tempo deletes.
        assert!(enabled(&other) && store.remove(KEY));
        sleep(POLL).await;
        assert!(!enabled(&writer) && !enabled(&other));
    });
}

#[test]
fn a_slow_poll_does_not_undo_a_write() {
    simulate(1, async |store| {
        store.insert(KEY, "{}");
        store.insert("overrides/slow/overrides.json", "{}");
        store.inject(Fault::new(Operation::Get, "slow", Effect::Late(POLL), 1));
        let own = Frontend::start();
        sleep(POLL / 2).await;
        own.patch(COPY).await;
        own.overrides.until_loaded().await;
        assert_eq!(own.in_force("a").forwarders, ["copy"]);
    });
}

#[test]
fn a_write_that_meets_its_own_first_attempt_succeeds() {
    simulate(1, async |store| {
        let own = Frontend::start();
        let mut etag = "0".to_owned();
        for _ in 0..4 {
            inject(&store, Operation::Put, Effect::Repeated, 1);
            let answer = own.post(&etag, COPY).await;
            assert_eq!(answer.status, 200);
            etag = answer.etag;
        }
        assert_eq!(own.get().await.etag, etag);
    });
}

#[test]
fn a_write_that_another_has_replaced_before_its_retry_is_not_applied_again() {
    let interval = |text| json!({"metrics_generator": {"collection_interval": text}});
    for (method, etag) in [("PATCH", ""), ("POST", "0")] {
        simulate(1, async move |store| {
            let (own, other) = (Frontend::start(), Frontend::start());
            own.overrides.until_loaded().await;
            other.overrides.until_loaded().await;
            // The write is stored, its repetition is rejected, and reading it back takes a while.
            store.inject(Fault::new(Operation::Put, KEY, Effect::Repeated, 1));
            let late = Effect::Late(Duration::from_secs(2));
            store.inject(Fault::new(Operation::Get, KEY, late, 2));
            let replace = async {
                while !store.objects().contains_key(KEY) {
                    sleep(Duration::from_millis(1)).await;
                }
                other.patch(interval("40s")).await
            };
            let first = own.send("a", method, etag, interval("20s"));
            let (first, second) = join(first, replace).await;
            assert_eq!((first.status, second.status), (200, 200), "{method}");
            let stored = own.get().await;
            assert_eq!(stored.etag, second.etag);
            let stored = &stored.json()["metrics_generator"];
            assert_eq!(stored["collection_interval"], "40s");
        });
    }
}

#[test]
fn an_unusable_object_harms_only_its_tenant_and_can_be_replaced() {
    simulate(1, async |store| {
        let own = Frontend::start();
        own.post("0", COPY).await;
        let large = format!("{{}}{}", " ".repeat(OBJECT_BYTES));
        let damaged = [
            "{",
            "",
            r#"{"forwarders": 1}"#,
            r#"{"vivace": {"format": 2}}"#,
            &large,
        ];
        for (index, object) in damaged.into_iter().enumerate() {
            store.insert(KEY, object.to_owned());
            store.insert(&format!("overrides/b{index}/overrides.json"), COPY);
            sleep(POLL).await;
            assert_eq!(own.in_force("a").forwarders, ["copy"]);
            assert_eq!(own.in_force(&format!("b{index}")).forwarders, ["copy"]);
            assert_eq!(own.patch("{}").await.status, 500);
            let refused = own.get().await;
            let (_, etag) = refused.text.split_once("If-Match: ").unwrap();
            assert_eq!(own.post(etag.trim(), COPY).await.status, 200);
        }
    });
}

#[test]
fn all_documents_together_are_bounded() {
    simulate(1, async |store| {
        let full = format!("{COPY}{}", " ".repeat(OBJECT_BYTES - COPY.len()));
        let (full, fitting) = (bytes::Bytes::from(full), TOTAL_BYTES / OBJECT_BYTES);
        for index in 0..=fitting {
            store.insert(
                &format!("overrides/t{index:03}/overrides.json"),
                full.clone(),
            );
        }
        let own = Frontend::start();
        own.overrides.until_loaded().await;
        assert_eq!(own.overrides.documents().len(), fitting);
        assert_eq!(own.post("0", COPY).await.status, 507);
        assert_eq!(own.send("t000", "PATCH", "", "{}").await.status, 200);
        assert_eq!(own.post("0", COPY).await.status, 200);
    });
}

#[test]
fn user_values_win_over_the_file_which_wins_over_the_defaults() {
    on_shard(async || {
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("overrides.yaml");
        let write = |series: u32| {
            let text = format!(
                "overrides:\n  a:\n    cost_attribution: {{dimensions: {{old: ''}}}}\n    metrics_generator: {{processors: [span-metrics], collection_interval: 20s, max_active_series: {series}}}\n  '*': {{}}\n"
            );
            let new = folder.path().join("new");
            std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, &file))
        };
        write(5)?;
        let client = SIMULATED.replace("/y", &folder.path().display().to_string());
        let own = Frontend::with(
            &format!("{client}, api: {{check_for_conflicting_runtime_overrides: true}}"),
            &format!(
                "per_tenant_override_config: {}, per_tenant_override_period: 100ms",
                file.display()
            ),
        );
        let body = json!({"cost_attribution": {"dimensions": {"new": ""}}, "metrics_generator": {"processors": []}});
        for refused in [own.post("0", &body).await, own.patch(&body).await] {
            assert!(
                refused.status == 400
                    && refused.text.starts_with("tenant has conflicting overrides"),
                "{refused:?}"
            );
        }
        assert_eq!(own.send("b", "POST", "0", &body).await.status, 200);
        let skipping = "POST ?skip-conflicting-overrides-check=true";
        assert_eq!(own.send("a", skipping, "0", &body).await.status, 200);
        let merged = own.send("a", "GET ?scope=merged", "", "").await.json();
        assert_eq!(merged["metrics_generator"]["collection_interval"], "20s");
        assert_eq!(merged["cost_attribution"], body["cost_attribution"]);

        write(7)?;
        let reloaded = async {
            while own.in_force("a").metrics_generator.max_active_series != 7 {
                sleep(POLL / 100).await;
            }
        };
        timeout(PATIENCE, reloaded).await?;
        assert!(own.in_force("a").metrics_generator.processors.is_empty());
        assert_eq!(own.delete("*").await.status, 200);
        assert_eq!(
            own.in_force("a").metrics_generator.processors,
            ["span-metrics"]
        );
        Ok(())
    });
}
