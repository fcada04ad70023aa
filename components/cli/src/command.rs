//! Exit codes, and what all commands do with arguments and errors.

use std::io::{self, ErrorKind, Write};

use clap::Parser;
use tokio::runtime::{Builder, Runtime};

use crate::text::clean;

pub const SUCCESS: u8 = 0;
pub const FAILURE: u8 = 1;
pub const USAGE: u8 = 2;
/// The server has left something out of its answer.
pub const PARTIAL: u8 = 3;

pub enum Error {
    Usage(String),
    Failed(String),
    Output(io::Error),
}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self::Failed(message)
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

/// Parses the arguments after `name`, runs the command, and returns its exit code.
pub fn run<A: Parser>(
    name: &str,
    arguments: &[String],
    command: impl FnOnce(A, &Runtime) -> Result<u8, Error>,
) -> u8 {
    let line = std::iter::once(name).chain(arguments.iter().map(String::as_str));
    let arguments = match A::try_parse_from(line) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { USAGE } else { SUCCESS };
        }
    };
    // Its worker keeps connections alive while the command reads a file.
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| Error::Failed(format!("failed to start: {error}")));
    let done = runtime.and_then(|runtime| {
        let done = command(arguments, &runtime);
        runtime.shutdown_background();
        done
    });
    let (code, message) = match done {
        Ok(code) => return code,
        Err(Error::Usage(message)) => (USAGE, message),
        Err(Error::Failed(message)) => (FAILURE, message),
        Err(Error::Output(error)) => (FAILURE, format!("failed to write output: {error}")),
    };
    tell(&format!("error: {message}"));
    code
}

/// Writes to standard output. A reader that closes the pipe, such as `head`, has read enough.
pub fn print(write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
    let mut out = io::BufWriter::new(io::stdout().lock());
    match write(&mut out).and_then(|()| out.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

/// One line on standard error. It may quote a server or a file.
pub fn tell(line: &str) {
    // Nothing can be done if standard error fails.
    let _ = writeln!(io::stderr(), "{}", clean(line));
}
