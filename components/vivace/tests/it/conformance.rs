//! Queries and traces by id give what Tempo's recorded answers say: over spans posted a moment ago, over blocks that Tempo wrote, over
//! blocks of our own in both formats, over half blocks, half live data, and over many small blocks that become few.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans};
use prost::Message;
use vivace_bench::data::Random;
use vivace_block::BlockMeta;
use vivace_test_data::conformance;
use vivace_testkit::{Tool, installed};

use crate::common::{Options, Result, Server, copy_tree};
use crate::support::recorded::{
    ANSWERS, LIKE_RECORDED, VPARQUET5_ANSWERS, check, check_answers, post, post_everything, replay,
    requests_of_all,
};

/// Sections are cut as soon as nothing more comes.
const QUICK_BLOCKS: &str = "live_store:\n  flush_check_period: 100ms\n  max_trace_idle: 300ms\n  max_trace_live: 1s\n  max_block_duration: 300ms\n";

fn options(extra_yaml: &str) -> Options {
    Options::yaml(format!("{extra_yaml}{LIKE_RECORDED}"))
}

fn with_shards(shards: usize, extra_yaml: &str) -> Options {
    Options {
        flags: vec![format!("-shards={shards}")],
        ..options(extra_yaml)
    }
}

#[test]
fn spans_that_came_a_moment_ago() -> Result {
    let server = Server::start_with(with_shards(17, ""))?;
    post_everything(&server)?;
    check_answers(&server, true)?;
    check(&server, &VPARQUET5_ANSWERS, &[])
}

/// The first half of the requests is in blocks, the second is live: many traces have parts in both. Between them the log is replaced as
/// the manual says, by one with fewer partitions, and a client sends some requests again.
#[test]
fn half_in_blocks_and_half_live_in_a_new_log() -> Result {
    let yaml = format!("{QUICK_BLOCKS}ingest_log: {{embedded: {{partitions: 16}}}}\n");
    let mut first = Server::start_with(with_shards(3, &yaml))?;
    post(&first, |number| number < 14)?;
    first.wait_for_published_blocks()?;
    assert!(first.stop(Duration::from_secs(30))?.success());
    let mut second = Server::prepare(with_shards(16, ""))?;
    copy_tree(&first.data(), &second.data())?;
    fs::remove_dir_all(second.data().join("wal/ingest-log"))?;
    second.launch()?;
    second.wait_ready()?;
    post(&second, |number| number >= 10)?;
    check_answers(&second, true)?;
    check(&second, &VPARQUET5_ANSWERS, &[])
}

fn from_blocks_of_tempo(format: &str) -> Result {
    let server = Server::prepare(options(""))?;
    let blocks = conformance().join("blocks").join(format);
    copy_tree(&blocks, &server.data().join("blocks"))?;
    let mut server = server;
    server.launch()?;
    server.wait_ready()?;
    check_answers(&server, false)?;
    check(&server, &VPARQUET5_ANSWERS, &[])
}

#[test]
fn blocks_of_tempo_version_4() -> Result {
    from_blocks_of_tempo("vParquet4")
}

#[test]
fn blocks_of_tempo_version_5() -> Result {
    from_blocks_of_tempo("vParquet5")
}

/// An independent reader decodes every block of a bucket.
const READ_ALL: &str = "
import json, pathlib, sys, pyarrow.parquet as pq
metas = list(pathlib.Path(sys.argv[1]).glob('*/*/meta.json'))
assert metas
for meta in metas:
    assert pq.ParquetFile(meta.with_name('data.parquet')).read().num_rows == json.loads(meta.read_text())['totalObjects']
";

/// A server that has put everything into blocks, and has been killed.
fn write_blocks(format: &str, shards: usize) -> Result<Server> {
    // The generated configuration ends within storage.trace.
    let extra = format!("    block:\n      version: {format}\n{QUICK_BLOCKS}");
    let mut writer = Server::start_with(with_shards(shards, &extra))?;
    post_everything(&writer)?;
    writer.wait_for_published_blocks()?;
    writer.kill()?;
    Ok(writer)
}

#[test]
fn pyarrow_reads_blocks_of_our_own() -> Result {
    let Some(python) = installed(Tool::Pyarrow) else {
        return Ok(());
    };
    for (format, shards) in [("vParquet4", 2), ("vParquet5", 16)] {
        let writer = write_blocks(format, shards)?;
        let blocks = writer.data().join("blocks");
        let read = Command::new(&python)
            .args(["-c", READ_ALL])
            .arg(blocks)
            .output()?;
        assert!(
            read.status.success(),
            "{}",
            String::from_utf8_lossy(&read.stderr)
        );
    }
    Ok(())
}

/// Everything goes into blocks; then a server that has nothing but the bucket answers from them.
fn from_blocks_of_our_own(format: &str, shards: usize) -> Result {
    let writer = write_blocks(format, shards)?;
    let reader = Server::prepare(options(""))?;
    copy_tree(&writer.data().join("blocks"), &reader.data().join("blocks"))?;
    let mut reader = reader;
    reader.launch()?;
    reader.wait_ready()?;
    check_answers(&reader, true)
}

#[test]
fn blocks_of_our_own_version_4() -> Result {
    from_blocks_of_our_own("vParquet4", 2)
}

#[test]
fn blocks_of_our_own_version_5() -> Result {
    from_blocks_of_our_own("vParquet5", 16)
}

/// The requests with their spans dealt out to others at random.
fn shuffled(requests: usize) -> Result<Vec<Vec<u8>>> {
    let mut random = Random::new(17);
    let mut dealt = vec![ExportTraceServiceRequest::default(); requests];
    for path in requests_of_all()? {
        let request = ExportTraceServiceRequest::decode(&fs::read(path)?[..])?;
        for of_resource in request.resource_spans {
            for of_scope in &of_resource.scope_spans {
                for span in &of_scope.spans {
                    let of_scope = ScopeSpans {
                        spans: vec![span.clone()],
                        ..of_scope.clone()
                    };
                    let other = &mut dealt[random.below(requests as u64) as usize];
                    other.resource_spans.push(ResourceSpans {
                        scope_spans: vec![of_scope],
                        ..of_resource.clone()
                    });
                }
            }
        }
    }
    Ok(dealt.iter().map(Message::encode_to_vec).collect())
}

/// Blocks that nobody has replaced.
fn live_blocks(server: &Server) -> Result<usize> {
    let blocks = fs::read_dir(server.data().join("blocks/single-tenant"))?;
    let folders = blocks.map(|entry| Ok::<_, std::io::Error>(entry?.path()));
    let folders: Vec<_> = folders.collect::<std::result::Result<_, _>>()?;
    let live = folders
        .iter()
        .filter(|folder| folder.join("meta.json").exists());
    Ok(live.count())
}

/// Copies some of the blocks that Tempo has made of the data.
fn some_of_tempos_blocks(to: &Path) -> Result {
    let folders = fs::read_dir(conformance().join("blocks/cut/single-tenant"))?;
    let folders: BTreeSet<_> = folders
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<std::result::Result<_, _>>()?;
    let mut copied = 0;
    for folder in folders {
        let (Ok(meta), Some(name)) = (fs::read(folder.join("meta.json")), folder.file_name())
        else {
            continue;
        };
        let level = BlockMeta::from_json(&meta)?.compaction_level;
        if level == 0 && copied < 3 {
            copy_tree(&folder, &to.join(name))?;
            copied += 1;
        }
    }
    assert_eq!(copied, 3);
    Ok(())
}

/// Every trace lies in many small blocks, and then in few.
#[test]
fn before_and_after_compaction() -> Result {
    let mut server = Server::start_with(options(QUICK_BLOCKS))?;
    post_shuffled(&server)?;
    check_answers(&server, true)?;
    compact(&mut server)?;
    check_answers(&server, true)?;
    check(&server, &VPARQUET5_ANSWERS, &[])
}

/// The same where some of the blocks are Tempo's, of both versions: what they leave out of answers is left out afterwards, too.
#[test]
fn before_and_after_compaction_with_tempos_blocks() -> Result {
    let mut server = Server::prepare(options(QUICK_BLOCKS))?;
    some_of_tempos_blocks(&server.data().join("blocks/single-tenant"))?;
    server.launch()?;
    server.wait_ready()?;
    post_shuffled(&server)?;
    let before = replay(&server, &*ANSWERS)?;
    compact(&mut server)?;
    let after = replay(&server, &*ANSWERS)?;
    assert_eq!(before, after);
    Ok(())
}

fn post_shuffled(server: &Server) -> Result {
    for request in shuffled(30)? {
        server.ingest(&request)?;
        server.wait_for_blocks()?;
    }
    Ok(())
}

/// Merges the blocks while the server is down.
fn compact(server: &mut Server) -> Result {
    server.stop(Duration::from_secs(30))?;
    let before = live_blocks(server)?;
    let compacted = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(["backend", "compact", "--config.file"])
        .arg(server.config_path())
        .output()?;
    let text = String::from_utf8_lossy(&compacted.stderr).into_owned();
    assert!(compacted.status.success(), "{text}");
    let after = live_blocks(server)?;
    // The server may have merged some already.
    assert!(
        after <= (before / 3).max(1),
        "{before} blocks became {after}: {text}"
    );
    server.restart()
}

/// Commits of releases whose data `vivace-test-data` has.
const RELEASES: &[&str] = &["49c5b50", "de7f96c", "c81c0fd", "3b4c8e4"];
/// The data of de7f96c and later releases had this trace before a redaction.
const REDACTED: &str = "dead0000000000000000000000000001";

/// Killed in the middle: part of the spans is in blocks, the rest in the log only.
#[test]
fn data_of_earlier_releases_opens_whole() -> Result {
    for commit in RELEASES {
        let retention = "backend_worker: {compaction: {block_retention: 87600h}}\n";
        let mut server = Server::prepare(options(retention))?;
        copy_tree(&vivace_test_data::stored(commit), &server.data())?;
        server.launch()?;
        server.wait_ready()?;
        let lookups = ANSWERS
            .iter()
            .filter(|answer| answer.id.starts_with("trace-"));
        let differences = replay(&server, lookups)?;
        assert!(
            differences.is_empty(),
            "{commit}: {differences:#?}{}",
            server.log()
        );
        assert!(server.span_ids(REDACTED)?.is_empty(), "{commit}");
    }
    Ok(())
}
