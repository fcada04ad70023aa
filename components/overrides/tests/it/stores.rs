//! The same requests and concurrent writers on a local folder, S3 (moto), GCS (fake-gcs-server), Azure (Azurite) and the simulated store.

use std::path::Path;
use std::process::{Command, Stdio};

use futures_util::future::{join, join_all};
use serde_json::{Value, json};
use vivace_shards::testing::on_shard;
use vivace_testkit::{Process, Result, Tool, free_address, installed, seeds, servers};

use crate::support::{Frontend, SIMULATED, simulate};

const MISMATCH: (u16, &str) = (412, "version does not match");
/// The key that every Azurite has.
const AZURE_KEY: &str =
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

async fn versions(one: &Frontend, other: &Frontend) {
    let body =
        json!({"metrics_generator": {"disable_collection": false, "processors": ["span-metrics"]}});
    assert_eq!(one.get().await.outcome(), (404, ""));
    assert_eq!(
        one.post("", &body).await.outcome(),
        (428, "must specify If-Match header")
    );
    assert_eq!(one.post("abc", &body).await.outcome(), MISMATCH);
    assert_eq!(one.post("*", &body).await.outcome(), MISMATCH);
    assert_eq!(one.delete("0").await.status, 404);
    let first = one.post("0", &body).await;
    assert_eq!(first.outcome(), (200, ""));
    let read = other.get().await;
    assert_eq!(read.etag, first.etag);
    assert_eq!(
        read.json()["metrics_generator"]["disable_collection"],
        false
    );
    assert_eq!(other.post("0", &body).await.outcome(), MISMATCH);
    assert_eq!(other.send("b", "GET", "", "").await.status, 404);

    // The same content is another version.
    let second = other.post(&first.etag, &body).await;
    assert_eq!(second.status, 200);
    assert_ne!(second.etag, first.etag);
    assert_eq!(one.post(&first.etag, "{}").await.outcome(), MISMATCH);
    let third = one.post(second.etag.trim_matches('"'), "{}").await;
    assert_eq!(
        other.get().await.json()["metrics_generator"].get("processors"),
        None
    );

    assert_eq!(one.delete("").await.status, 428);
    assert_eq!(one.delete(&second.etag).await.outcome(), MISMATCH);
    assert_eq!(one.get().await.etag, third.etag);
    assert_eq!(
        other.delete(&format!("W/{}", third.etag)).await.outcome(),
        (200, "")
    );
    assert_eq!(one.get().await.status, 404);
    assert_eq!(one.post(&third.etag, "{}").await.outcome(), MISMATCH);
}

async fn races(frontends: [&Frontend; 2]) {
    let writers = || (0..4).map(|writer| (writer, frontends[writer % 2]));
    // Of writers with the same version and the same body, one wins: after a deletion, and on a document.
    let mut etag = "0".to_owned();
    for _ in 0..2 {
        let answers = join_all(writers().map(|(_, own)| own.post(&etag, "{}"))).await;
        let mut statuses: Vec<u16> = answers.iter().map(|answer| answer.status).collect();
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 412, 412, 412], "{answers:?}");
        etag = frontends[0].get().await.etag;
        assert!(answers.iter().any(|answer| answer.etag == etag));
    }
    let (deleted, replaced) =
        join(frontends[0].delete(&etag), frontends[1].post(&etag, "{}")).await;
    let outcome = (
        deleted.status,
        replaced.status,
        frontends[0].get().await.status,
    );
    assert!(
        matches!(outcome, (200, 412, 404) | (412, 200, 200)),
        "{outcome:?}"
    );

    // No patch is lost, also where there is no object yet.
    let patch = |(writer, own): (usize, _)| {
        let body = json!({"cost_attribution": {"dimensions": {format!("key{writer}"): ""}}});
        Frontend::send(own, "patched", "PATCH", "", body)
    };
    let answers = join_all(writers().map(patch)).await;
    assert!(
        answers.iter().all(|answer| answer.status == 200),
        "{answers:?}"
    );
    let stored: Value = frontends[1].send("patched", "GET", "", "").await.json();
    let expected = json!({"key0": "", "key1": "", "key2": "", "key3": ""});
    assert_eq!(stored["cost_attribution"]["dimensions"], expected);
}

async fn suite(client: &str) -> Result {
    let (one, other) = (Frontend::with(client, ""), Frontend::with(client, ""));
    versions(&one, &other).await;
    races([&one, &other]).await;
    let late = Frontend::with(client, "");
    late.overrides.until_loaded().await;
    assert_eq!(
        late.in_force("patched").cost_attribution.dimensions.len(),
        4
    );
    Ok(())
}

fn run(client: String) {
    on_shard(move || {
        let client = format!("client: {{{client}}}");
        async move { suite(&client).await }
    });
}

fn serve(program: impl AsRef<std::ffi::OsStr>, script: &str) -> Command {
    let scripts =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../components/storage/tests/servers");
    let mut command = Command::new(program);
    command
        .arg(scripts.join(script))
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

#[test]
fn simulated() {
    for seed in seeds(10) {
        simulate(seed, async |_| suite(SIMULATED).await.unwrap());
    }
}

#[test]
fn local() -> Result {
    let folder = tempfile::tempdir()?;
    run(format!(
        "backend: local, local: {{path: {}/new}}",
        folder.path().display()
    ));
    Ok(())
}

#[test]
fn s3() -> Result {
    let Some(folder) = installed(Tool::Stores) else {
        return Ok(());
    };
    let address = free_address()?;
    let _server = Process::serve(&mut servers::s3(&folder, address, 0), address)?;
    run(format!(
        "backend: s3, s3: {{bucket: traces, prefix: some/where, endpoint: '{address}', insecure: true, region: us-east-1, access_key: access, secret_key: secret}}"
    ));
    Ok(())
}

#[test]
fn gcs() -> Result {
    let Some(folder) = installed(Tool::Stores) else {
        return Ok(());
    };
    let (address, data) = (
        free_address()?,
        [tempfile::tempdir()?, tempfile::tempdir()?],
    );
    let mut command = serve(folder.join("python/bin/python"), "gcs.py");
    command
        .args([&address.port().to_string(), "0"])
        .args(data.iter().map(|one| one.path()));
    let _server = Process::serve(&mut command, address)?;
    run(format!(
        "backend: gcs, gcs: {{bucket_name: traces, endpoint: 'http://{address}/storage/v1/', insecure: true}}"
    ));
    Ok(())
}

#[test]
fn azure() -> Result {
    let Some(folder) = installed(Tool::Stores) else {
        return Ok(());
    };
    let address = free_address()?;
    let mut command = serve("node", "azure.mjs");
    command
        .arg(folder.join("node/node_modules/azurite"))
        .args([&address.port().to_string(), "1"]);
    let _server = Process::serve(&mut command, address)?;
    run(format!(
        "backend: azure, azure: {{container_name: traces, storage_account_name: devstoreaccount1, storage_account_key: '{AZURE_KEY}', endpoint_suffix: '{address}'}}"
    ));
    Ok(())
}
