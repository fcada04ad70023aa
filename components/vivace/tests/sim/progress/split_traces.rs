//! Retention policies judge whole traces, in blocks of several windows and across restarts.

use std::time::Duration;

use vivace_shards::sim::Sim;
use vivace_shards::time::sleep;
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};
use vivace_testkit::seeds;

use super::world::{WHILE_FILLING, blocks_of, send_spans, with_server};
use crate::common::Result;

const POLICIES: &str = r#"
overrides: {defaults: {compaction: {retention_policies: [{query: '{ name = "precious" }', keep: 200h}, {query: '{ name = "temporary" }', keep: 50h}]}}}
"#;
const NAMES: [&str; 4] = ["precious", "temporary", "other", "other"];
const HOURS: std::ops::Range<i64> = 60..80;

#[test]
fn a_split_trace_stays_or_goes_as_a_whole() -> Result {
    for seed in seeds(3) {
        let sim = Sim::new(seed);
        let bucket = sim.durable(Sim::MAIN, SimStore::new);
        // Each has a trace, an hour and a name. There are few, so that most neighbours share no trace.
        let mut spans = Vec::new();
        for trace in 1..=40 {
            let first = HOURS.start + sim.below(14) as i64;
            for hour in (first..=first + 6).filter(|hour| *hour == first || sim.below(6) == 0) {
                spans.push((trace, hour, NAMES[sim.below(4) as usize]));
            }
        }
        let has = |trace, name| spans.iter().any(|span| (span.0, span.2) == (trace, name));
        let kept = |hour| {
            spans
                .iter()
                .filter(|span| {
                    span.1 == hour && (has(span.0, "precious") || !has(span.0, "temporary"))
                })
                .count() as u64
        };
        let (expected, sent) = (Vec::from_iter(HOURS.map(kept)), spans.clone());
        with_server(&sim, WHILE_FILLING, async move {
            for hour in HOURS.start..=HOURS.end {
                sleep(Duration::from_secs(6)).await;
                for (trace, _, name) in sent.iter().filter(|span| span.1 == hour) {
                    send_spans(hour, name, &[[*trace; 16]], 0).await?;
                }
            }
            Ok(())
        })?;
        // Nothing goes while a block that may have parts is denied.
        let denied = blocks_of(&bucket, spans[0].1)[0].block_id.to_string();
        bucket.inject(Fault::new(
            Operation::Get,
            &denied,
            Effect::Denied,
            u64::MAX,
        ));
        let idle = || async {
            sleep(Duration::from_secs(400)).await;
            Ok(())
        };
        with_server(&sim, POLICIES, idle())?;
        assert!(
            !bucket
                .objects()
                .keys()
                .any(|key| key.ends_with("meta.compacted.json"))
        );
        bucket.heal();
        // This server crashes after some blocks, and the next has to rely on their stored decisions.
        let (watched, writes) = (bucket.clone(), bucket.writes() + 20 + sim.below(100));
        with_server(&sim, POLICIES, async move {
            sleep(Duration::from_secs(175)).await;
            while watched.writes() < writes {
                sleep(Duration::from_millis(10)).await;
            }
            Ok(())
        })?;
        with_server(&sim, POLICIES, idle())?;
        let stored = |hour| {
            blocks_of(&bucket, hour)
                .iter()
                .map(|meta| meta.total_objects)
                .sum::<u64>()
        };
        assert_eq!(
            Vec::from_iter(HOURS.map(stored)),
            expected,
            "VIVACE_SIM_SEED={seed}"
        );
    }
    Ok(())
}
