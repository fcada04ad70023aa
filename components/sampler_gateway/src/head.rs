//! Head sampling: drops a share of the traces before they reach the adaptive log.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_distributor::{PartitionSink, Push, PushError, Pushed, split};
use vivace_model::{Partitions, SpanBatchBuilder};
use vivace_sampling::{HeadSampler, Stamper};

pub struct HeadSink {
    pub sampler: HeadSampler,
    pub scratch: Rc<RefCell<(Stamper, SpanBatchBuilder)>>,
    pub adaptive: Rc<dyn PartitionSink>,
}

impl PartitionSink for HeadSink {
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError> {
        self.adaptive.partitions(tenant)
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        async move {
            let passing = {
                let (stamper, builder) = &mut *self.scratch.borrow_mut();
                self.sampler.sample(&push.batch, stamper, builder)
            };
            let passing = passing.map_err(|full| PushError::TooLarge(full.to_string()))?;
            let dropped = push.batch.view().span_count()
                - passing
                    .as_ref()
                    .map_or(0, |batch| batch.view().span_count());
            let parts = match passing {
                Some(batch) => {
                    split(batch, self.adaptive.max_batch_bytes().unwrap_or(usize::MAX)).await
                }
                None => Vec::new(),
            };
            let pushes = parts.into_iter().map(|batch| {
                self.adaptive.push(Push {
                    batch,
                    ..push.clone()
                })
            });
            let mut all = Pushed::default();
            for pushed in try_join_all(pushes).await? {
                all.record_bytes += pushed.record_bytes;
                all.discarded.extend(pushed.discarded);
            }
            vivace_sampler::head_dropped(&push.tenant, dropped as u64);
            Ok(all)
        }
        .boxed_local()
    }
}
