//! `vivace gateway`: tokens, access policies, tenants and the audit log.

use std::process::ExitCode;

use vivace_cli_files::blocks::split_flags;
use vivace_config::Command;
use vivace_gateway::command::Arguments;

use crate::command::{finish, load_config, parse_arguments};

/// Does what the arguments after `gateway` ask for.
pub fn run(arguments: &[String]) -> ExitCode {
    let (flags, rest) = split_flags(arguments);
    let arguments = match parse_arguments::<Arguments>("vivace gateway", &rest) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    let done = match flags.first() {
        Some(flag) if !arguments.takes_config() => Err(format!(
            "{flag} does not apply to this command: use --server to select the server"
        )
        .into()),
        _ => arguments.run(|| match Command::parse(&flags)? {
            Command::Run(invocation) if !flags.is_empty() => Ok(load_config(&invocation)?.config),
            _ => Err("no store is configured: add -config.file=FILE".into()),
        }),
    };
    finish(done)
}
