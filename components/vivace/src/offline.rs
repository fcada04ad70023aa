//! Starts `vivace backend compact` and `vivace backend retention`, which work on a bucket without a server.

use std::rc::Rc;
use std::sync::{Arc, Mutex, mpsc};

use vivace_backend_worker::offline::{self, OfflineRequest, OfflineWork};
use vivace_config::Command;
use vivace_shards::BoxError;
use vivace_shards::runtime::{self, Config as Runtime};
use vivace_shards::time::unix_nanos;
use vivace_tenants::ShardLimits;

use crate::command::load_config;
use crate::logging::{self, Format};
use crate::process::{Given, Process};

/// Does it, and gives what is to be printed in the end. Progress goes to standard error.
pub fn run(flags: &[String], request: OfflineRequest) -> Result<String, BoxError> {
    let Command::Run(invocation) = Command::parse(flags)? else {
        return Err("only configuration flags are allowed here".into());
    };
    if invocation.last_file().is_empty() && invocation.settings.is_empty() {
        return Err("no bucket is configured: add --config.file=FILE".into());
    }
    let mut loaded = load_config(&invocation)?;
    let given = Given {
        expand_env: invocation.expand_env,
        has_retention: loaded.has_retention,
        has_block_bytes: loaded.has_block_bytes,
    };
    // What is removed is told by policy.
    let level = match (request.work, request.dry_run) {
        (OfflineWork::Retention, false) => "info,vivace_shards=warn",
        _ => "warn",
    };
    let _lines = logging::start(level, Format::Logfmt);
    // Whatever part of a cluster the file is for: here are all blocks, and nobody else.
    loaded.config.target = "all".to_owned();
    let process = Process::new(Arc::new(loaded.config), given, 1, Vec::new(), unix_nanos())?;
    let runtime = Runtime {
        memory_limit_bytes: process.memory.budget,
        ..Runtime::default()
    };
    // It outlives the shard, as in a server.
    let process = Arc::new(process);
    let own = Arc::clone(&process);
    let outcome = on_one_shard(runtime, move || async move {
        let done = work(&own, &request).await;
        done.map_err(|error| error.to_string())
    })?;
    Ok(outcome.ok_or("the command was aborted")??)
}

/// Runs a command on one unpinned shard. None: it was aborted.
pub fn on_one_shard<T: Send + 'static, F: Future<Output = T> + 'static>(
    runtime: Runtime,
    command: impl FnOnce() -> F + Send + 'static,
) -> Result<Option<T>, BoxError> {
    let runtime = Runtime {
        shards: 1,
        pin: false,
        ..runtime
    };
    let (command, (sender, outcome)) = (Mutex::new(Some(command)), mpsc::channel());
    runtime::run(runtime, move || {
        let command = command.lock().ok().and_then(|mut command| command.take());
        let sender = sender.clone();
        async move {
            let command = command.ok_or("internal error: the command was started twice")?;
            // The receiver outlives the runtime.
            let _ = sender.send(command().await);
            Ok(())
        }
    })?;
    Ok(outcome.try_recv().ok())
}

async fn work(process: &Process, request: &OfflineRequest) -> Result<String, BoxError> {
    let limits = Rc::new(ShardLimits::new(Arc::clone(&process.limits)));
    let context = process.backend.worker_context(&process.store, &limits)?;
    offline::run(context, process.store.querier()?, &process.host, request).await
}
