//! `vivace gateway restore` and `init --reset`.

use std::sync::Arc;

use vivace_access::token::Secret;
use vivace_access::{Change, Document};
use vivace_config::Config;
use vivace_shards::BoxError;

use super::init::on_a_shard;
use crate::metrics::Metrics;
use crate::store::{Store, context};

/// Makes `wanted`, or else the object in the store, the state of all replicas. Returns its revision. It runs on a shard.
pub async fn restore(config: &Config, wanted: Option<Document>) -> Result<u64, BoxError> {
    let store = Store::open(config, &Metrics::register())?;
    store.recall().await;
    store
        .restore(wanted, &context(config, "restore".to_owned())?)
        .await
}

/// Replaces the state by one that has only a new admin token. It runs on a shard.
pub async fn reset(config: &Config) -> Result<Secret, BoxError> {
    let context = context(config, "init".to_owned())?;
    let (first, _) = Document::default().changed(&Change::Init { additional: false }, &context)?;
    restore(config, Some(first)).await?;
    Ok(context.secret)
}

pub(super) fn run(config: Config, path: Option<&str>) -> Result<String, BoxError> {
    let read = |path: &str| {
        let bytes =
            std::fs::read(path).map_err(|error| format!("failed to read {path}: {error}"))?;
        Document::parse(&bytes).map_err(|why| format!("{path} is invalid: {why}"))
    };
    let wanted = path.map(read).transpose()?;
    on_a_shard(config, move |config: Arc<Config>| {
        let wanted = wanted.clone();
        async move {
            let revision = restore(&config, wanted).await?;
            Ok(format!("restored as revision {revision}\n"))
        }
    })
}
