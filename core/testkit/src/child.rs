//! Tests that need a second process, or one of their own, run themselves again: the same test function is the parent and the child.

use std::ffi::OsStr;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::Command;

use crate::skip;

const ARGUMENT: &str = "VIVACE_TEST_CHILD";

/// What the parent passed to [`command`]. None in the parent.
pub fn argument() -> Option<String> {
    std::env::var(ARGUMENT).ok()
}

/// A command that runs the current test in a new process. Call it on the test's own thread.
pub fn command(argument: impl AsRef<OsStr>) -> io::Result<Command> {
    let mut command = this_test()?;
    command.env(ARGUMENT, argument);
    Ok(command)
}

/// Like [`command`], but the child inherits no environment variables.
pub fn command_without_environment(argument: impl AsRef<OsStr>) -> io::Result<Command> {
    let mut command = this_test()?;
    command.env_clear().env(ARGUMENT, argument);
    Ok(command)
}

/// Runs such a command to its end. Fails with its output unless exactly one test ran and passed.
pub fn run(command: &mut Command) -> crate::Result {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    for line in text.lines().filter(|line| line.starts_with("SKIPPED ")) {
        // Unlike eprintln!, this is not captured by `cargo test`.
        writeln!(io::stderr(), "{line}")?;
    }
    match output.status.success() && text.contains("ok. 1 passed") {
        true => Ok(()),
        false => Err(format!("the child process failed ({}):\n{text}", output.status).into()),
    }
}

/// Isolates a test that reads process-wide state, such as metrics or logs, from the other tests of its executable.
///
/// In the parent, it runs the test in a child process and returns true; the caller then returns. In a process that has only this
/// test, it returns false.
///
/// # Panics
/// If the test fails in the child.
#[must_use]
#[track_caller]
pub fn ran_in_own_process() -> bool {
    // nextest starts a process for each test.
    if argument().is_some() || std::env::var_os("NEXTEST").is_some() {
        return false;
    }
    let outcome = command("").map_err(Into::into);
    if let Err(error) = outcome.and_then(|mut command| run(&mut command)) {
        panic!("{error}");
    }
    true
}

/// Runs the test in a child process that has a file system of this size in a private mount namespace.
///
/// Returns the mount point in the child, and None in the parent, which then returns. The test is [`skip`]ped for a user who is not
/// root and may not create user namespaces.
pub fn on_small_disk(mebibytes: u32) -> crate::Result<Option<PathBuf>> {
    if let Some(folder) = argument() {
        return Ok(Some(folder.into()));
    }
    let (folder, test) = (tempfile::tempdir()?, this_test()?);
    let script = format!(r#"mount -t tmpfs -o size={mebibytes}m tmpfs "${ARGUMENT}" && exec "$@""#);
    let mut reason = String::new();
    for namespaces in [&["--mount"][..], &["--mount", "--map-root-user"]] {
        let mounted = || {
            let mut command = Command::new("unshare");
            command.args(namespaces).args(["sh", "-c", &script, "sh"]);
            command.env(ARGUMENT, folder.path());
            command
        };
        reason = match mounted().arg("true").output() {
            Ok(probe) if probe.status.success() => {
                run(mounted().arg(test.get_program()).args(test.get_args()))?;
                return Ok(None);
            }
            Ok(probe) => String::from_utf8_lossy(&probe.stderr).replace('\n', " "),
            Err(error) => format!("unshare: {error}"),
        };
    }
    skip(format_args!("mounts are not permitted: {}", reason.trim()));
    Ok(None)
}

fn this_test() -> io::Result<Command> {
    if argument().is_some() {
        return Err(io::Error::other("a child process must not start another"));
    }
    // The test harness names the thread after the test.
    let thread = std::thread::current();
    let name = thread.name().filter(|name| *name != "main");
    let name = name.ok_or_else(|| io::Error::other("not called on the thread of a test"))?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["--exact", name, "--include-ignored", "--nocapture"]);
    Ok(command)
}
