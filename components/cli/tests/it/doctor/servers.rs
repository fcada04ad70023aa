//! The whole command, against real directories, an S3 server and Kafka.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use serde_json::Value;
use vivace_cli::doctor::ServerSetup;
use vivace_config::Source;
use vivace_kafka::testing::{Cluster, Setup};
use vivace_kafka::{CommittedOffset, Kafka};
use vivace_shards::side;
use vivace_storage::Storage;
use vivace_testkit::{Process, Result, Tool, eventually, free_address, installed, servers};

fn load(
    invocation: &vivace_config::Invocation,
    text: &str,
) -> std::result::Result<vivace_config::Loaded, String> {
    let name = "vivace.yaml";
    vivace_config::load(invocation, Some(Source { name, text }), &|_| None)
        .map_err(|error| error.to_string())
}

/// The exit code, and what was printed.
fn doctor(arguments: &str, yaml: &str) -> (u8, String) {
    let server = ServerSetup {
        load: &|invocation| load(&invocation, yaml),
        shards: crate::doctor::shards,
    };
    let arguments: Vec<_> = arguments.split_whitespace().map(str::to_owned).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = vivace_cli::doctor::run(&arguments, &server, &mut out, &mut err);
    (
        code,
        String::from_utf8_lossy(&[out, err].concat()).into_owned(),
    )
}

fn assert_says(result: &(u8, String), code: u8, parts: &[&str]) {
    let has_all = parts.iter().all(|part| result.1.contains(part));
    assert!(
        result.0 == code && has_all,
        "{code} {parts:?}: {}\n{}",
        result.0,
        result.1
    );
}

fn s3(address: impl std::fmt::Display, bucket: &str) -> String {
    format!(
        "backend_worker: {{backend_scheduler_addr: 'scheduler:9095'}}
storage: {{trace: {{backend: s3, s3: {{bucket: {bucket}, endpoint: '{address}', insecure: true, access_key: access, secret_key: secret}}}}}}\n"
    )
}

#[test]
fn the_command_line() {
    assert_says(&doctor("--help", ""), 0, &["Usage: vivace doctor"]);
    assert_says(&doctor("--jsn", ""), 2, &["not defined: --jsn"]);
    assert_says(&doctor("--timeout 5", ""), 2, &["such as 30s"]);
    assert_says(
        &doctor("", "shard: 1"),
        1,
        &["FAIL  configuration", "did you mean `shards`", "io_uring"],
    );
}

#[test]
fn directories_are_checked_and_left_as_they_were() -> Result {
    let folder = tempfile::tempdir()?;
    let (data, blocks) = (folder.path().display(), folder.path().join("blocks"));
    let yaml = format!(
        "shards: 1024
backend_scheduler: {{local_work_path: {data}/work}}
storage: {{trace: {{backend: local, wal: {{path: {data}/wal}}, local: {{path: {data}/blocks}}}}}}"
    );
    assert_says(
        &doctor("", &yaml),
        0,
        &[
            "ingest-log (ingest_log.embedded.path): fsync p50",
            "does not exist yet",
        ],
    );
    assert_eq!(std::fs::read_dir(&folder)?.count(), 0);
    std::fs::create_dir(&blocks)?;
    assert_says(
        &doctor("--strict", &yaml),
        1,
        &["WARN  shards", "delete works", "failures: 0"],
    );
    assert_eq!(std::fs::read_dir(&blocks)?.count(), 0);

    std::fs::write(folder.path().join("wal"), "")?;
    let (code, text) = doctor("--json", &yaml);
    let report: Value = serde_json::from_str(&text)?;
    assert_eq!(
        (code, &report["status"], &report["target"]),
        (1, &"failure".into(), &"all".into())
    );
    let findings = report["findings"].as_array().ok_or("no findings")?;
    let failed = findings
        .iter()
        .find(|one| one["status"] == "failure")
        .ok_or("none has failed")?;
    assert_eq!(failed["check"], "disk");
    assert!(failed["fix"]["kubernetes"].is_string(), "{failed}");
    Ok(())
}

#[test]
fn an_s3_bucket_is_used_and_left_empty() -> Result {
    let Some(stores) = installed(Tool::Stores) else {
        return Ok(());
    };
    let address = free_address()?;
    let _moto = Process::serve(&mut servers::s3(&stores, address, 0), address)?;
    let yaml = s3(address, "traces");
    let storage = Storage::open(&load(&Default::default(), &yaml)?.config.storage.trace)?;
    let objects = || -> Result<_> { Ok(side::handle()?.block_on(storage.list(""))?) };
    let before = objects()?;
    let steps = [
        "list works",
        "write and read work",
        "conditional writes work",
        "within 5s of s3",
        "delete works",
    ];
    assert_says(&doctor("-target=compactor --timeout=2m", &yaml), 0, &steps);
    assert_eq!(objects()?, before);
    let missing = doctor("-target=compactor --timeout=2m", &s3(address, "missing"));
    assert_says(&missing, 1, &["list failed", "create the bucket"]);
    Ok(())
}

#[test]
fn servers_that_never_answer_fail_at_the_deadline() -> Result {
    let silent = TcpListener::bind("127.0.0.1:0")?;
    let address = silent.local_addr()?;
    let yaml = format!(
        "{}ingest: {{kafka: {{address: '{address}', topic: t}}}}",
        s3(address, "traces")
    );
    let parts = ["FAIL  bucket", "FAIL  kafka", "check ingest.kafka.address"];
    assert_says(&doctor("-target=querier --timeout=1s", &yaml), 1, &parts);
    Ok(())
}

#[test]
fn configured_peers_are_called() -> Result {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let up = listener.local_addr()?;
    let yaml = format!(
        "querier: {{frontend_worker: {{frontend_address: '{up},127.0.0.1:1'}}}}
memberlist: {{bind_addr: [127.0.0.1], join_members: ['127.0.0.1:1']}}
ingest: {{kafka: {{address: '127.0.0.1:1', topic: t}}}}
storage: {{trace: {{backend: local, local: {{path: /nonexistent}}}}}}"
    );
    let parts = [
        "advertises 127.0.0.1:7946 for gossip",
        "gossip seed at 127.0.0.1:1: nothing listens there",
        "frontend_address at 127.0.0.1:1: nothing listens there",
        &format!("frontend_address at {up}: answers"),
    ];
    assert_says(&doctor("-target=querier --timeout=4s", &yaml), 1, &parts);
    Ok(())
}

/// Allows everybody everything on the topic `t` but writing, by a `CreateAcls` request of version 1.
fn deny_write(cluster: &Cluster) -> Result {
    let acl = |operation, permission| {
        [
            b"\x02\0\x01t\x03\0\x06User:*\0\x01*",
            &[operation, permission][..],
        ]
        .concat()
    };
    let head = vec![0, 30, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 2];
    let request = [head, acl(2, 3), acl(4, 2)].concat();
    let mut stream = TcpStream::connect(cluster.address())?;
    stream.write_all(&[&u32::try_from(request.len())?.to_be_bytes()[..], &request].concat())?;
    let mut response = [0; 18];
    stream.read_exact(&mut response)?;
    assert_eq!(response[16..], [0, 0], "the error code");
    Ok(())
}

#[test]
fn kafka_is_inspected_and_not_changed() -> Result {
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
        allow.everyone.if.no.acl.found=true\n";
    let setup = Setup {
        properties: properties.to_owned(),
        ..Setup::default()
    };
    let Some(cluster) = Cluster::with(&setup)? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let (address, data) = (cluster.address(), folder.path().display());
    let check = |arguments: &str| {
        let yaml = format!(
            "ingest: {{kafka: {{address: '{address}', topic: t}}}}
live_store: {{wal: {{path: {data}}}, shutdown_marker_dir: {data}, ring: {{instance_id: live-store-3}}}}"
        );
        doctor(&format!("--timeout=2m {arguments}"), &yaml)
    };
    assert_says(
        &check("-target=distributor"),
        0,
        &["WARN  kafka", "topic t does not exist"],
    );
    let uncreated = check("-target=distributor -ingest.auto-create-topic-enabled=false");
    assert_says(&uncreated, 1, &["topic t does not exist"]);

    let kafka = Kafka::new(&cluster.config("t"))?;
    side::handle()?.block_on(kafka.open())?;
    let patience = std::time::Duration::from_secs(60);
    eventually(patience, || Ok(check("-target=distributor").0 == 0))?;
    deny_write(&cluster)?;
    eventually(patience, || {
        Ok(check("-target=distributor").1.contains("ACLs deny Write"))
    })?;
    let parts = [
        "4 partitions, replication factor 1",
        "group block-builder: offsets can be fetched",
    ];
    assert_says(&check("-target=live-store"), 0, &parts);
    let ends = side::handle()?.block_on(kafka.ends(&[0, 1, 2, 3]))?;
    assert!(ends.values().all(|end| *end == 0));

    let blocks = format!(
        "-target=querier -storage.trace.backend=local -storage.trace.local.path={data}/blocks"
    );
    assert_says(&check(&blocks), 0, &["no block builder has committed yet"]);
    let topic = side::handle()?.block_on(kafka.topic())?;
    let metadata = format!(
        r#"{{"log":{},"generation":0,"overlapEnd":0,"writer":"other","renewed":0}}"#,
        topic.key
    );
    let commits = [(
        2,
        CommittedOffset {
            offset: 7,
            metadata,
        },
    )]
    .into();
    eventually(patience, || {
        let committed = side::handle()?.block_on(kafka.commit_all("block-builder", &commits));
        Ok(committed.is_ok())
    })?;
    let parts = ["FAIL  shared bucket", "partitions {2} have stored blocks"];
    assert_says(&check(&blocks), 1, &parts);
    assert!(!folder.path().join("blocks").exists());
    Ok(())
}
