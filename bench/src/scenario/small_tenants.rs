//! Thousands of tenants with three spans each: what they take in the bucket, in `/metrics` and in memory.

use std::time::{Duration, Instant};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use serde_json::Value;
use vivace_shards::time::unix_nanos;

use super::bucket::Bucket;
use super::connection::Connection;
use super::queries::post;
use super::response::list;
use super::summary::MIB;
use super::{Error, Measured, Options, Server, Setup};
use crate::data::Random;
use crate::load::Process;

const YAML: &str = "multitenancy_enabled: true\nlive_store: {max_block_duration: 5s}\n";
/// Of a tenant, with one span each.
const TRACES: usize = 3;
/// Sections end by age, and a block takes some syncs of the disk.
const BLOCKS_MAX: Duration = Duration::from_secs(900);
const LOOK: Duration = Duration::from_secs(1);

/// Sends the spans, waits for their blocks, and searches each tenant once.
pub fn small_tenants(options: &Options) -> Result<Vec<Measured>, Error> {
    let setup = Setup {
        yaml: YAML.into(),
        program: Some(options.binary()?),
        keeps_blocks: true,
        ..Setup::default()
    };
    let mut server = Server::prepare_with(options, &setup)?;
    server.launch()?;
    let (pid, tenants) = (server.at().pid, options.tenants);
    let rss = || Process::read(pid).map_or(f64::NAN, |process| process.rss as f64);
    let name = |tenant: u64| format!("tenant-{tenant}");
    let empty = rss();
    let mut receiver = Connection::new(&server.at().otlp_http.to_string())?;
    for tenant in 0..tenants {
        receiver.set_tenant(&name(tenant));
        post(&mut receiver, &request(tenant))?;
    }
    wait_for_blocks(&server)?;
    let mut measured = vec![Measured::new("tenants", "", tenants as f64)];
    let mut scrape = |when: &str| {
        let text = server.connect()?.fetch("/metrics")?;
        let lines = String::from_utf8_lossy(&text).lines().count() as f64;
        let memory = (rss() - empty) / 1024.0 / tenants as f64;
        measured.extend([
            Measured::new(format!("{when}: lines of /metrics"), "", lines),
            Measured::new(format!("{when}: RSS a tenant"), "KiB", memory),
        ]);
        Ok::<_, Error>(())
    };
    scrape("written")?;
    let mut api = server.connect()?;
    for tenant in 0..tenants {
        api.set_tenant(&name(tenant));
        let answer = api.fetch("/api/search?q=%7B%7D")?;
        let answer: Value = serde_json::from_slice(&answer).unwrap_or_default();
        if list(&answer, "traces").len() != TRACES {
            let tenant = name(tenant);
            return Err(Error::Failed(format!("{tenant}: wrong answer: {answer}")));
        }
    }
    scrape("searched")?;
    server.kill();
    let folder = server.bucket();
    let bucket = Bucket::read(&folder.ok_or_else(|| Error::Failed("no bucket".into()))?)?;
    measured.extend([
        Measured::new("blocks", "", bucket.blocks as f64),
        Measured::new("objects", "", bucket.objects as f64),
        Measured::new("bucket", "MiB", bucket.bytes as f64 / MIB),
    ]);
    for object in ["data.parquet", "bloom-", "sidecar-"] {
        let bytes = bucket.by_name.get(object).copied().unwrap_or_default();
        let each = bytes as f64 / bucket.blocks as f64;
        let object = object.trim_end_matches('-');
        measured.push(Measured::new(object, "B/block", each));
    }
    Ok(measured)
}

fn request(tenant: u64) -> Vec<u8> {
    let (mut random, start) = (Random::new(tenant), unix_nanos());
    let mut id = || random.next_u64().to_be_bytes();
    let span = |_| Span {
        trace_id: [id(), id()].concat(),
        span_id: id().into(),
        name: "GET /".into(),
        start_time_unix_nano: start - 1_000_000,
        end_time_unix_nano: start,
        ..Span::default()
    };
    let scope = ScopeSpans {
        spans: (0..TRACES).map(span).collect(),
        ..ScopeSpans::default()
    };
    let resource_spans = vec![ResourceSpans {
        scope_spans: vec![scope],
        ..ResourceSpans::default()
    }];
    ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

fn wait_for_blocks(server: &Server) -> Result<(), Error> {
    let began = Instant::now();
    while server.samples()?.all_in_blocks() != Some(true) {
        if began.elapsed() > BLOCKS_MAX {
            return Err(Error::Failed(format!(
                "not all spans are in blocks after {BLOCKS_MAX:?}"
            )));
        }
        std::thread::sleep(LOOK);
    }
    Ok(())
}
