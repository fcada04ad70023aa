//! `vivace gateway`: tokens, access policies, tenants and the audit log.

use std::process::ExitCode;

use clap::Parser;
use vivace_cli_files::blocks::split_flags;
use vivace_config::Command;
use vivace_gateway::command::Arguments;

use crate::command::{complain, load_config, print};

/// Does what the arguments after `gateway` ask for.
pub fn run(arguments: &[String]) -> ExitCode {
    let (flags, rest) = split_flags(arguments);
    let all = std::iter::once("vivace gateway").chain(rest.iter().map(String::as_str));
    let arguments = match Arguments::try_parse_from(all) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 2 } else { 0 });
        }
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
    match done {
        Ok(text) => print(&text),
        Err(error) => {
            complain(&error.to_string());
            ExitCode::FAILURE
        }
    }
}
