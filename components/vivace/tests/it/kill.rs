//! ACK and ONCE against a real process: SIGKILL at random moments under load, again and again on the same data.

use std::collections::BTreeSet;
use std::time::Duration;

use vivace_bench::data::{Random, Shape};
use vivace_block::BlockMeta;
use vivace_testkit::{eventually, fuzz_seed};

use crate::common::{Options, Result, Server};
use crate::load::{self, Ledger, Load};

const KILLS: usize = 20;
/// A kill may fall between the commit of a block and its publication. Far less than `blocklist_poll`.
const PUBLISHED_MAX: Duration = Duration::from_secs(30);
const UNLIMITED: &str = "overrides:\n  defaults:\n    ingestion:\n      max_traces_per_user: 0\n";

fn survive_kills(options: Options, kills: usize) -> Result<(Server, Ledger)> {
    let mut random = Random::new(fuzz_seed(1));
    let shape = Shape {
        spans_per_request: 100,
        spans_per_trace: 50,
        attributes_per_span: 15,
    };
    let mut server = Server::start_with(options)?;
    let mut all = Ledger::default();
    for kill in 0..kills {
        let running = Load::start(&server, 4, random.next_u64() >> 16, shape);
        running.wait_for_answer()?;
        std::thread::sleep(Duration::from_millis(random.below(400)));
        server.kill()?;
        let ledger = running.stop()?;
        server.restart()?;
        load::check(&server, &ledger).map_err(|error| format!("kill {kill}: {error}"))?;
        all.merge(ledger);
    }
    load::check(&server, &all)?;
    Ok((server, all))
}

#[test]
fn acknowledged_spans_survive_kills_under_load() -> Result {
    survive_kills(Options::yaml(UNLIMITED), KILLS)?;
    Ok(())
}

#[test]
fn acknowledged_spans_survive_kills_without_io_uring() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    vivace_shards::testing::refuse_io_uring()?;
    survive_kills(Options::yaml(UNLIMITED), 5)?;
    Ok(())
}

/// Sections are cut, built, uploaded and committed several times a second, and the kills fall anywhere in between.
#[test]
fn acknowledged_spans_survive_kills_while_blocks_are_made() -> Result {
    let (server, all) = survive_kills(
        Options::yaml(format!(
            "{UNLIMITED}    compaction: {{compaction_disabled: true}}\nlive_store: {{flush_check_period: 50ms, max_trace_idle: 20ms, max_trace_live: 50ms, max_block_duration: 50ms}}\n"
        )),
        10,
    )?;
    server.wait_for_blocks()?;
    load::check(&server, &all)?;
    let bucket = server.data().join("blocks/single-tenant");
    let mut spans = BTreeSet::new();
    let mut blocks = 0;
    for folder in std::fs::read_dir(&bucket)? {
        let folder = folder?.path();
        if !folder.is_dir() {
            continue;
        }
        blocks += 1;
        eventually(PUBLISHED_MAX, || Ok(folder.join("meta.json").exists()))
            .map_err(|error| format!("{folder:?} is an orphan: {error}"))?;
        let meta = BlockMeta::from_json(&std::fs::read(folder.join("meta.json"))?)?;
        let has_sidecar = folder.join("sidecar-0").exists();
        assert_eq!(has_sidecar, !meta.is_small(), "{folder:?}");
        let verified = vivace_block(&["verify", &folder.display().to_string()])?;
        assert!(verified.status.success(), "{folder:?}: {verified:?}");
        let traces = vivace_block(&["cat", &folder.display().to_string()])?;
        assert!(traces.status.success(), "{folder:?}: {traces:?}");
        for line in String::from_utf8(traces.stdout)?.lines() {
            let trace =
                serde_json::json!({"trace": serde_json::from_str::<serde_json::Value>(line)?});
            for span in load::span_ids_of(&trace).map_err(|error| error.to_string())? {
                assert!(spans.insert(span.clone()), "{span} is in two blocks");
            }
        }
    }
    assert!(blocks >= 2, "{blocks} blocks only");
    assert!(spans.len() >= all.acknowledged_spans());
    let local = std::fs::read_dir(server.data().join("wal/blocks"))?;
    assert_eq!(local.count(), 0, "local blocks are left");
    Ok(())
}

fn vivace_block(arguments: &[&str]) -> Result<std::process::Output> {
    Ok(std::process::Command::new(env!("CARGO_BIN_EXE_vivace"))
        .arg("block")
        .args(arguments)
        .output()?)
}
