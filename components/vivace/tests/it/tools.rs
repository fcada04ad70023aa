//! `vivace doctor`, `vivace plan` and the load generator, with a real server.

use std::process::Command;

use clap::Parser as _;
use vivace_bench::load;

use crate::common::{Options, Result, Server};

/// The exit code and the standard output.
fn run(command: &mut Command) -> Result<(Option<i32>, String)> {
    let output = command.output()?;
    Ok((output.status.code(), String::from_utf8(output.stdout)?))
}

#[test]
fn the_doctor_runs_beside_a_server_and_finds_a_seccomp_filter() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let server = Server::start()?;
    vivace_shards::testing::refuse_io_uring()?;
    let doctor = |flags: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_vivace"));
        command.args(["doctor", "--timeout=2m"]);
        run(command
            .args(flags)
            .env("VIVACE_CONFIG_FILE", server.config_path()))
    };
    let (code, text) = doctor(&[])?;
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains("WARN  io_uring"), "{text}");
    assert!(
        text.contains(&format!("{}/wal/ingest-log", server.data().display())),
        "{text}"
    );
    let (code, text) = doctor(&["-runtime.driver=io_uring"])?;
    assert!(code == Some(1) && text.contains("FAIL  io_uring"), "{text}");
    assert_eq!(server.get("/ready")?.status, 200);
    Ok(())
}

#[test]
fn a_plan_is_printed() -> Result {
    let arguments = ["plan", "--spans-per-second", "50k", "--retention", "2w"];
    let (code, text) = run(Command::new(env!("CARGO_BIN_EXE_vivace")).args(arguments))?;
    assert_eq!(code, Some(0));
    assert!(
        text.starts_with("One process for 50,000 spans/s, kept for 14d\n"),
        "{text}"
    );
    Ok(())
}

#[test]
fn the_load_generator_writes_reads_and_queries_over_tls() -> Result {
    let folder = tempfile::tempdir()?;
    let place = folder.path().display();
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()])?;
    std::fs::write(folder.path().join("cert"), made.cert.pem())?;
    std::fs::write(folder.path().join("key"), made.signing_key.serialize_pem())?;
    let mut server = Server::prepare(Options::yaml("multitenancy_enabled: true\n"))?;
    let tls = format!(
        "          tls: {{cert_file: {place}/cert, key_file: {place}/key}}\n          endpoint:"
    );
    server.edit_config(|config| config.replace("          endpoint:", &tls))?;
    server.launch()?;
    server.wait_ready()?;
    let generate = |line: String| {
        let line = format!("vivace-load --quiet --connections 2 --spans 4000 --seconds 600 {line}");
        Result::Ok(load::run(&load::Options::try_parse_from(
            line.split_whitespace(),
        )?)?)
    };
    for (protocol, port) in [("http", server.otlp_http), ("grpc", server.otlp_grpc)] {
        let target = format!("--protocol {protocol} --target https://localhost:{port}");
        let untrusted = generate(target.clone())
            .err()
            .ok_or("any certificate is accepted")?;
        assert!(untrusted.to_string().contains("certificate"), "{untrusted}");
        let report = generate(format!(
            "{target} --ca-file {place}/cert --header X-Scope-OrgID={protocol} --query-url {} --verify 5 --query-rounds 1 --query-range 60",
            server.url("")
        ))?;
        assert!(
            report.is_good() && report.spans == 4000,
            "{}",
            report.text()
        );
        // The size of a span that `vivace plan` assumes.
        assert!((report.bytes_per_span / 563.0 - 1.0).abs() < 0.05);
        let empty: Vec<_> = report.queries_after.iter().map(|one| one.empty).collect();
        assert_eq!(empty[..4], [0, 0, 1, 0], "{}", report.text());
    }
    Ok(())
}
