//! Queues that earlier releases left behind: each folder of `tests/recorded` opens whole.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_metrics_generator_io::{
    Endpoints, RemoteHistogram, RemoteMetricKind, RemoteValue, Samples, TenantSettings,
};

use super::receiver::{Receiver, Seen, status};
use super::support::{PATIENCE, Result, endpoint, open};

/// Nothing recorded is too old.
const AGE: Duration = Duration::from_secs(1 << 40);
/// When the recorded samples were taken.
const AT_MS: i64 = 1_700_000_000_000;

fn recorded(version: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/recorded")
        .join(version)
}

fn named(name: &str, receiver: &Receiver) -> RemoteWrite {
    RemoteWrite {
        name: name.into(),
        ..endpoint(&receiver.url())
    }
}

fn all(configured: &[RemoteWrite]) -> Result<Arc<Endpoints>> {
    let endpoints = Endpoints::new(configured, AGE).map_err(|problem| problem.message)?;
    Ok(Arc::new(endpoints))
}

fn entry(number: u8) -> Samples {
    let mut samples = Samples::new();
    let labels = [("__name__", "m"), ("a", "é")];
    let value = RemoteValue::Number(f64::from(number));
    samples.push(&labels, RemoteMetricKind::Counter, AT_MS, value, &[]);
    let native = RemoteHistogram {
        count: 3.0,
        buckets: vec![(-1, 1.0), (7, 2.0)],
        ..RemoteHistogram::default()
    };
    let labels = [("__name__", "n"), ("a", "native")];
    let value = RemoteValue::Native(&native);
    samples.push(&labels, RemoteMetricKind::Histogram, AT_MS, value, &[]);
    samples
}

/// An endpoint has had the first of three entries.
#[tokio::test]
#[ignore = "makes the folder for a new version of the format"]
async fn record() -> Result {
    let receiver = Receiver::start(|number, _| status(if number == 0 { 200 } else { 503 })).await?;
    let endpoints = all(&[named("one", &receiver)])?;
    let folder = recorded("new");
    let (mut writer, _) = open(&folder, &endpoints, TenantSettings::default())?;
    for number in 0..3 {
        writer.append(&[number, 0xff], &entry(number))?;
    }
    receiver.requests(2).await?;
    writer.close(Duration::ZERO).await;
    Ok(())
}

#[tokio::test]
async fn version_1_opens() -> Result {
    let folder = tempfile::tempdir()?;
    for file in std::fs::read_dir(recorded("1"))? {
        let file = file?;
        std::fs::copy(file.path(), folder.path().join(file.file_name()))?;
    }
    let [one, new] = [
        Receiver::start(|_, _| status(200)).await?,
        Receiver::start(|_, _| status(200)).await?,
    ];
    let endpoints = all(&[named("one", &one), named("new", &new)])?;
    let settings = TenantSettings {
        native_histograms: true,
        ..TenantSettings::default()
    };
    let (writer, checkpoint) = open(folder.path(), &endpoints, settings)?;
    assert_eq!(checkpoint, Some(vec![2, 0xff]));
    writer.close(PATIENCE).await;
    let numbers = |receiver: &Receiver| -> Result<Vec<f64>> {
        let seen = receiver.seen();
        let values: Result<Vec<_>> = seen.iter().map(Seen::values).collect();
        let values = values?.concat().into_iter();
        Ok(values.filter(|one| one.0 == "é").map(|one| one.1).collect())
    };
    assert_eq!(numbers(&one)?, [1.0, 2.0]);
    assert_eq!(numbers(&new)?, [2.0]);
    let message = new.seen()[0].message()?;
    let native = &message.timeseries[1].histograms[0];
    assert_eq!(native.positive_deltas, [1, 1]);
    assert_eq!(native.timestamp, AT_MS);
    Ok(())
}
