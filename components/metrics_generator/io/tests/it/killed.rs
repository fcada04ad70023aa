//! A process is killed while it appends, again and again; what it had appended is sent in order, and once.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Stdio;

use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_metrics_generator_io::{RemoteWriter, TenantSettings};
use vivace_testkit::child;

use super::receiver::{Receiver, Seen, status};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, numbers, open};

/// The same endpoint at any URL, so that it keeps its place.
fn named(url: &str) -> RemoteWrite {
    RemoteWrite {
        name: "one".into(),
        ..endpoint(url)
    }
}

fn append(writer: &mut RemoteWriter, number: u64) -> Result {
    let labels = [("__name__", "m")];
    let samples = numbers(now_ms(), &[(&labels, number as f64)]);
    writer.append(&number.to_le_bytes(), &samples)?;
    Ok(())
}

fn after(checkpoint: Option<Vec<u8>>) -> Result<u64> {
    Ok(match checkpoint {
        Some(number) => u64::from_le_bytes(number.as_slice().try_into()?) + 1,
        None => 0,
    })
}

/// The child process.
async fn append_until_killed(folder: &str) -> Result {
    let away = Receiver::start(|_, _| status(503)).await?;
    let endpoints = endpoints(&[named(&away.url())])?;
    let (mut writer, checkpoint) = open(Path::new(folder), &endpoints, TenantSettings::default())?;
    for number in after(checkpoint)?.. {
        append(&mut writer, number)?;
        let mut out = std::io::stdout().lock();
        // On a line of its own, whatever the test program has written.
        writeln!(out, "\n{number}")?;
        out.flush()?;
    }
    Ok(())
}

#[tokio::test]
async fn what_a_killed_process_appended_is_sent_once() -> Result {
    if let Some(folder) = child::argument() {
        return append_until_killed(&folder).await;
    }
    let folder = tempfile::tempdir()?;
    let mut told = 0;
    for round in 1..6 {
        let mut child = child::command(folder.path())?
            .stdout(Stdio::piped())
            .spawn()?;
        let out = child.stdout.take().ok_or("no output")?;
        let lines = BufReader::new(out).lines().map_while(|line| line.ok());
        let numbers = lines.filter_map(|line| line.parse::<u64>().ok());
        told = numbers.take(round * 7).last().ok_or("nothing appended")?;
        child.kill()?;
        child.wait()?;
    }
    let receiver = Receiver::start(|_, _| status(200)).await?;
    let endpoints = endpoints(&[named(&receiver.url())])?;
    let (writer, checkpoint) = open(folder.path(), &endpoints, TenantSettings::default())?;
    let next = after(checkpoint)?;
    assert!(next > told, "{next} of {told}");
    writer.close(PATIENCE).await;
    let values: Result<Vec<_>> = receiver.seen().iter().map(Seen::values).collect();
    let values: Vec<_> = values?
        .concat()
        .into_iter()
        .map(|one| one.1 as u64)
        .collect();
    assert_eq!(values, (0..next).collect::<Vec<_>>());
    Ok(())
}
