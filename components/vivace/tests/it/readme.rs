//! The start in README.md, and the examples of the page on sending traces, against a process with default settings.

use std::fs::File;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use vivace_testkit::{PATIENCE, Process, Result, Tool, eventually, installed, skip};

use crate::common::send;

/// HTTP, gRPC, and OTLP over gRPC and over HTTP.
const DEFAULT_PORTS: [u16; 4] = [3200, 9095, 4317, 4318];

const SENDING: &str = "docs/get-started/sending-traces.md";

/// The fenced code blocks of a page in one language.
fn code_blocks(page: &str, language: &str) -> Result<Vec<String>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = std::fs::read_to_string(root.join(page))?;
    let blocks = text.split("\n```").skip(1).step_by(2);
    let code = blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n'));
    let code: Vec<String> = code.map(str::to_owned).collect();
    assert!(!code.is_empty(), "{page} has no {language} block");
    Ok(code)
}

/// The standard output of a command that has to succeed.
fn output_of(command: &mut Command) -> Result<String> {
    let output = command.env("no_proxy", "localhost").output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {errors}");
    Ok(String::from_utf8(output.stdout)?)
}

/// What `cargo run --release` does, with the binary that is built already.
fn start_with_defaults(folder: &Path) -> Result<Process> {
    let log = folder.join("log.txt");
    let mut command = Command::new(env!("CARGO_BIN_EXE_vivace"));
    let file = File::create(&log)?;
    command.current_dir(folder).stdout(file.try_clone()?);
    let mut server = Process::spawn(command.stderr(file))?;
    eventually(PATIENCE, || {
        if let Some(status) = server.try_wait()? {
            let log = std::fs::read_to_string(&log)?;
            return Err(format!("the server ended with {status}:\n{log}").into());
        }
        let ready = send("GET", "http://127.0.0.1:3200/ready", &[]);
        Ok(ready.is_ok_and(|answer| answer.status == 200))
    })?;
    Ok(server)
}

/// Each `curl` of the `sh` blocks succeeds, and each but the first, which sends the trace, finds it.
fn run_shell_examples(folder: &Path) -> Result {
    let examples = code_blocks(SENDING, "sh")?.join("\n");
    let script = format!("curl() {{ command curl \"$@\"; printf '\\0'; }}\n{examples}");
    let mut shell = Command::new("bash");
    shell.args(["-euo", "pipefail", "-c", &script]);
    let output = output_of(shell.current_dir(folder))?;
    let requests: Vec<&str> = examples
        .lines()
        .filter(|line| line.starts_with("curl "))
        .collect();
    let responses: Vec<&str> = output.split_terminator('\0').collect();
    assert!(requests.len() > 1, "{examples}");
    assert_eq!(responses.len(), requests.len(), "{output}");
    for (request, response) in requests.iter().zip(responses).skip(1) {
        let is_found = response.contains("\"GET /cart\"") || response.contains("\"shop\"");
        assert!(is_found, "{request}\n{response}");
    }
    Ok(())
}

/// The example prints the URL of the trace that it has sent.
fn run_python_example(clients: &Path) -> Result {
    for example in code_blocks(SENDING, "python")? {
        let mut python = Command::new(clients.join("python/bin/python"));
        let url = output_of(python.args(["-c", &example]))?;
        let trace = send("GET", url.trim(), &[])?.text();
        assert!(trace.contains("\"cart.items\""), "{url}{trace}");
    }
    Ok(())
}

/// One test, because there is only one set of default ports.
#[test]
fn examples_work_with_default_settings() -> Result {
    let start = code_blocks("README.md", "bash")?.concat();
    let is_plain =
        |line: &str| line.split('#').next().map(str::trim) == Some("cargo run --release");
    assert!(start.lines().any(is_plain), "{start}");
    for port in DEFAULT_PORTS {
        // The examples must not reach somebody else's server, under either address of localhost.
        for host in ["127.0.0.1", "::1"] {
            let bound = TcpListener::bind((host, port));
            if bound.is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse) {
                skip(format_args!("the default port {port} is in use"));
                return Ok(());
            }
        }
    }
    let folder = tempfile::tempdir()?;
    let _server = start_with_defaults(folder.path())?;
    assert!(folder.path().join("data").is_dir());
    run_shell_examples(folder.path())?;
    let root = send("GET", "http://localhost:3200", &[("accept", "text/html")])?;
    let page = format!("http://localhost:3200/{}", root.header("location"));
    let explorer = send("GET", &page, &[])?;
    assert_eq!(explorer.status, 200);
    assert!(explorer.header("content-type").starts_with("text/html"));
    match installed(Tool::Clients) {
        Some(clients) => run_python_example(&clients),
        None => Ok(()),
    }
}
