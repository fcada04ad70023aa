//! GONE in a cluster whose live stores keep committed spans for longer than a redaction takes.

use std::time::Duration;

use super::world::{Layout, SCHEDULER, SamplingCluster};
use crate::common::Result;
use crate::sampling::books::Kind;
use crate::sampling::world::Settings;

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn live_stores_do_not_bring_a_redacted_trace_back() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Redacting, Settings::USUAL)?;
    let world = &cluster.world;
    let (short, long) = ("complete_block_timeout: 90s", "complete_block_timeout: 8m");
    world.cluster.configure(short, long);
    for name in ["live-store", "backend-scheduler"] {
        (world.cluster.named(name)).for_each(|one| cluster.restart(one));
    }
    world.go_on(2 * MINUTE)?;
    let kept = world.begin(Kind::Error)?;
    world.verify()?;
    let batch = world.redact(SCHEDULER, &[kept])?;
    let is_pending = || {
        let objects = world.cluster.bucket.objects();
        let pending = objects.get("vivace_redactions.json");
        pending.is_some_and(|json| String::from_utf8_lossy(json).contains(&batch))
    };
    for _ in 0..30 {
        world.go_on(MINUTE)?;
        let has_ended = !is_pending();
        world.find(kept)?;
        if has_ended {
            return Ok(());
        }
    }
    Err("the redaction does not end".into())
}
