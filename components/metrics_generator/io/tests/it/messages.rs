//! What the messages of both versions say, beside what Prometheus keeps.

use http::HeaderName;
use prost::Message;
use vivace_metrics_generator_io::wire::MetricType;
use vivace_metrics_generator_io::wire::v2::Request;
use vivace_metrics_generator_io::{
    Exemplar, RemoteHistogram, RemoteMetricKind, RemoteValue, Samples, TenantSettings,
};

use super::receiver::{Receiver, Reply, status};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, open};

fn samples() -> Samples {
    let mut samples = Samples::new();
    let one = RemoteValue::Number(1.0);
    for name in ["latency_bucket", "latency_sum", "latency_count"] {
        samples.push(
            &[("__name__", name)],
            RemoteMetricKind::Histogram,
            now_ms(),
            one,
            &[],
        );
    }
    let exemplar = Exemplar {
        label: "trace_id",
        value_of_label: "abc",
        value: 0.5,
        at_ms: 7,
    };
    let labels = [("__name__", "calls_total"), ("service", "calls_total")];
    samples.push(
        &labels,
        RemoteMetricKind::Counter,
        now_ms(),
        one,
        &[exemplar],
    );
    let native = RemoteHistogram::default();
    let labels = [("__name__", "size")];
    let value = RemoteValue::Native(&native);
    samples.push(&labels, RemoteMetricKind::Histogram, now_ms(), value, &[]);
    samples
}

#[tokio::test]
async fn version_1_has_types_in_requests_of_their_own() -> Result {
    let receiver = Receiver::start(|_, _| status(200)).await?;
    let mut write = endpoint(&receiver.url());
    write.metadata_config.send = true;
    let folder = tempfile::tempdir()?;
    let (mut writer, _) = open(
        folder.path(),
        &endpoints(&[write])?,
        TenantSettings::default(),
    )?;
    for _ in 0..3 {
        writer.append(b"", &samples())?;
    }
    writer.close(PATIENCE).await;
    let mut types = Vec::new();
    let mut series = 0;
    for seen in receiver.seen() {
        let message = seen.message()?;
        series += message.timeseries.len();
        let all = message.metadata.into_iter();
        types.extend(all.map(|one| (one.metric_family_name, one.kind)));
    }
    // Native histograms are not for this tenant.
    assert_eq!(series, 3 * 4);
    let expected = [
        ("calls_total".to_owned(), MetricType::Counter as i32),
        ("latency".to_owned(), MetricType::Histogram as i32),
    ];
    assert_eq!(types, expected);
    Ok(())
}

#[tokio::test]
async fn version_2_has_each_text_once() -> Result {
    let written = HeaderName::from_static("x-prometheus-remote-write-samples-written");
    let receiver = Receiver::start(move |_, _| Reply {
        status: 204,
        headers: vec![(written.clone(), "4".into())],
        ..Reply::default()
    })
    .await?;
    let mut write = endpoint(&receiver.url());
    write.protobuf_message = "io.prometheus.write.v2.Request".into();
    write.metadata_config.send = true;
    let folder = tempfile::tempdir()?;
    let settings = TenantSettings {
        native_histograms: true,
        ..TenantSettings::default()
    };
    let (mut writer, _) = open(folder.path(), &endpoints(&[write])?, settings)?;
    writer.append(b"", &samples())?;
    writer.close(PATIENCE).await;
    let seen = receiver.seen();
    assert_eq!(seen.len(), 1);
    let kind = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
    assert_eq!(seen[0].header("content-type"), kind);
    let version = seen[0].header("x-prometheus-remote-write-version");
    assert_eq!(version, "2.0.0");

    let message = Request::decode(seen[0].decompressed()?.as_slice())?;
    let mut symbols = message.symbols.clone();
    assert_eq!(symbols[0], "");
    symbols.sort_unstable();
    symbols.dedup();
    assert_eq!(symbols.len(), message.symbols.len());
    let text = |index: &u32| message.symbols[*index as usize].as_str();
    let calls = &message.timeseries[3];
    let labels: Vec<_> = calls.labels_refs.iter().map(text).collect();
    assert_eq!(
        labels,
        ["__name__", "calls_total", "service", "calls_total"]
    );
    let exemplar: Vec<_> = calls.exemplars[0].labels_refs.iter().map(text).collect();
    assert_eq!(exemplar, ["trace_id", "abc"]);
    assert_eq!(message.timeseries.len(), 5);
    let kinds = message.timeseries.iter().filter_map(|one| one.metadata);
    assert_eq!(
        kinds.map(|one| one.kind).collect::<Vec<_>>(),
        [3, 3, 3, 1, 3]
    );
    Ok(())
}
