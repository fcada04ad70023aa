//! Conditional writes: `If-Match` and `If-None-Match` with S3 and Azure, generations with Google.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use object_store::path::Path;
use object_store::{
    Error as StoreError, GetOptions, ObjectStore, PutMode, PutOptions, UpdateVersion,
};

use super::failure::is_refused_with;
use super::{Hedge, Remote};
use crate::conditional::{BORDER, CONDITIONAL_WRITE, ObjectVersion};
use crate::error::Error;
use crate::limits::{GET_BYTES, VERSIONED_HEDGE_AFTER, VERSIONED_HEDGES};

const HEDGE: Hedge = Hedge {
    after: Some(VERSIONED_HEDGE_AFTER),
    most: VERSIONED_HEDGES,
};

fn version(tag: Option<String>, number: Option<String>) -> ObjectVersion {
    format!(
        "{}{BORDER}{}",
        tag.unwrap_or_default(),
        number.unwrap_or_default()
    )
    .into()
}

fn expected(version: &ObjectVersion) -> UpdateVersion {
    let (tag, number) = version.parts();
    let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    UpdateVersion {
        e_tag: some(tag),
        version: some(number),
    }
}

impl Remote {
    pub(crate) async fn get_versioned(&self, key: &str) -> Result<(Bytes, ObjectVersion), Error> {
        let get = |store: Arc<dyn ObjectStore>, path: Path| async move {
            let found = store.get_opts(&path, GetOptions::default()).await?;
            let version = version(found.meta.e_tag.clone(), found.meta.version.clone());
            Ok((found.bytes().await?, version))
        };
        let (bytes, version) = self.hedged(HEDGE, || self.run("read", key, get)).await?;
        Ok((self.within_limit(key, bytes)?, version))
    }

    /// None: the object still has the ETag of `known`.
    pub(crate) async fn get_unless(
        &self,
        key: &str,
        known: &ObjectVersion,
    ) -> Result<Option<(Bytes, ObjectVersion)>, Error> {
        let get = |store: Arc<dyn ObjectStore>, path: Path| {
            let options = GetOptions {
                if_none_match: expected(known).e_tag,
                ..GetOptions::default()
            };
            async move {
                let found = match store.get_opts(&path, options).await {
                    Err(StoreError::NotModified { .. }) => return Ok(None),
                    found => found?,
                };
                let version = version(found.meta.e_tag.clone(), found.meta.version.clone());
                Ok(Some((found.bytes().await?, version)))
            }
        };
        let read = self.hedged(HEDGE, || self.run("read", key, get));
        let Some((bytes, version)) = read.await? else {
            return Ok(None);
        };
        Ok(Some((self.within_limit(key, bytes)?, version)))
    }

    fn within_limit(&self, key: &str, bytes: Bytes) -> Result<Bytes, Error> {
        if bytes.len() as u64 > GET_BYTES {
            return Err(Error::TooLarge {
                store: self.name().clone(),
                key: key.to_owned(),
                bytes: bytes.len() as u64,
                limit: GET_BYTES,
            });
        }
        Ok(bytes)
    }

    pub(crate) async fn put_if(
        &self,
        key: &str,
        bytes: Bytes,
        before: Option<&ObjectVersion>,
    ) -> Result<Option<ObjectVersion>, Error> {
        let mode = match before {
            None => PutMode::Create,
            Some(version) => PutMode::Update(expected(version)),
        };
        let options = PutOptions {
            mode,
            ..self.put_options()
        };
        let put = |store: Arc<dyn ObjectStore>, path: Path| {
            let (payload, options) = (bytes.clone().into(), options.clone());
            async move {
                match store.put_opts(&path, payload, options).await {
                    Ok(done) => Ok(Ok(Some(version(done.e_tag, done.version)))),
                    Err(
                        StoreError::AlreadyExists { .. }
                        | StoreError::Precondition { .. }
                        // It was deleted.
                        | StoreError::NotFound { .. },
                    ) => Ok(Ok(None)),
                    // The store has no conditional writes: reported below, as the failure of that operation.
                    Err(error) if is_refused_with(&error, StatusCode::NOT_IMPLEMENTED) => {
                        Ok(Err(error))
                    }
                    Err(error) => Err(error),
                }
            }
        };
        let written = self.run("write", key, put).await?;
        written.map_err(|error| self.subject(CONDITIONAL_WRITE, key).error(error))
    }
}
