//! Traffic in which every span has an operation name of its own.

use fastrand::Rng;
use vivace_model::{Owner, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};
use vivace_sampling::PolicySet;

use crate::Result;
use crate::cluster::Cluster;
use crate::kept::Share;
use crate::workload::{MINUTE, NANOS, Partition, START, service_name, word};

/// Low enough that summaries and records of recent traces hide no growth.
const TRACES_PER_SECOND: u32 = 200;

/// Sends `traces` traces of one span through a sampler, and returns the traces kept. Their names repeat after `names`, and contain
/// nothing that could be masked as an ID.
pub fn flood(set: PolicySet, traces: u32, names: u32, services: u32) -> Result<Share> {
    let (mut cluster, mut log) = (Cluster::new(set, 1, 1), [Partition::default()]);
    let (mut builder, mut rng) = (SpanBatchBuilder::new(), Rng::with_seed(1));
    let (mut numbers, mut kept) = (0..traces, 0);
    for second in 1..traces / TRACES_PER_SECOND + 3 * MINUTE {
        let time = (START + u64::from(second)) * NANOS;
        for number in numbers.by_ref().take(TRACES_PER_SECOND as usize) {
            let key = builder.intern("service.name");
            let service = builder.intern(&service_name((number % names % services) as usize));
            builder.attribute(Owner::Resource, key, Value::string(service));
            let resource = builder.resource(0, StringId(0), &[])?;
            let scope = builder.scope(StringId(0), StringId(0), 0, StringId(0))?;
            let name = builder.intern(&word((number % names) as usize));
            builder.end_span(SpanRow {
                trace_id: TraceId(rng.u128(..).to_be_bytes()),
                span_id: SpanId(rng.u64(1..).to_be_bytes()),
                parent_span_id: None,
                name,
                kind: 2,
                start_unix_nano: time - rng.u64(1_000_000..100_000_000),
                end_unix_nano: time,
                status_code: 0,
                status_message: StringId(0),
                trace_state: StringId(0),
                flags: 0,
                dropped_attributes_count: 0,
                dropped_events_count: 0,
                dropped_links_count: 0,
                resource,
                scope,
            })?;
        }
        if let Some(batch) = builder.finish() {
            log[0].push(second, batch);
        }
        cluster.turn(second, &log)?;
        cluster.steps.clear();
        kept += cluster
            .forwarded
            .drain(..)
            .map(|batch| batch.view().span_count() as u64)
            .sum::<u64>();
    }
    Ok(Share {
        hits: kept,
        all: traces.into(),
    })
}
