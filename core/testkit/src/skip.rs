//! The one way to skip a test, or a part of one, that this machine cannot run.

use std::fmt::Display;
use std::io::Write as _;
use std::net::TcpListener;
use std::path::PathBuf;

use crate::report;

/// Names the file that collects skipped tests, one a line. `./test.sh` prints it in its summary.
const REPORT: &str = "VIVACE_TEST_SKIPPED";

/// Reports the current test as skipped; the caller then returns. Call it on the test's own thread.
///
/// # Panics
/// With `VIVACE_TEST_NO_SKIPS`, which `./test.sh all` sets in CI.
#[track_caller]
pub fn skip(reason: impl Display) {
    let variable = |name: &str| std::env::var(name).ok();
    assert!(
        variable("VIVACE_TEST_NO_SKIPS").is_none(),
        "{reason} (CI does not allow skipped tests)"
    );

    let line = format!("SKIPPED {}: {reason}", report::current_test());
    if report::append(REPORT, &line) {
        return;
    }
    let line = line + "\n";
    // Unlike eprintln!, this is not captured by `cargo test`.
    let _best_effort = std::io::stderr().write_all(line.as_bytes());
    if variable("NEXTEST").is_some() {
        // nextest hides the output of tests that pass.
        let _no_terminal = std::fs::write("/dev/tty", line);
    }
}

/// Software that tests need and `./test.sh all` finds or installs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Chromium or Chrome.
    Browser,
    /// memcached and Redis.
    Caches,
    /// The OpenTelemetry SDKs of Python and Node.
    Clients,
    /// The OpenTelemetry Collector's tail sampling processor. Only the soak installs it.
    Collector,
    /// etcd and etcdctl.
    Etcd,
    /// Jaeger's query service, which has its UI and the descriptors of its API.
    Jaeger,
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
        Tool::Browser => "VIVACE_TEST_BROWSER",
        Tool::Caches => "VIVACE_TEST_CACHES",
        Tool::Clients => "VIVACE_TEST_CLIENTS",
        Tool::Collector => "VIVACE_TEST_COLLECTOR",
        Tool::Etcd => "VIVACE_TEST_ETCD",
        Tool::Jaeger => "VIVACE_TEST_JAEGER",
        Tool::Kafka => "VIVACE_TEST_KAFKA",
        Tool::Prometheus => "VIVACE_TEST_PROMETHEUS",
        Tool::Pyarrow => "VIVACE_TEST_PYARROW",
        Tool::Stores => "VIVACE_TEST_STORES",
    };
    let path = std::env::var_os(variable).map(PathBuf::from);
    if path.is_none() {
        skip(format_args!("{variable} is not set; ./test.sh all sets it"));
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
    use std::fs::File;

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
            "SKIPPED skip::tests::a_missing_tool_is_reported_and_fails_in_ci: VIVACE_TEST_KAFKA is not set; ./test.sh all sets it\n"
        );

        let error = child::run(command.env("VIVACE_TEST_NO_SKIPS", "1")).unwrap_err();
        assert!(error.to_string().contains("CI does not"), "{error}");
        Ok(())
    }
}
