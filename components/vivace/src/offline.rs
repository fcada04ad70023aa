//! Starts `vivace backend compact` and `vivace backend retention`, which work on a bucket without a server.

use std::rc::Rc;
use std::sync::{Arc, Mutex};

use vivace_backend_worker::offline::{self, Request, Work};
use vivace_config::Command;
use vivace_shards::BoxError;
use vivace_shards::runtime::{self, Config as Runtime};
use vivace_shards::time::unix_nanos;
use vivace_tenants::ShardLimits;

use crate::command::load_config;
use crate::logging::{self, Format};
use crate::process::{Given, Process};

/// Does it, and gives what is to be printed in the end. Progress goes to standard error.
pub fn run(flags: &[String], request: Request) -> Result<String, BoxError> {
    let Command::Run(invocation) = Command::parse(flags)? else {
        return Err("only configuration flags are allowed here".into());
    };
    if invocation.config_file.is_none() && invocation.settings.is_empty() {
        return Err("no bucket is configured: add --config.file=FILE".into());
    }
    let mut loaded = load_config(&invocation)?;
    let given = Given {
        expand_env: invocation.expand_env,
        has_retention: loaded.has_retention,
    };
    // What is removed is told by policy.
    let level = match (request.work, request.dry_run) {
        (Work::Retention, false) => "info,vivace_shards=warn",
        _ => "warn",
    };
    let _lines = logging::start(level, Format::Logfmt);
    // Whatever part of a cluster the file is for: here are all blocks, and nobody else.
    loaded.config.target = "all".to_owned();
    let process = Process::new(Arc::new(loaded.config), given, 1, Vec::new(), unix_nanos())?;
    let process = Arc::new(process);
    let runtime = Runtime {
        shards: 1,
        pin: false,
        memory_limit_bytes: process.memory.budgets,
        ..Runtime::default()
    };
    let outcome = Arc::new(Mutex::new(None));
    let told = Arc::clone(&outcome);
    runtime::run(runtime, move || {
        let (process, request, told) = (Arc::clone(&process), request.clone(), Arc::clone(&told));
        async move {
            let done = work(&process, &request).await;
            if let Ok(mut told) = told.lock() {
                *told = Some(done.map_err(|error| error.to_string()));
            }
            Ok(())
        }
    })?;
    let outcome = outcome.lock().ok().and_then(|mut outcome| outcome.take());
    Ok(outcome.ok_or("the command was aborted")??)
}

async fn work(process: &Process, request: &Request) -> Result<String, BoxError> {
    let limits = Rc::new(ShardLimits::new(Arc::clone(&process.limits)));
    let context = process.backend.worker_context(&process.store, &limits)?;
    offline::run(context, process.store.querier()?, &process.host, request).await
}
