//! The one way to skip a test, or a part of one, that this machine cannot run.

use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;
use std::net::TcpListener;
use std::path::PathBuf;

/// Names the file that collects skipped tests, one a line. `./test.sh` prints it in its summary.
const REPORT: &str = "VIVACE_TEST_SKIPPED";

/// Reports the current test as skipped; the caller then returns.
///
/// # Panics
/// With `CI=true`, where every test must run.
#[track_caller]
pub fn skip(reason: impl Display) {
    let variable = |name: &str| std::env::var(name).ok();
    let is_ci = variable("CI").is_some_and(|value| value == "true");
    assert!(!is_ci, "{reason} (CI=true does not allow skipped tests)");

    let test = match (variable("NEXTEST_BINARY_ID"), variable("NEXTEST_TEST_NAME")) {
        (Some(binary), Some(name)) => format!("{binary} {name}"),
        _ => match std::thread::current().name() {
            Some(name) => name.to_owned(),
            None => std::panic::Location::caller().to_string(),
        },
    };
    let line = format!("SKIPPED {test}: {reason}\n");
    // Unlike eprintln!, this is not captured by `cargo test`.
    let _best_effort = std::io::stderr().write_all(line.as_bytes());
    let append = |path: &str| {
        let mut file = File::options().append(true).open(path)?;
        file.write_all(line.as_bytes())
    };
    if let Some(report) = variable(REPORT) {
        append(&report).unwrap_or_else(|error| panic!("failed to write to {report}: {error}"));
    } else if variable("NEXTEST").is_some() {
        // nextest hides the output of tests that pass.
        let _no_terminal = append("/dev/tty");
    }
}

/// Software that tests need and `./test.sh` installs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// memcached and Redis.
    Caches,
    /// The OpenTelemetry SDKs of Python and Node.
    Clients,
    /// The OpenTelemetry Collector's tail sampling processor. Only the soak installs it.
    Collector,
    /// etcd and etcdctl.
    Etcd,
    /// Apache Kafka.
    Kafka,
    /// Prometheus.
    Prometheus,
    /// A Python interpreter with pyarrow.
    Pyarrow,
    /// Emulators of S3, GCS and Azure.
    Stores,
}

/// Where a tool is installed. If it is not, the test is [`skip`]ped.
#[track_caller]
pub fn installed(tool: Tool) -> Option<PathBuf> {
    let variable = match tool {
        Tool::Caches => "VIVACE_TEST_CACHES",
        Tool::Clients => "VIVACE_TEST_CLIENTS",
        Tool::Collector => "VIVACE_TEST_COLLECTOR",
        Tool::Etcd => "VIVACE_TEST_ETCD",
        Tool::Kafka => "VIVACE_TEST_KAFKA",
        Tool::Prometheus => "VIVACE_TEST_PROMETHEUS",
        Tool::Pyarrow => "VIVACE_TEST_PYARROW",
        Tool::Stores => "VIVACE_TEST_STORES",
    };
    let path = std::env::var_os(variable).map(PathBuf::from);
    if path.is_none() {
        skip(format_args!("{variable} is not set; ./test.sh sets it"));
    }
    path
}

/// Whether the IPv6 loopback address works. If not, the test is [`skip`]ped.
#[track_caller]
pub fn has_ipv6() -> bool {
    let bound = TcpListener::bind("[::1]:0");
    if let Err(error) = &bound {
        skip(format_args!("IPv6 is not available: {error}"));
    }
    bound.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Result, child};

    #[test]
    fn a_missing_tool_is_reported_and_fails_in_ci() -> Result {
        if child::argument().is_some() {
            assert_eq!(installed(Tool::Kafka), None);
            return Ok(());
        }
        let report = std::env::temp_dir().join(format!("skipped-{}", std::process::id()));
        File::create(&report)?;
        let mut command = child::command_without_environment("")?;
        let outcome = child::run(command.env(REPORT, &report));
        let reported = std::fs::read_to_string(&report)?;
        std::fs::remove_file(&report)?;
        outcome?;
        assert_eq!(
            reported,
            "SKIPPED skip::tests::a_missing_tool_is_reported_and_fails_in_ci: VIVACE_TEST_KAFKA is not set; ./test.sh sets it\n"
        );

        let error = child::run(command.env("CI", "true")).unwrap_err();
        assert!(error.to_string().contains("CI=true does not"), "{error}");
        Ok(())
    }
}
