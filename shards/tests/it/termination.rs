//! SIGTERM asks the process to stop; a second one ends it at once.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::time::Duration;

use vivace_shards::runtime::{self, Config};
use vivace_shards::time::sleep;
use vivace_shards::{shard_id, shutdown};
use vivace_testkit::child;

/// The child process.
#[expect(
    unsafe_code,
    reason = "the test must not inherit how SIGHUP is handled"
)]
fn serve(how: String) {
    let disposition = match how.as_str() {
        "nohup" => libc::SIG_IGN,
        _ => libc::SIG_DFL,
    };
    // SAFETY: neither disposition is a handler, so no code runs on the signal.
    unsafe { libc::signal(libc::SIGHUP, disposition) };
    shutdown::on_termination_signals().unwrap();
    shutdown::on_hangup().unwrap();
    assert_eq!(shutdown::ignores_hangup(), how == "nohup");
    let config = Config {
        shards: 2,
        pin: false,
        ..Config::default()
    };
    runtime::run(config, move || {
        let stubborn = how == "stubborn";
        async move {
            if shard_id() == 0 {
                println!("ready");
            }
            shutdown::signal().wait().await;
            if shard_id() == 0 {
                println!(
                    "stopping: {}",
                    shutdown::signal().reason().unwrap_or_default()
                );
            }
            if stubborn {
                sleep(Duration::from_secs(60)).await;
            }
            Ok(())
        }
    })
    .unwrap();
}

fn start(how: &str) -> (Child, impl FnMut(&str)) {
    let mut child = child::command(how)
        .unwrap()
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let expect = move |text: &str| {
        // The test harness writes into the same line.
        assert!(
            lines.any(|line| line.unwrap().contains(text)),
            "{text} was not said"
        );
    };
    (child, expect)
}

fn terminate(child: &Child) {
    vivace_testkit::signal(child.id(), "TERM").unwrap();
}

#[test]
fn the_first_signal_stops_in_order() {
    if let Some(how) = child::argument() {
        return serve(how);
    }
    let (mut child, mut expect) = start("obedient");
    expect("ready");
    terminate(&child);
    expect("stopping: signal 15");
    assert!(child.wait().unwrap().success());
}

#[test]
fn the_second_signal_ends_at_once() {
    if let Some(how) = child::argument() {
        return serve(how);
    }
    let (mut child, mut expect) = start("stubborn");
    expect("ready");
    terminate(&child);
    expect("stopping: signal 15");
    terminate(&child);
    assert_eq!(child.wait().unwrap().code(), Some(128 + 15));
}

#[test]
fn a_hangup_stops_in_order_unless_it_is_ignored() {
    if let Some(how) = child::argument() {
        return serve(how);
    }
    for how in ["obedient", "nohup"] {
        let (mut child, mut expect) = start(how);
        expect("ready");
        vivace_testkit::signal(child.id(), "HUP").unwrap();
        if how == "nohup" {
            terminate(&child);
            expect("stopping: signal 15");
        } else {
            expect("stopping: signal 1");
        }
        assert!(child.wait().unwrap().success());
    }
}
