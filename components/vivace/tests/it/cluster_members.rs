//! What processes of a cluster are to each other: front ends beside each other, certificates, a live store that is behind.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use opentelemetry_proto::tonic::trace::v1::Span;
use vivace_protocol::internal::{Caller, LiveData, LiveRange, Request, wire};
use vivace_shards::Class;
use vivace_shards::grpc::Code;
use vivace_shards::peer::{Connection, ConnectionOptions, RemoteError};
use vivace_shards::testing::on_shard;
use vivace_shards::tls::{Client, ClientKeys};
use vivace_testkit::eventually;

use crate::common::{self, Result, Server, export_request, json_request, list, with_params};
use crate::load::{Ledger, Load, PAUSE, SHAPE, check, unix_nanos};
use crate::support::cluster::{Certificates, Cluster, Size};
use crate::support::recorded::LIKE_RECORDED;

/// Whichever front end is asked, while all processes want certificates of each other.
#[test]
fn front_ends_answer_alike_and_strangers_get_nothing() -> Result {
    let size = Size {
        frontends: 2,
        distributors: 2,
        ..Size::SMALL
    };
    let certificates = Certificates::new()?;
    let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| certificates.path(name));
    let limit = "overrides: {defaults: {ingestion: {rate_strategy: global, rate_limit_bytes: 3000001, burst_size_bytes: 500000}}}\n";
    let extra = format!("{LIKE_RECORDED}{limit}stream_over_http_enabled: true\n");
    let Some(mut cluster) = Cluster::start_with(size, &extra, Some(certificates))? else {
        return Ok(());
    };
    // Each of two distributors has half of the limit.
    eventually(Duration::from_secs(60), || {
        let answer = cluster.face.post_otlp(&larger_than(500_000))?;
        Ok(answer.status == 429 && answer.text().contains("(local: 1500001 bytes/s"))
    })?;
    let load = Load::with_pause(&cluster.face, 1, 3, SHAPE, PAUSE);
    load.wait_for_answer()?;
    let ledger = load.stop()?;
    let names = ["query-frontend", "query-frontend-1"];
    let answers = |cluster: &mut Cluster, name: &str| -> Result {
        [cluster.face.http, cluster.face.grpc] = cluster.ports(name)?;
        let found = check(&cluster.face, &ledger).and_then(|()| searched(&cluster.face, &ledger));
        Ok(found.map_err(|error| format!("{name}: {error}\n{}", cluster.logs()))?)
    };
    for name in names {
        answers(&mut cluster, name)?;
    }
    cluster.wait_for_blocks()?;
    for name in names {
        answers(&mut cluster, name)?;
    }

    let member = Client::new(&ClientKeys {
        cert_path: &cert,
        key_path: &key,
        ca_path: &ca,
        ..ClientKeys::default()
    })?;
    let stranger = Client::new(&ClientKeys {
        ca_path: &ca,
        ..ClientKeys::default()
    })?;
    for name in ["querier-0", "live-store-zone-a-0"] {
        let [http, grpc] = cluster.ports(name)?;
        // What it says to an empty message is an answer, too.
        assert_eq!(code(grpc, Some(&member))?, Some(Code::InvalidArgument));
        assert_eq!(code(grpc, Some(&stranger))?, Some(Code::Unavailable));
        assert_eq!(code(grpc, None)?, Some(Code::Unavailable));
        assert_eq!(code(http, None)?, Some(Code::PermissionDenied));
    }

    // Queriers follow the rings too.
    let page = format!(
        "http://127.0.0.1:{}/live-store/ring",
        cluster.ports("querier-0")?[0]
    );
    eventually(Duration::from_secs(60), || {
        let ring = common::send("GET", &page, &[])?;
        Ok(ring.status == 200 && ring.text().contains("live-store-zone-a-0"))
    })?;

    // The other one goes on when one is gone.
    cluster.kill(names[0])?;
    answers(&mut cluster, names[1])
}

/// A search finds all traces.
fn searched(server: &Server, ledger: &Ledger) -> Result {
    let now = unix_nanos() / 1_000_000_000;
    let (start, end) = ((now - 3600).to_string(), (now + 60).to_string());
    let params = [
        ("q", "{}"),
        ("limit", "10000"),
        ("start", &start),
        ("end", &end),
    ];
    let answer = server.get(&with_params("/api/search", &params))?;
    let found = list(&answer.json()?["traces"]).len();
    match found == ledger.sent.len() {
        true => Ok(()),
        false => Err(format!("{found} of {} traces: {}", ledger.sent.len(), answer.text()).into()),
    }
}

/// A request with one large span.
fn larger_than(bytes: usize) -> Vec<u8> {
    let span = Span {
        trace_id: vec![1; 16],
        span_id: vec![1; 8],
        name: "x".repeat(bytes),
        ..Span::default()
    };
    export_request(vec![span])
}

/// How a process refuses an empty message. None: it is not reached.
fn code(port: u16, tls: Option<&Client>) -> Result<Option<Code>> {
    let tls = tls.cloned();
    let (tell, told) = std::sync::mpsc::channel();
    on_shard(move || {
        let (tls, tell) = (tls.clone(), tell.clone());
        async move {
            let address = ([127, 0, 0, 1], port).into();
            let options = ConnectionOptions {
                tls: tls.map(|tls| (tls.config.clone(), tls.name_at([127, 0, 0, 1].into()))),
                ..ConnectionOptions::new(Class::Query)
            };
            let answer = Connection::new(address, options).ask(Bytes::new()).await;
            Ok(tell.send(answer)?)
        }
    });
    match told.recv()? {
        Ok(answer) => Err(format!("{answer:?} to an empty message").into()),
        Err(RemoteError::Failed { status, .. }) => Ok(Some(status.code)),
        Err(_) => Ok(None),
    }
}

/// A live store that does not have what others know says so, or answers with what it has.
#[test]
fn a_live_store_that_lags() -> Result {
    let Some(mut cluster) = Cluster::start(Size::SMALL, "")? else {
        return Ok(());
    };
    let [strict, lenient] = ["live-store-zone-a-0", "live-store-zone-b-0"];
    cluster.stop(lenient)?;
    let lag = "live_store:\n  fail_on_high_lag: false\n  readiness_target_lag: 1s\n";
    cluster.change_config(lenient, "live_store:\n", lag)?;
    cluster.start_again(lenient)?;
    let kafka = cluster.kafka.config("spans");
    let (tell, told) = std::sync::mpsc::channel();
    let ports = [cluster.ports(strict)?[1], cluster.ports(lenient)?[1]];
    on_shard(move || {
        let (kafka, tell) = (vivace_kafka::Kafka::new(&kafka), tell.clone());
        async move {
            let live = LiveData {
                log: kafka?.open().await?.id,
                ranges: vec![LiveRange {
                    partition: 0,
                    from: 0,
                    to: 1000,
                }],
            };
            let request = wire::encode_request(&Request::ListLive {
                caller: Caller::unrestricted("single-tenant"),
                live,
            })?;
            for port in ports {
                let options = ConnectionOptions::new(Class::Query);
                let peer = Connection::new(([127, 0, 0, 1], port).into(), options);
                tell.send(peer.ask(request.clone()).await)?;
            }
            Ok(())
        }
    });
    let refused = told
        .recv()?
        .err()
        .ok_or("an answer without what is missing")?;
    let refused = refused.to_string();
    assert!(
        refused.contains("cannot guarantee complete results"),
        "{refused}"
    );
    let counted = "tempo_live_store_lagged_requests_total{route=\"/tempopb.Querier/SearchRecent\"}";
    assert_eq!(cluster.metric(strict, counted)?, Some(1.0));
    let (ids, gaps) = wire::split_gaps(&told.recv()??)?;
    assert!(wire::decode_ids(&ids)?.is_empty() && gaps.has_live_data());
    assert_eq!(cluster.metric(lenient, counted)?, Some(0.0));
    assert_eq!(
        cluster.metric(lenient, "tempo_live_store_ready")?,
        Some(1.0)
    );
    Ok(())
}

/// A topic that grows, and an operator who takes the partition away again, while somebody writes and reads.
#[test]
fn a_partition_comes_and_goes() -> Result {
    let size = Size {
        stay: Duration::from_secs(20),
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, "")? else {
        return Ok(());
    };
    let load = Load::with_pause(&cluster.face, 1, 5, SHAPE, PAUSE);
    load.wait_for_answer()?;
    cluster.add_partition()?;
    let end = "vivace_ingest_log_end_offset{partition=\"1\"}";
    eventually(Duration::from_secs(60), || {
        let taken = cluster.metric("live-store-zone-a-1", end)?;
        Ok(taken.is_some_and(|records| records > 10.0))
    })?;
    cluster.take_partition_away()?;
    let ledger = load.stop()?;
    assert_eq!(ledger.refused_requests, 0);
    let whole = |cluster: &Cluster| {
        let found = check(&cluster.face, &ledger).and_then(|()| searched(&cluster.face, &ledger));
        found.map_err(|error| format!("{error}\n{}", cluster.logs()))
    };
    whole(&cluster)?;
    cluster.wait_for_blocks()?;
    Ok(whole(&cluster)?)
}

/// Without a block builder, only Kafka and the one live store have the spans.
#[test]
fn a_damaged_copy_is_consumed_again() -> Result {
    let size = Size {
        zones: 1,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, "")? else {
        return Ok(());
    };
    let live_store = "live-store-zone-a-0";
    assert_eq!(cluster.page(live_store, "/status/backendscheduler")?.0, 503);
    cluster.stop("block-builder-0")?;
    let load = Load::with_pause(&cluster.face, 1, 5, SHAPE, PAUSE);
    let end = "vivace_ingest_log_end_offset{partition=\"0\"}";
    eventually(Duration::from_secs(60), || {
        Ok(cluster.metric(live_store, end)? > Some(10.0))
    })?;
    let ledger = load.stop()?;
    searched(&cluster.face, &ledger)?;
    let first_in = |folder: &Path, prefix: &str| -> Result<PathBuf> {
        let mut entries = fs::read_dir(folder)?.flatten();
        let found = entries.find(|one| one.file_name().to_string_lossy().starts_with(prefix));
        Ok(found.ok_or(prefix)?.path())
    };
    for is_meta in [false, true] {
        cluster.stop(live_store)?;
        let copy = first_in(&cluster.blocks().with_file_name(live_store), "kafka-")?;
        if is_meta {
            fs::write(copy.join("log.meta"), "")?;
        } else {
            let segment = first_in(&copy.join("partition-00000"), "segment-")?;
            File::options()
                .write(true)
                .open(segment)?
                .write_all_at(&[0x55; 64], 9000)?;
        }
        cluster.start_again(live_store)?;
        eventually(Duration::from_secs(60), || {
            let found =
                check(&cluster.face, &ledger).and_then(|()| searched(&cluster.face, &ledger));
            Ok(found.is_ok())
        })?;
    }
    Ok(())
}

/// A block loses its bloom filter, then its rows; then all live stores are killed.
#[test]
fn what_cannot_be_read_is_named_and_the_rest_is_answered() -> Result {
    let size = Size {
        frontends: 2,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, "")? else {
        return Ok(());
    };
    cluster.stop("query-frontend-1")?;
    let lag = "live_store:\n  fail_on_high_lag: false\n";
    cluster.change_config("query-frontend-1", "live_store:\n", lag)?;
    cluster.start_again("query-frontend-1")?;
    let (strict, lenient) = (cluster.face.http, cluster.ports("query-frontend-1")?[0]);
    let trace = "a0000000000000000000000000000001";
    let send = |server: &Server, span: u8| {
        let start = unix_nanos();
        let span = serde_json::json!({
            "traceId": trace, "spanId": format!("{span:016x}"), "name": "n",
            "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 1000).to_string(),
        });
        let request = json_request(&span);
        let body = serde_json::to_vec(&request)?;
        eventually(Duration::from_secs(60), || {
            let headers = [("content-type", "application/json")];
            Ok(server.post("/v1/traces", &body, &headers)?.status == 200)
        })
    };
    let says = |port: u16, path: &str, status: u16, parts: &[&str]| {
        let mut last = String::new();
        let said = eventually(Duration::from_secs(30), || {
            let answer = common::send("GET", &format!("http://127.0.0.1:{port}{path}"), &[])?;
            last = format!("{path}: {} {}", answer.status, answer.text());
            Ok(answer.status == status && parts.iter().all(|part| last.contains(part)))
        });
        said.map_err(|_| last)
    };
    let (lookup, search) = (format!("/api/v2/traces/{trace}"), "/api/search?q=%7B%7D");
    send(&cluster.face, 1)?;
    cluster.wait_for_blocks()?;
    says(strict, search, 200, &[trace, "totalBlocks"])?;
    let executed = "tempo_querier_worker_request_executed_total";
    let searches = "tempo_request_duration_seconds_count{method=\"GET\",route=\"querier_api_search\",status_code=\"200\",ws=\"false\"}";
    for (name, sample, least) in [
        ("querier-0", executed, 1.0),
        ("querier-0", searches, 1.0),
        ("querier-0", "tempo_querier_livestore_clients", 2.0),
        (
            "query-frontend",
            "tempo_query_frontend_connected_clients",
            1.0,
        ),
    ] {
        let is_there = || Ok(cluster.metric(name, sample)? >= Some(least));
        eventually(Duration::from_secs(30), is_there).map_err(|_| sample)?;
    }

    let folders = std::fs::read_dir(cluster.blocks().join("single-tenant"))?;
    let mut folders = folders.flatten().filter(|entry| entry.path().is_dir());
    let folder = folders.next().ok_or("no block")?;
    let block = folder.file_name().to_string_lossy().into_owned();
    cluster.stop("querier-0")?;
    std::fs::remove_file(folder.path().join("bloom-0"))?;
    std::fs::write(folder.path().join("data.parquet"), b"PAR1")?;
    cluster.start_again("querier-0")?;
    cluster.kill("block-builder-0")?;
    send(&cluster.face, 2)?;
    says(strict, &lookup, 200, &["spanId", "PARTIAL", &block])?;
    says(strict, search, 200, &[trace, "PARTIAL", &block])?;

    for zone in ["a", "b"] {
        cluster.kill(&format!("live-store-zone-{zone}-0"))?;
    }
    says(strict, search, 503, &[])?;
    let yesterday = unix_nanos() / 1_000_000_000 - 86_400;
    let old = format!("{search}&start={yesterday}&end={}", yesterday + 60);
    says(strict, &old, 200, &["PARTIAL", "partition 0"])?;
    Ok(says(
        lenient,
        search,
        200,
        &["PARTIAL", "partition 0", &block],
    )?)
}
