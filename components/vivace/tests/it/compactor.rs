//! `-target=compactor` beside a real scheduler and a backend worker.

use std::time::Duration;

use vivace_testkit::{eventually, free_port};

use crate::backend_commands::store;
use crate::common::{Options, Result, Server, has_fresh};
use crate::load::unix_nanos;

const BLOCKS: &str = "ingest_log: {embedded: {partitions: 1}}
live_store: {flush_check_period: 100ms, max_trace_idle: 300ms, max_trace_live: 1s, max_block_duration: 300ms}
backend_scheduler: {local_work_path: ./scheduler, provider: {compaction: {min_cycle_interval: 1h}}}
";
const HOUR: u64 = 3_600_000_000_000;
const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn one_process_and_a_compactor_serve_during_their_shutdown_delay() -> Result {
    let server = Server::with_yaml(format!("{BLOCKS}shutdown_delay: 1h\n"))?;
    let compactor = Server::start_with(Options {
        extra_yaml: format!(
            "shards: 1\nshutdown_delay: 1h\nbackend_worker: {{backend_scheduler_addr: '127.0.0.1:{}'}}\n",
            server.grpc
        ),
        flags: vec!["-target=compactor".to_owned()],
        ..Options::default()
    })?;
    for process in [&server, &compactor] {
        process.signal("TERM")?;
        eventually(PATIENCE, || Ok(process.get("/ready")?.status == 503))?;
    }
    for trace in 1..=2 {
        store(&server, trace, unix_nanos() - HOUR, false)?;
        assert_eq!(
            server.span_ids(&format!("{trace:02x}").repeat(16))?.len(),
            1
        );
    }
    assert_eq!(compactor.get("/metrics")?.status, 200);
    Ok(())
}

#[test]
fn a_compactor_merges_blocks_and_leaves_retention_to_workers() -> Result {
    let mut writer = Server::with_yaml(BLOCKS)?;
    // In the middle of an hour, so that all are in one window.
    let end = (unix_nanos() / HOUR - 3) * HOUR + HOUR / 2;
    for trace in 1..=4 {
        store(&writer, trace, end, false)?;
    }
    let tenant = writer.data().join("blocks/single-tenant");
    writer.wait_for_published_blocks()?;
    assert!(writer.stop(PATIENCE)?.success());

    let part = |target: &str, yaml: String| {
        Server::start_with(Options {
            extra_yaml: format!("shards: 1\n{yaml}"),
            flags: vec![format!("-target={target}")],
            data: Some(writer.data()),
            ..Options::default()
        })
    };
    let gossip = free_port()?;
    let scheduler = part(
        "backend-scheduler",
        format!(
            "memberlist: {{bind_addr: [127.0.0.1], bind_port: {gossip}, advertise_addr: 127.0.0.1}}
live_store: {{ring: {{instance_addr: 127.0.0.1}}}}
backend_scheduler:
  local_work_path: ./scheduler
  job_timeout: 500ms
  provider: {{retention: {{interval: 100ms}}, compaction: {{min_cycle_interval: 1s}}}}
"
        ),
    )?;
    let worker = format!(
        "backend_worker: {{backend_scheduler_addr: '127.0.0.1:{}'}}\n",
        scheduler.grpc
    );
    let count = |sample: &str| -> Result<f64> {
        let sample = format!("tempo_backend_scheduler_jobs_{sample}");
        Ok(scheduler.metric(&sample)?.unwrap_or(0.0))
    };
    let jobs = |what: &str, kind: &str| {
        count(&format!(
            "{what}_total{{job_type=\"JOB_TYPE_{kind}\",tenant=\"single-tenant\"}}"
        ))
    };

    // The first one hangs in its job, since its store never answers, and is told to stop.
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let mut hanging = Server::prepare(Options {
        extra_yaml: format!(
            "    s3: {{bucket: b, endpoint: '{}', insecure: true, access_key: a, secret_key: s}}\nshards: 1\n{worker}",
            silent.local_addr()?
        ),
        flags: [
            "-target=compactor",
            "-storage.trace.backend=s3",
            "-backend-worker.finish-on-shutdown-timeout=100ms",
        ]
        .map(str::to_owned)
        .to_vec(),
        ..Options::default()
    })?;
    hanging.launch()?;
    eventually(PATIENCE, || {
        Ok(hanging.metric("tempo_backend_worker_jobs_total").ok() == Some(Some(1.0)))
    })?;
    assert!(hanging.stop(PATIENCE)?.success());
    assert!(
        hanging.log().contains("handed an unfinished job back"),
        "{}",
        hanging.log()
    );

    let mut compactor = part("compactor", worker.clone())?;
    eventually(PATIENCE, || Ok(jobs("completed", "COMPACTION")? == 1.0))
        .map_err(|error| format!("{error}\n{}\n{}", compactor.log(), scheduler.log()))?;
    // Retention is due all the while.
    let in_vain = || count("not_found_total{worker_id=\"compactor\"}");
    let before = in_vain()?;
    eventually(PATIENCE, || Ok(in_vain()? >= before + 2.0))?;
    assert_eq!(jobs("created", "RETENTION")?, 0.0);
    assert_eq!(
        (
            jobs("created", "COMPACTION")?,
            jobs("failed", "COMPACTION")?
        ),
        (1.0, 0.0)
    );
    assert!(compactor.stop(PATIENCE)?.success());
    assert!(compactor.log().contains("blocks compacted"));

    let mut worker = part("backend-worker", worker)?;
    eventually(PATIENCE, || Ok(jobs("completed", "RETENTION")? > 0.0))?;
    assert!(worker.stop(PATIENCE)?.success());

    // The compactor has left before it published its block.
    assert!(has_fresh(&tenant)?);
    writer.restart()?;
    for trace in 1..=4_u8 {
        assert_eq!(
            writer.span_ids(&format!("{trace:02x}").repeat(16))?.len(),
            1
        );
    }
    Ok(())
}
