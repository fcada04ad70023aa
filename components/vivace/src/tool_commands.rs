//! `vivace demo`, `doctor`, `plan` and `sampling`: the standard streams, and how the server would start.

use std::io::{stderr, stdin, stdout};
use std::process::ExitCode;
use std::sync::Arc;

use crate::command::{load_config, prepare, run_shards, with_default_file};
use crate::logging::{self, Format};
use crate::process::Given;
use crate::settings;

/// Does what the arguments after `demo` ask for.
pub fn demo(arguments: &[String]) -> ExitCode {
    let _lines = logging::start("warn", Format::Logfmt);
    ExitCode::from(vivace_cli::demo::run(arguments, |config| {
        let given = Given {
            expand_env: false,
            has_retention: true,
            has_block_bytes: false,
        };
        let (mut process, plan) = prepare(Arc::new(config), given)?;
        // The OTEL_* variables of the user's shell may name a real collector.
        process.self_tracing = None;
        let modules = Arc::clone(&process.modules);
        Ok(vivace_cli::demo::Server {
            is_ready: Box::new(move || modules.readiness().is_ok()),
            run: Box::new(move || run_shards(process, plan)),
        })
    }))
}

/// Does what the arguments after `doctor` ask for.
pub fn doctor(arguments: &[String]) -> ExitCode {
    let server = vivace_cli::doctor::ServerSetup {
        load: &|invocation| {
            load_config(&with_default_file(invocation)).map_err(|error| error.to_string())
        },
        shards: settings::shards,
    };
    ExitCode::from(vivace_cli::doctor::run(
        arguments,
        &server,
        &mut stdout(),
        &mut stderr(),
    ))
}

/// Does what the arguments after `plan` ask for.
pub fn plan(arguments: &[String]) -> ExitCode {
    ExitCode::from(vivace_cli::plan::run(
        arguments,
        &mut stdout(),
        &mut stderr(),
    ))
}

/// Does what the arguments after `sampling` ask for.
pub fn sampling(arguments: &[String]) -> ExitCode {
    let (mut input, mut out, mut err) = (stdin().lock(), stdout().lock(), stderr().lock());
    let code = vivace_cli::sampling::run(arguments, &mut input, &mut out, &mut err);
    ExitCode::from(code)
}
