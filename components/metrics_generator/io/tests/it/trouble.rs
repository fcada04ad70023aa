//! Real servers that are away, refuse samples, or get them twice.

use std::time::Duration;

use vivace_metrics_generator_io::{RemoteMetricKind, RemoteValue, Samples};
use vivace_testkit::asynchronous::eventually_some;

use super::prometheus::{Prometheus, Release};
use super::real::{V2, native, settings};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, numbers, open};

#[tokio::test]
async fn stale_series_end() -> Result {
    ends(Release::Debian, "prometheus.WriteRequest").await
}

#[tokio::test]
#[ignore = "needs the Prometheus that is built with Go: ./test.sh soak"]
async fn stale_series_end_in_the_newer_release() -> Result {
    ends(Release::Module, V2).await
}

async fn ends(release: Release, message: &str) -> Result {
    let Some(server) = Prometheus::start(release).await? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let mut write = endpoint(&server.receiver());
    write.protobuf_message = message.into();
    let endpoints = endpoints(&[write])?;
    let (mut writer, _) = open(folder.path(), &endpoints, settings())?;
    let at_ms = now_ms() - 2000;
    let [ends, stays] = [[("__name__", "ends")], [("__name__", "stays")]];
    let histogram = native(1.0, true);
    let mut samples = numbers(at_ms, &[(&ends, 1.0), (&stays, 1.0)]);
    let wide = [("__name__", "wide")];
    samples.push(
        &wide,
        RemoteMetricKind::Histogram,
        at_ms,
        RemoteValue::Native(&histogram),
        &[],
    );
    writer.append(b"", &samples)?;
    eventually_some("all three", || async {
        let found = server.query(r#"{__name__=~"ends|stays|wide"}"#).await?;
        Ok((found.len() == 3).then_some(()))
    })
    .await?;
    let mut samples = Samples::new();
    for labels in [ends, wide] {
        samples.push(
            &labels,
            RemoteMetricKind::Gauge,
            at_ms + 1000,
            RemoteValue::Stale,
            &[],
        );
    }
    writer.append(b"", &samples)?;
    writer.close(PATIENCE).await;
    let found = server.query(r#"{__name__=~"ends|stays|wide"}"#).await?;
    assert_eq!(found.len(), 1);
    assert_eq!(found[0]["metric"]["__name__"], "stays");
    Ok(())
}

#[tokio::test]
async fn a_server_that_was_away_gets_everything_in_order() -> Result {
    let Some(mut server) = Prometheus::start(Release::Debian).await? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let endpoints = endpoints(&[endpoint(&server.receiver())])?;
    let (mut writer, _) = open(folder.path(), &endpoints, settings())?;
    let start = now_ms() - 100_000;
    let mut expected = Vec::new();
    for step in 0..60u8 {
        if step == 10 {
            server.kill();
        }
        let (at, value) = (start + i64::from(step) * 1000, f64::from(step));
        writer.append(&[step], &numbers(at, &[(&[("__name__", "m")], value)]))?;
        expected.push((at, value));
        if step == 30 {
            // So is the sender: it takes up its work where it was.
            writer.close(Duration::ZERO).await;
            let (again, checkpoint) = open(folder.path(), &endpoints, settings())?;
            assert_eq!(checkpoint, Some(vec![30]));
            writer = again;
        }
    }
    server.restart().await?;
    writer.close(PATIENCE).await;
    assert_eq!(server.samples("m").await?, expected);
    Ok(())
}

#[tokio::test]
async fn a_poisoned_series_costs_only_itself() -> Result {
    let Some(server) = Prometheus::start(Release::Debian).await? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let endpoints = endpoints(&[endpoint(&server.receiver())])?;
    let (mut writer, _) = open(folder.path(), &endpoints, settings())?;
    let at_ms = now_ms() - 1000;
    let mut samples = Samples::new();
    for index in 0..500 {
        // A name that no metric may have.
        let name = if index == 123 { "0 bad" } else { "good" };
        let labels = [("__name__", name), ("index", &index.to_string())];
        samples.push(
            &labels,
            RemoteMetricKind::Gauge,
            at_ms,
            RemoteValue::Number(1.0),
            &[],
        );
    }
    writer.append(b"", &samples)?;
    writer.close(PATIENCE).await;
    let found = server.query("count(good)").await?;
    assert_eq!(found[0]["value"][1], "499");
    Ok(())
}

/// After a power loss a position may be older than what was sent.
async fn comes_again(release: Release, message: &str) -> Result {
    let Some(server) = Prometheus::start(release).await? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let mut write = endpoint(&server.receiver());
    write.protobuf_message = message.into();
    let endpoints = endpoints(&[write])?;
    let start = now_ms() - 100_000;
    let mut old = Vec::new();
    let mut expected = Vec::new();
    for run in 0..3 {
        let (mut writer, _) = open(folder.path(), &endpoints, settings())?;
        for step in 0..4 {
            let number = run * 4 + step;
            let mut samples = Samples::new();
            for index in 0..100 {
                let labels = [("__name__", "m"), ("index", &index.to_string())];
                let at_ms = start + number * 1000;
                let value = RemoteValue::Number(number as f64);
                samples.push(&labels, RemoteMetricKind::Counter, at_ms, value, &[]);
            }
            expected.push((start + number * 1000, number as f64));
            writer.append(b"", &samples)?;
        }
        writer.close(PATIENCE).await;
        let files = std::fs::read_dir(folder.path())?.map(|file| Ok(file?.path()));
        let files: Result<Vec<_>> = files.collect();
        let is_position =
            |path: &&std::path::PathBuf| path.extension().is_some_and(|end| end == "position");
        let files = files?;
        let position = files.iter().find(is_position).ok_or("no position")?;
        match run {
            0 => old = std::fs::read(position)?,
            _ => std::fs::write(position, &old)?,
        }
    }
    for index in [0, 99] {
        let found = server.samples(&format!(r#"m{{index="{index}"}}"#)).await?;
        assert_eq!(found, expected);
    }
    Ok(())
}

#[tokio::test]
async fn samples_that_come_again_do_no_harm() -> Result {
    comes_again(Release::Debian, "prometheus.WriteRequest").await
}

#[tokio::test]
#[ignore = "needs the Prometheus that is built with Go: ./test.sh soak"]
async fn samples_that_come_again_do_no_harm_in_the_newer_release() -> Result {
    comes_again(Release::Module, V2).await
}
