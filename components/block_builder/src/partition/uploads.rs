//! The block writer's way to the store.

use crate::{BoxError, UploadStream, Uploads};
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_follower::Health;
use vivace_storage::{Error, Storage, Upload};

use crate::partition::health::report;

/// Uploads to the configured store. The writer retries for ever, so what only an operator can remove is reported from here.
pub struct StoreUploads {
    pub storage: Storage,
    pub health: Health,
}

fn reported<T>(health: &Health, outcome: Result<T, Error>) -> Result<T, BoxError> {
    let outcome = outcome.map_err(BoxError::from);
    outcome.inspect_err(|error| report(health, error))
}

impl Uploads for StoreUploads {
    fn upload<'a>(
        &'a self,
        key: &'a str,
    ) -> LocalBoxFuture<'a, Result<Box<dyn UploadStream>, BoxError>> {
        let stream =
            |upload| Box::new(Stream(upload, self.health.clone())) as Box<dyn UploadStream>;
        async move { Ok(stream(self.storage.upload(key)?)) }.boxed_local()
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move { reported(&self.health, self.storage.put(key, bytes).await) }.boxed_local()
    }
}

struct Stream(Upload, Health);

impl UploadStream for Stream {
    fn write(&mut self, bytes: Bytes) -> LocalBoxFuture<'_, Result<(), BoxError>> {
        async move { reported(&self.1, self.0.write(bytes).await) }.boxed_local()
    }

    fn finish(self: Box<Self>) -> LocalBoxFuture<'static, Result<(), BoxError>> {
        async move { reported(&self.1, self.0.finish().await) }.boxed_local()
    }
}
