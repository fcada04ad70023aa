//! The first token.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;

use vivace_access::Change;
use vivace_access::token::Secret;
use vivace_config::Config;
use vivace_shards::{BoxError, runtime};

use super::owner;
use super::restore::reset;
use crate::metrics::Metrics;
use crate::store::{Store, context};

/// Creates an admin token in the configured store. It runs on a shard.
pub async fn init(config: &Config, additional: bool) -> Result<Secret, BoxError> {
    let (store, context) = (
        Store::open(config, &Metrics::register())?,
        context(config, "init".to_owned())?,
    );
    let secret = context.secret.clone();
    // With a local copy, a missing object was deleted, and a new one would replace all tokens.
    store.recall().await;
    store
        .change(Change::Init { additional }, context, None)
        .await?;
    Ok(secret)
}

/// The file is created first: a token that can't be handed over must not exist.
pub(super) fn run(
    config: Config,
    additional: bool,
    is_reset: bool,
    path: Option<&str>,
) -> Result<String, BoxError> {
    let create = move |config: Arc<Config>| async move {
        let secret = match is_reset {
            true => reset(&config).await?,
            false => init(&config, additional).await?,
        };
        Ok(format!("{}\n", secret.reveal()))
    };
    let Some(path) = path else {
        return on_a_shard(config, create);
    };
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    let mut file = file.map_err(|error| format!("failed to create {path}: {error}"))?;
    let line = on_a_shard(config, create).inspect_err(|_| drop(fs::remove_file(path)))?;
    let written = file
        .write_all(line.as_bytes())
        .and_then(|()| file.sync_all());
    written.map_err(|error| {
        format!("failed to write {path}: {error}; run the command again with --additional")
    })?;
    Ok(String::new())
}

/// Runs a command that writes to the store.
pub(super) fn on_a_shard<F: Future<Output = Result<String, BoxError>> + 'static>(
    config: Config,
    command: impl Fn(Arc<Config>) -> F + Clone + Send + Sync + 'static,
) -> Result<String, BoxError> {
    owner::check(&config)?;
    let (config, (sender, outcome)) = (Arc::new(config), flume::bounded(1));
    let one = runtime::Config {
        shards: 1,
        pin: false,
        ..runtime::Config::default()
    };
    runtime::run(one, move || {
        let (config, sender, command) = (Arc::clone(&config), sender.clone(), command.clone());
        async move {
            let _ = sender.try_send(command(config).await);
            Ok(())
        }
    })?;
    outcome.try_recv().map_err(|_| "the command was aborted")?
}
