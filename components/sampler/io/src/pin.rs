//! Requests to pin a trace, on their way to the session of its partition, which logs and forwards them between two steps.

use std::cell::RefCell;

use vivace_model::TraceId;
use vivace_sampler::Pinning;
use vivace_shards::BoxError;
use vivace_shards::mailbox::{Reply, oneshot};
use vivace_shards::metrics::counter_vec;
use vivace_shards::time::timeout;

use crate::limits::{PIN_PATIENCE, PIN_QUEUE};
use crate::node::Context;
use crate::session::Partition;

pub struct PinRequest {
    pub tenant: String,
    pub id: TraceId,
    /// The sampler must have read the records below this offset.
    needs: u64,
    /// None: the trace was looked up, and nobody waits.
    reply: Option<Reply<Pinning>>,
}

impl PinRequest {
    /// Call it once the pin is durable and forwarded.
    pub fn answer(self, result: Pinning) {
        let trigger = if self.reply.is_some() { "api" } else { "read" };
        let label = match result {
            Pinning::Pinned => "pinned",
            Pinning::Stored => "already_stored",
            Pinning::Unknown => "not_found",
            Pinning::TooMany => "refused",
        };
        let help = "Requests to pin a trace.";
        counter_vec("at_pins_total", help, &["trigger", "result"])
            .with_label_values(&[trigger, label])
            .inc();
        if let Some(reply) = self.reply {
            // Whoever asked may be gone.
            let _ = reply.send(result);
        }
    }
}

#[derive(Default)]
pub struct PinQueue(RefCell<Vec<PinRequest>>);

impl PinQueue {
    /// Lookups leave half of the room to the API.
    fn push(&self, request: PinRequest) {
        let mut queue = self.0.borrow_mut();
        let room = match request.reply {
            Some(_) => PIN_QUEUE,
            None => PIN_QUEUE / 2,
        };
        match queue.len() < room {
            true => queue.push(request),
            false => request.answer(Pinning::TooMany),
        }
    }

    /// Those whose traces the sampler has read, if it is about to read the record at `lead`.
    pub fn take(&self, lead: u64) -> Vec<PinRequest> {
        let mut queue = self.0.borrow_mut();
        queue.extract_if(.., |one| one.needs <= lead).collect()
    }

    /// Fails the requests that wait.
    pub fn clear(&self) {
        self.0.take();
    }
}

fn enqueue(partition: &Partition, tenant: &str, id: TraceId, reply: Option<Reply<Pinning>>) {
    let recent = &partition.recent;
    let offsets = recent.store.offsets_of(tenant, recent.partition, id);
    partition.pins.push(PinRequest {
        tenant: tenant.to_owned(),
        id,
        needs: offsets.into_iter().max().map_or(0, |last| last + 1),
        reply,
    });
}

/// Resolves when the pin is in the decision log, and the spans that were dropped have reached their destination.
pub async fn pin(partition: &Partition, tenant: &str, id: TraceId) -> Result<Pinning, BoxError> {
    let (reply, result) = oneshot();
    enqueue(partition, tenant, id, Some(reply));
    let result = timeout(PIN_PATIENCE, result).await.map_err(|_| {
        format!("the sampler has not stored the trace within {PIN_PATIENCE:?}; it may still do so")
    })?;
    Ok(result.map_err(|_| "the sampler has stopped, or has lost the partition")?)
}

/// `keep_on_read`. The lookup does not wait for the pin.
pub fn on_read(context: &Context, partition: &Partition, tenant: &str, id: TraceId) {
    let policies = context.shared.policies.of(tenant);
    if policies.is_some_and(|own| own.set.keep_on_read)
        && !partition.sampler.borrow().stores(tenant, id)
    {
        enqueue(partition, tenant, id, None);
    }
}
