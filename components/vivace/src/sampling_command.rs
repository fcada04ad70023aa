//! `vivace sampling`: the standard streams for the commands that try policies.

use std::io::{stderr, stdin, stdout};
use std::process::ExitCode;

/// Does what the arguments after `sampling` ask for.
pub fn run(arguments: &[String]) -> ExitCode {
    let (mut input, mut out, mut err) = (stdin().lock(), stdout().lock(), stderr().lock());
    let code = vivace_cli::sampling::run(arguments, &mut input, &mut out, &mut err);
    ExitCode::from(code)
}
