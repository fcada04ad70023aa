//! A local bucket on a volume that is short of space, and one with a limit by size.

use std::path::Path;

use vivace_bench::data::{Generator, Shape};
use vivace_testkit::{PATIENCE, child, eventually};

use crate::backend_commands::done;
use crate::backfill::store_block;
use crate::common::{Options, Result, Server};
use crate::load::unix_nanos;

/// The server chooses nothing after its first look, when there are no blocks.
const CONFIG: &str = "    block: {write_sidecars: false}
ingest_log: {embedded: {partitions: 1, min_free_bytes: 1MiB}}
live_store: {flush_check_period: 50ms, max_trace_idle: 50ms, max_trace_live: 50ms, max_block_duration: 50ms}
backend_scheduler: {local_work_path: ./scheduler, provider: {compaction: {min_cycle_interval: 1h}}}
backend_worker: {compaction: {block_retention: 100h}}
";
const HOUR: u64 = 3_600_000_000_000;

/// The middle of the hour that began so many hours before this one.
fn hours_ago(hours: u64) -> u64 {
    (unix_nanos() / HOUR - hours) * HOUR + HOUR / 2
}

fn restart_with(server: &mut Server, edits: &[(&str, &str)]) -> Result {
    assert!(server.stop(PATIENCE)?.success());
    for (from, to) in edits {
        server.edit_config(|config| config.replace(from, to))?;
    }
    server.restart()
}

/// The bytes of each block's directory, whether the block is live or not.
fn block_sizes(tenant: &Path) -> Result<Vec<u64>> {
    let mut sizes = Vec::new();
    for block in std::fs::read_dir(tenant)? {
        // Not a directory, or deleted meanwhile.
        if let Ok(files) = std::fs::read_dir(block?.path()) {
            let files = files.flatten().flat_map(|file| file.metadata());
            sizes.push(files.map(|file| file.len()).sum());
        }
    }
    Ok(sizes)
}

#[test]
fn merges_and_the_backfill_wait_for_space_while_retention_runs_at_once() -> Result {
    let mut server = Server::with_yaml(CONFIG)?;
    let merged = hours_ago(5);
    for start in [hours_ago(200), merged, merged + 1, hours_ago(3)] {
        store_block(&server, start)?;
    }
    let tenant = server.data().join("blocks/single-tenant");
    let waiting = |server: &Server, work: &str| {
        server.metric(&format!(
            "vivace_backend_scheduler_waiting_for_space{{work=\"{work}\"}}"
        ))
    };
    // No volume has the log's reserve now.
    let edits = [
        ("min_free_bytes: 1MiB", "min_free_bytes: 100000TiB"),
        ("write_sidecars: false", "write_sidecars: true"),
        ("min_cycle_interval: 1h", "min_cycle_interval: 200ms"),
    ];
    restart_with(&mut server, &edits)?;
    eventually(PATIENCE, || {
        Ok(waiting(&server, "compaction")? == Some(1.0)
            && waiting(&server, "backfill")? == Some(1.0)
            && server.metric("tempodb_retention_deleted_total")? == Some(1.0)
            && server.log().contains("waiting for disk space"))
    })?;
    assert_eq!(block_sizes(&tenant)?.len(), 3);
    let jobs = "tempo_backend_scheduler_compaction_jobs_created_total{tenant=\"single-tenant\"}";
    assert_eq!(server.metric(jobs)?, None);

    restart_with(&mut server, &[("100000TiB", "1MiB")])?;
    eventually(PATIENCE, || {
        Ok(server.metric("vivace_compaction_sidecars_total")? == Some(2.0))
    })?;
    assert_eq!(waiting(&server, "compaction")?, Some(0.0));
    Ok(())
}

#[test]
fn a_bucket_keeps_as_many_of_its_newest_blocks_as_fit_its_limit() -> Result {
    const BLOCKS: usize = 8;
    const LIMIT: u64 = 1 << 20;
    let mut server = Server::with_yaml(CONFIG.replace("false", "true"))?;
    let newest_first = (2..2 + BLOCKS as u64).map(|hours| store_block(&server, hours_ago(hours)));
    let traces: Vec<String> = newest_first.collect::<Result<_>>()?;
    let tenant = server.data().join("blocks/single-tenant");
    let block_bytes = block_sizes(&tenant)?.into_iter().max().ok_or("no block")?;
    server.insert_config("    local:\n", "      retention_size: 1MiB\n")?;

    let plan = done(&server, &["retention", "--dry-run"])?;
    assert!(plan.contains("kept, limit 1.0 MiB"), "{plan}");
    assert_eq!(block_sizes(&tenant)?.len(), BLOCKS);
    let announced = plan.split("to remove: ").nth(1).ok_or("no plan")?;
    let removed: usize = announced.split(' ').next().unwrap_or_default().parse()?;
    let kept = BLOCKS - removed;

    restart_with(&mut server, &[])?;
    eventually(PATIENCE, || Ok(block_sizes(&tenant)?.len() == kept))?;
    let bytes: u64 = block_sizes(&tenant)?.into_iter().sum();
    // Files count in whole pages.
    assert!(
        bytes <= LIMIT && bytes + block_bytes > LIMIT * 3 / 4,
        "{bytes}"
    );
    for (number, trace) in traces.iter().enumerate() {
        let is_found = !server.span_ids(trace)?.is_empty();
        assert_eq!(is_found, number < kept, "block {number}");
    }
    eventually(PATIENCE, || {
        let age = "vivace_retention_oldest_span_age_seconds{tenant=\"single-tenant\"}";
        let hours = server.metric(age)?.unwrap_or(0.0) / 3600.0;
        Ok((hours - (kept + 1) as f64).abs() < 0.6)
    })?;
    Ok(())
}

#[test]
fn the_default_log_fits_a_small_volume() -> Result {
    let Some(disk) = child::on_small_disk(128)? else {
        return Ok(());
    };
    let server = Server::start_with(Options {
        data: Some(disk.join("data")),
        ..Options::yaml("")
    })?;
    let (mut generator, mut sent_bytes) = (Generator::new(1, Shape::default()), 0);
    // Several segments of each partition.
    while sent_bytes < 16 << 20 {
        let body = generator.next_request(unix_nanos()).body;
        let answer = server.post_otlp(&body)?;
        assert_eq!(answer.status, 200, "{}", answer.text());
        sent_bytes += body.len();
    }
    eventually(PATIENCE, || {
        let reserve = server.metric("vivace_backend_scheduler_volume_reserve_bytes")?;
        Ok(reserve == Some(f64::from(26 << 20)))
    })
}

#[test]
fn the_limit_by_size_gives_way_at_once_to_the_servers_own_logs() -> Result {
    let Some(disk) = child::on_small_disk(128)? else {
        return Ok(());
    };
    let mut server = Server::prepare(Options {
        data: Some(disk.join("data")),
        ..Options::yaml(format!(
            "adaptive_traces: {{path: {}/sampler}}\n",
            disk.display()
        ))
    })?;
    server.insert_config("    local:\n", "      retention_percentage: 80\n")?;
    server.launch()?;
    server.wait_ready()?;
    let limit = || -> Result<u64> {
        Ok(server
            .metric("vivace_retention_bucket_limit_bytes")?
            .unwrap_or(0.0) as u64
            >> 20)
    };
    eventually(PATIENCE, || limit().map(|mebibytes| mebibytes > 70))?;
    let config = server.get("/status/config")?.text();
    assert!(config.contains("recent_bytes: 16MiB"), "{config}");
    let partition = disk.join("sampler/spans/partition-00000");
    std::fs::create_dir_all(&partition)?;
    std::fs::write(partition.join("segment"), vec![1; 64 << 20])?;
    eventually(PATIENCE, || {
        limit().map(|mebibytes| (1..40).contains(&mebibytes))
    })
}
