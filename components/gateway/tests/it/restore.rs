//! An object that goes back in time takes no token away, unless an operator says so.

use std::fs;
use std::path::Path;

use serde_json::json;
use vivace_access::Document;
use vivace_gateway::command;
use vivace_shards::time::sleep;

use crate::store::statuses;
use crate::support::{KEY, POLL, Replica, config, simulate, unknown_token};

fn copies(folder: &Path) -> Vec<Document> {
    let files = fs::read_dir(folder.join("wal/gateway")).unwrap();
    let read = files.map(|file| Document::parse(&fs::read(file.unwrap().path()).unwrap()).unwrap());
    let mut copies: Vec<_> = read.collect();
    copies.sort_by_key(|copy| copy.revision);
    copies
}

#[test]
fn an_init_after_a_deletion_destroys_neither_tokens_nor_copies() {
    for keys in ["", "store: {backend: file, path: /unused}"] {
        simulate(1, async move |store, folder| {
            let mut replica = Replica::first(folder, keys).await;
            let token = replica.token("team", json!({})).await;
            sleep(POLL).await;
            let saved = copies(folder);
            store.remove(KEY);
            let refused = command::init(&config(folder, keys), false).await;
            assert!(refused.is_err_and(|error| error.to_string().contains("gateway restore")));

            // A new pod has no copy. The new object may even overtake the old one.
            let elsewhere = config(&folder.join("new"), keys);
            for additional in [false, true, true, true, true] {
                let admin = command::init(&elsewhere, additional).await.unwrap();
                sleep(2 * POLL).await;
                assert_eq!(statuses(&replica, &token).await, [200, 200]);
                assert_eq!(statuses(&replica, admin.reveal()).await, [503, 503]);
                assert_eq!(copies(folder), saved);
                drop(replica);
                replica = Replica::start(folder, keys, "");
                replica.gateway.ready().await;
                assert_eq!(statuses(&replica, &token).await, [200, 200]);
            }

            let new = Replica::start(&folder.join("new"), keys, "");
            new.gateway.ready().await;
            command::restore(&elsewhere, saved.first().cloned())
                .await
                .unwrap();
            sleep(POLL).await;
            for replica in [&replica, &new] {
                assert_eq!(statuses(replica, &token).await, [200, 200]);
                assert_eq!(statuses(replica, &unknown_token()).await, [401, 401]);
            }
        });
    }
}

#[test]
fn an_older_backup_applies_once_it_is_confirmed_and_the_newer_copy_stays() {
    for (keys, needs_command) in [("", true), ("store: {backend: file, path: /unused}", false)] {
        simulate(2, async move |store, folder| {
            let replica = Replica::first(folder, keys).await;
            let old = replica.token("old", json!({})).await;
            let backup = store.objects()[KEY].clone();
            let new = replica.token("new", json!({})).await;
            sleep(POLL).await;
            let saved = copies(folder);
            store.insert(KEY, backup);
            sleep(2 * POLL).await;
            if needs_command {
                assert_eq!(statuses(&replica, &new).await, [200, 200]);
                let change = replica
                    .call("POST", "tenants", "", json!({"name": "a"}))
                    .await;
                assert!(change.status == 503 && change.body.to_string().contains("is older than"));
                command::restore(&config(&folder.join("laptop"), keys), None)
                    .await
                    .unwrap();
                sleep(POLL).await;
            }
            assert_eq!(statuses(&replica, &old).await, [200, 200]);
            assert_eq!(statuses(&replica, &new).await, [401, 401]);
            replica.create("tenants", json!({"name": "a"})).await;
            sleep(POLL).await;
            let kept = copies(folder);
            assert!(kept.len() == 2 && kept.contains(&saved[0]), "{kept:?}");
        });
    }
}

#[test]
fn a_reset_starts_over() {
    simulate(3, async |store, folder| {
        let mut replica = Replica::first(folder, "").await;
        let token = replica.token("team", json!({})).await;
        sleep(POLL).await;
        store.remove(KEY);
        assert!(command::restore(&config(folder, ""), None).await.is_err());
        let admin = command::reset(&config(folder, "")).await.unwrap();
        replica.admin = admin.reveal().to_owned();
        replica.create("tenants", json!({"name": "a"})).await;
        assert_eq!(statuses(&replica, &token).await, [401, 401]);
    });
}
