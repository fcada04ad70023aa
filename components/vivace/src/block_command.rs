//! `vivace block`: the bucket of a configuration for the commands that look into blocks.

use std::process::ExitCode;

use vivace_cli::BucketSource;
use vivace_cli_files::blocks::ObjectSource;
use vivace_config::Command;
use vivace_storage::Storage;

use crate::command::load_config;

/// Does what the arguments after `block` ask for.
pub fn run(arguments: &[String]) -> ExitCode {
    let (out, err) = (std::io::stdout(), std::io::stderr());
    let code = vivace_cli_files::blocks::run(arguments, &connect, &mut out.lock(), &mut err.lock());
    ExitCode::from(code)
}

/// The bucket that the flags name.
fn connect(flags: &[String]) -> Result<Box<dyn ObjectSource>, String> {
    let command = Command::parse(flags).map_err(|error| error.to_string())?;
    let Command::Run(invocation) = command else {
        return Err("only configuration flags are allowed here".to_owned());
    };
    let loaded = load_config(&invocation).map_err(|error| error.to_string())?;
    let storage = Storage::open(&loaded.config.storage.trace).map_err(|error| error.to_string())?;
    Ok(Box::new(BucketSource(storage)))
}
