//! How entries become requests, and what is left out.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use vivace_config::types::PromDuration;
use vivace_metrics_generator_io::limits::{PROBES, SEGMENT_BYTES};
use vivace_metrics_generator_io::{
    Endpoints, RemoteMetricKind, RemoteValue, Samples, TenantSettings,
};
use vivace_testkit::asynchronous::eventually_some;

use super::receiver::{Receiver, status};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, numbers, open};

/// One sample of each series.
fn series(names: &[&str], value: f64) -> Samples {
    let mut samples = Samples::new();
    for name in names {
        let labels = [("__name__", "m"), ("a", *name)];
        samples.push(
            &labels,
            RemoteMetricKind::Gauge,
            now_ms(),
            RemoteValue::Number(value),
            &[],
        );
    }
    samples
}

#[tokio::test]
async fn requests_are_no_longer_than_configured() -> Result {
    let receiver = Receiver::start(|_, _| status(200)).await?;
    let mut write = endpoint(&receiver.url());
    write.queue_config.max_samples_per_send = 10;
    let folder = tempfile::tempdir()?;
    let settings = TenantSettings::default();
    let (mut writer, _) = open(folder.path(), &endpoints(&[write])?, settings)?;
    let names: Vec<_> = (0..25).map(|index| index.to_string()).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    writer.append(b"", &series(&names, 1.0))?;
    writer.close(PATIENCE).await;
    let lengths: Result<Vec<_>> = receiver
        .seen()
        .iter()
        .map(|one| Ok(one.values()?.len()))
        .collect();
    let mut lengths = lengths?;
    lengths.sort_unstable();
    assert_eq!(lengths, [5, 10, 10]);
    Ok(())
}

#[tokio::test]
async fn a_series_that_comes_twice_stays_in_order() -> Result {
    // The first request is the slowest: those beside it are done before.
    let receiver = Receiver::start(|number, _| {
        let mut reply = status(200);
        reply.after = Duration::from_millis(if number == 0 { 300 } else { 0 });
        reply
    })
    .await?;
    let mut write = endpoint(&receiver.url());
    write.queue_config.max_samples_per_send = 1;
    let folder = tempfile::tempdir()?;
    let settings = TenantSettings::default();
    let (mut writer, _) = open(folder.path(), &endpoints(&[write])?, settings)?;
    let mut samples = Samples::new();
    for (step, name) in ["x", "y", "x", "x", "z"].into_iter().enumerate() {
        let labels = [("__name__", "m"), ("a", name)];
        let at_ms = now_ms() + step as i64;
        let value = RemoteValue::Number(step as f64);
        samples.push(&labels, RemoteMetricKind::Gauge, at_ms, value, &[]);
    }
    writer.append(b"", &samples)?;
    writer.close(PATIENCE).await;
    let values: Result<Vec<_>> = receiver.seen().iter().map(|one| one.values()).collect();
    let of_x = values?.concat().into_iter().filter(|one| one.0 == "x");
    assert_eq!(of_x.map(|one| one.1).collect::<Vec<_>>(), [0.0, 2.0, 3.0]);
    Ok(())
}

#[tokio::test]
async fn who_refuses_everything_is_not_asked_for_ever() -> Result {
    let receiver = Receiver::start(|_, seen| {
        let values = seen.values().unwrap_or_default();
        status(if values.iter().any(|one| one.1 == 1.0) {
            400
        } else {
            200
        })
    })
    .await?;
    let folder = tempfile::tempdir()?;
    let endpoints = endpoints(&[endpoint(&receiver.url())])?;
    let (mut writer, _) = open(folder.path(), &endpoints, TenantSettings::default())?;
    let names: Vec<_> = (0..2000).map(|index| index.to_string()).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    for _ in 0..20 {
        writer.append(b"", &series(&names, 1.0))?;
    }
    writer.append(b"", &series(&["last"], 2.0))?;
    writer.close(PATIENCE).await;
    let seen = receiver.seen();
    assert_eq!(
        seen.last().ok_or("nothing")?.values()?,
        [("last".to_owned(), 2.0)]
    );
    // After the first probes, one more in collections 1, 2, 4, 8 and 16.
    assert_eq!(seen.len(), 21 + PROBES + 5);
    Ok(())
}

#[tokio::test]
async fn good_series_get_through_again_after_everything_was_refused() -> Result {
    let is_bad = |one: &(String, f64)| one.1 < 3.0 || one.0.starts_with("bad");
    let receiver = Receiver::start(move |_, seen| {
        let values = seen.values().unwrap_or_default();
        status(if values.iter().any(is_bad) { 400 } else { 200 })
    })
    .await?;
    let folder = tempfile::tempdir()?;
    let endpoints = endpoints(&[endpoint(&receiver.url())])?;
    let (mut writer, _) = open(folder.path(), &endpoints, TenantSettings::default())?;
    let names: Vec<_> = (0..1000).map(|index| index.to_string()).collect();
    let names: Vec<_> = names.iter().map(String::as_str).chain(["bad"]).collect();
    for round in 0..18 {
        writer.append(b"", &series(&names, f64::from(round)))?;
    }
    writer.close(PATIENCE).await;
    let requests: Result<Vec<_>> = receiver.seen().iter().map(|one| one.values()).collect();
    let accepted = requests?.into_iter().filter(|all| !all.iter().any(is_bad));
    assert_eq!(accepted.flatten().filter(|one| one.1 == 17.0).count(), 1000);
    Ok(())
}

#[tokio::test]
async fn refused_series_hold_up_the_others_once() -> Result {
    let relents = Arc::new(AtomicBool::new(false));
    let relented = Arc::clone(&relents);
    let receiver = Receiver::start(move |_, seen| {
        let values = seen.values().unwrap_or_default();
        let is_bad = values.iter().any(|one| one.0 == "3" || one.0 == "77");
        status(if is_bad && !relented.load(Relaxed) {
            400
        } else {
            200
        })
    })
    .await?;
    let folder = tempfile::tempdir()?;
    let endpoints = endpoints(&[endpoint(&receiver.url())])?;
    let (mut writer, _) = open(folder.path(), &endpoints, TenantSettings::default())?;
    let names: Vec<_> = (0..100).map(|index| index.to_string()).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let mut requests = Vec::new();
    for round in 0..4 {
        relents.store(round >= 2, Relaxed);
        let before = receiver.seen().len();
        writer.append(b"", &series(&names, f64::from(round)))?;
        let sent = || async {
            let text = vivace_shards::metrics::render();
            let tenant = folder.path().file_name().unwrap_or_default();
            let pending = text.lines().find(|line| {
                line.contains("samples_pending") && line.contains(&*tenant.to_string_lossy())
            });
            Ok(pending.filter(|line| line.ends_with(" 0")).map(|_| ()))
        };
        eventually_some("the round", sent).await?;
        requests.push(receiver.seen().len() - before);
    }
    writer.close(PATIENCE).await;
    // The others; the suspects, and each of them; both are accepted; all in one.
    assert!(requests[0] > 6);
    assert_eq!(requests[1..], [4, 2, 1]);
    Ok(())
}

#[tokio::test]
async fn old_samples_are_left_out_if_configured() -> Result {
    let receiver = Receiver::start(|_, _| status(200)).await?;
    let mut write = endpoint(&receiver.url());
    write.queue_config.sample_age_limit = PromDuration::from_millis(600_000);
    let folder = tempfile::tempdir()?;
    let settings = TenantSettings::default();
    let (mut writer, _) = open(folder.path(), &endpoints(&[write])?, settings)?;
    let [old, new] = [
        [("__name__", "m"), ("a", "old")],
        [("__name__", "m"), ("a", "new")],
    ];
    let mut samples = numbers(now_ms() - 1_200_000, &[(&old, 1.0)]);
    samples.push(
        &new,
        RemoteMetricKind::Gauge,
        now_ms(),
        RemoteValue::Number(2.0),
        &[],
    );
    writer.append(b"", &samples)?;
    writer.close(PATIENCE).await;
    let seen = receiver.seen();
    assert_eq!(seen.len(), 1);
    assert_eq!(seen[0].values()?, [("new".to_owned(), 2.0)]);
    Ok(())
}

#[tokio::test]
async fn entries_do_not_wait_longer_than_the_queue_may() -> Result {
    let receiver = Receiver::start(|_, _| status(503)).await?;
    let write = endpoint(&receiver.url());
    let endpoints = Endpoints::new(&[write], Duration::ZERO).map_err(|problem| problem.message)?;
    let folder = tempfile::tempdir()?;
    let settings = TenantSettings::default();
    let (mut writer, _) = open(folder.path(), &Arc::new(endpoints), settings)?;
    writer.append(b"kept", &series(&["x"], 1.0))?;
    // Ends before the deadline only if the sender gives up.
    let closed = tokio::time::timeout(PATIENCE / 2, writer.close(PATIENCE)).await;
    assert!(closed.is_ok());
    Ok(())
}

#[tokio::test]
async fn what_was_sent_leaves_the_disk() -> Result {
    let is_back = Arc::new(AtomicBool::new(false));
    let back = Arc::clone(&is_back);
    let receiver = Receiver::start(move |_, _| match back.load(Relaxed) {
        true => status(200),
        false => status(503),
    })
    .await?;
    let folder = tempfile::tempdir()?;
    let endpoints = endpoints(&[endpoint(&receiver.url())])?;
    let settings = TenantSettings::default();
    let (mut writer, _) = open(folder.path(), &endpoints, settings)?;
    // Each fills a segment.
    let checkpoint = vec![7; SEGMENT_BYTES as usize];
    for value in 0..4 {
        writer.append(&checkpoint, &series(&["x"], f64::from(value)))?;
    }
    let segments = || -> Result<usize> {
        let files = std::fs::read_dir(folder.path())?.flatten();
        let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
        Ok(names.filter(|name| name.ends_with(".segment")).count())
    };
    assert_eq!(segments()?, 4);
    is_back.store(true, Relaxed);
    // Nothing else is appended. The newest stays, since it has the checkpoint.
    eventually_some("one segment", || async {
        Ok((segments()? == 1).then_some(()))
    })
    .await?;
    writer.close(PATIENCE).await;
    assert_eq!(segments()?, 1);
    Ok(())
}
