//! The newest finished step of a partition, without its keeps, in the bucket. If Kafka loses the decision log, the sampler goes on from
//! there instead of deciding the whole adaptive topic again.

use vivace_sampler::{Step, StepError, TenantStep};
use vivace_shards::BoxError;
use vivace_storage::Storage;

pub struct Backup {
    storage: Storage,
    key: String,
}

impl Backup {
    /// `log`: the key of the adaptive topic.
    pub fn new(storage: Storage, log: u64, partition: u32) -> Self {
        // At the root, and with a character that no tenant has.
        let key = format!("vivace_sampler={log:016x}={partition:05}.step");
        Self { storage, key }
    }

    pub async fn read(&self) -> Result<Option<Step>, BoxError> {
        let record = match self.storage.get(&self.key).await {
            Err(error) if error.is_not_found() => return Ok(None),
            record => record?,
        };
        match Step::decode(&record) {
            Err(error @ StepError::Malformed(_)) => {
                tracing::error!(key = self.key, %error, "failed to decode the sampler's position in the bucket; ignoring it");
                Ok(None)
            }
            step => Ok(Some(step?)),
        }
    }

    /// False: it has failed.
    pub async fn write(&self, step: &Step) -> bool {
        let written = self.storage.put(&self.key, step.encode()).await;
        let failed = |error: &_| tracing::warn!(key = self.key, %error, "failed to save the sampler's position in the bucket; retrying");
        written.inspect_err(failed).is_ok()
    }
}

/// A forwarded step, with nothing left to do.
pub fn position_of(step: &Step) -> Step {
    let border = |part: &TenantStep| TenantStep {
        tenant: part.tenant.clone(),
        from: part.to,
        to: part.to,
        sampled: None,
    };
    Step {
        parts: step
            .parts
            .iter()
            .filter(|part| part.to > step.done)
            .map(border)
            .collect(),
        position: step.position.clone(),
        ..*step
    }
}
