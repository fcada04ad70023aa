//! A bucket as the source of `vivace block`.

use std::ops::Range;

use bytes::Bytes;
use vivace_cli_files::blocks::{ListedBlock, ObjectSource, ObjectSourceError};
use vivace_shards::side;
use vivace_sort::ColdSort;
use vivace_storage::{Error as StorageError, Storage};

/// Blocks the calling thread for each request.
pub struct BucketSource(pub Storage);

impl BucketSource {
    /// Waits for the store on this thread: a command has no shards that could be held up.
    fn wait<T>(
        &self,
        place: &str,
        call: impl Future<Output = Result<T, StorageError>>,
    ) -> Result<T, ObjectSourceError> {
        let handle = side::handle().map_err(|error| ObjectSourceError::new(place, error))?;
        handle.block_on(call).map_err(|error| ObjectSourceError {
            place: place.to_owned(),
            retryable: error.is_retryable(),
            reason: error.to_string(),
        })
    }

    /// None instead of an error for what is not there.
    fn wait_if_there<T>(
        &self,
        place: &str,
        call: impl Future<Output = Result<T, StorageError>>,
    ) -> Result<Option<T>, ObjectSourceError> {
        let there = async {
            match call.await {
                Ok(value) => Ok(Some(value)),
                Err(StorageError::NotFound { .. }) => Ok(None),
                Err(error) => Err(error),
            }
        };
        self.wait(place, there)
    }
}

impl ObjectSource for BucketSource {
    fn tenants(&self) -> Result<Vec<String>, ObjectSourceError> {
        self.wait("tenants", self.0.tenants())
    }

    fn blocks(&self, tenant: &str) -> Result<Vec<ListedBlock>, ObjectSourceError> {
        let ids = self.wait(tenant, self.0.block_ids(tenant))?;
        let mut live_ids = ids.live;
        live_ids.extend(ids.fresh.iter().map(|(id, _)| *id));
        live_ids.cold_sort();
        live_ids.dedup();
        let live = live_ids.iter().map(|id| ListedBlock {
            id: *id,
            compacted: false,
        });
        // One that is in both lists is live: somebody crashed while marking it.
        let compacted = ids
            .compacted
            .iter()
            .filter(|(id, _)| live_ids.binary_search(id).is_err())
            .map(|(id, _)| ListedBlock {
                id: *id,
                compacted: true,
            });
        Ok(live.chain(compacted).collect())
    }

    fn size(&self, key: &str) -> Result<Option<u64>, ObjectSourceError> {
        let info = self.wait(key, self.0.head(key))?;
        Ok(info.map(|info| info.size))
    }

    fn read(&self, key: &str) -> Result<Option<Bytes>, ObjectSourceError> {
        self.wait_if_there(key, self.0.get(key))
    }

    fn read_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectSourceError> {
        self.wait(key, self.0.get_range(key, range))
    }
}
