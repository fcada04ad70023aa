//! Traces that lie in several places.

use vivace_columns::{BatchChunk, Joining, Looked};
use vivace_model::TraceId;
use vivace_pause::never;

use super::query::Query;
use super::{Failure, Ready, check};
use crate::data::{batches, now, spans};

/// All traces are joined out of their batches, and grouped.
pub fn join() -> Result<Ready, Failure> {
    let batches = batches()?;
    let units = spans(&batches);
    let query = Query::new("{} | by(resource.service.name) | count() > 9")?;
    let ids = batches
        .iter()
        .flat_map(|batch| batch.view().trace_ids().iter());
    let mut ids: Vec<TraceId> = ids.map(TraceId).collect();
    ids.sort_unstable();
    ids.dedup();
    let round = move || {
        let (joining, pause) = (Joining::new(&ids, &Looked::default()), never);
        for batch in &batches {
            now(joining.add(0, &mut BatchChunk::new(batch, pause), None, false, pause))?;
        }
        check(
            "spans",
            query.count(&mut now(joining.finish(pause)))?,
            units,
        )
    };
    Ok(Ready {
        units,
        round: Box::new(round),
    })
}
