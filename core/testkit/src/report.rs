//! The files in which tests tell `./test.sh` that they were skipped, or which seeds they took.

use std::fs::File;
use std::io::Write as _;
use std::panic::Location;

/// The name of the running test. Under nextest, its executable's ID comes first.
///
/// Without nextest, only the test's own thread knows the name. `./test.sh` fails if a report names no test.
#[track_caller]
pub(crate) fn current_test() -> String {
    let variable = |name: &str| std::env::var(name).ok();
    match (variable("NEXTEST_BINARY_ID"), variable("NEXTEST_TEST_NAME")) {
        (Some(binary), Some(name)) => format!("{binary} {name}"),
        _ => match std::thread::current().name() {
            Some(name) => name.to_owned(),
            None => Location::caller().to_string(),
        },
    }
}

/// Appends a line to the existing file that the environment variable names. Returns false if the variable is not set.
pub(crate) fn append(variable: &str, line: &str) -> bool {
    let Ok(path) = std::env::var(variable) else {
        return false;
    };
    // One write, so that the lines of concurrent tests do not mix.
    let written = (File::options().append(true).open(&path))
        .and_then(|mut file| file.write_all(format!("{line}\n").as_bytes()));
    written.unwrap_or_else(|error| panic!("failed to write to {path}: {error}"));
    true
}
