//! Two releases of Prometheus give back by PromQL what they were sent: Debian's by version 1, the newer one by both.

use serde_json::Value as Json;
use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_metrics_generator_io::{
    Exemplar, RemoteHistogram, RemoteMetricKind, RemoteValue, Samples, TenantSettings,
};

use super::prometheus::{Prometheus, Release};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, open};

pub const V2: &str = "io.prometheus.write.v2.Request";

pub fn settings() -> TenantSettings {
    TenantSettings {
        org_id: Some("shop".into()),
        native_histograms: true,
        ..TenantSettings::default()
    }
}

pub fn native(factor: f64, reset: bool) -> RemoteHistogram {
    RemoteHistogram {
        schema: 3,
        zero_threshold: 1e-9,
        zero_count: factor,
        count: 7.0 * factor,
        sum: 12.5 * factor,
        buckets: vec![(-2, factor), (-1, 2.0 * factor), (10, 3.0 * factor)],
        reset,
    }
}

/// One collection: a counter, a classic histogram, native ones, and exemplars.
fn collection(at_ms: i64, value: f64) -> Samples {
    let mut samples = Samples::new();
    let exemplar = Exemplar {
        label: "trace_id",
        value_of_label: "abc",
        value: 0.25,
        at_ms: at_ms - 1,
    };
    let calls = [("__name__", "calls_total"), ("service", "shöp")];
    samples.push(
        &calls,
        RemoteMetricKind::Counter,
        at_ms,
        RemoteValue::Number(value),
        &[exemplar],
    );
    for (name, le, value) in [
        ("latency_bucket", "1", value),
        ("latency_bucket", "+Inf", value * 2.0),
        ("latency_count", "", value * 2.0),
        ("latency_sum", "", value / 3.0),
    ] {
        let labels = [("__name__", name), ("le", le)];
        let labels = &labels[..if le.is_empty() { 1 } else { 2 }];
        samples.push(
            labels,
            RemoteMetricKind::Histogram,
            at_ms,
            RemoteValue::Number(value),
            &[],
        );
    }
    for (kind, factor) in [("whole", 4.0), ("parts", 0.5)] {
        let labels = [("__name__", "native"), ("kind", kind)];
        let histogram = native(factor, false);
        let value = RemoteValue::Native(&histogram);
        samples.push(
            &labels,
            RemoteMetricKind::Histogram,
            at_ms,
            value,
            &[exemplar],
        );
    }
    samples
}

async fn comes_back(release: Release, change: impl FnOnce(&mut RemoteWrite)) -> Result {
    let Some(server) = Prometheus::start(release).await? else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let mut write = endpoint(&server.receiver());
    change(&mut write);
    let (mut writer, checkpoint) = open(folder.path(), &endpoints(&[write])?, settings())?;
    assert_eq!(checkpoint, None);
    let start = now_ms() - 10_000;
    let steps: Vec<_> = (0..5u8)
        .map(|step| (start + i64::from(step) * 1000, f64::from(step) * 0.1))
        .collect();
    for (at_ms, value) in &steps {
        writer.append(b"", &collection(*at_ms, *value))?;
    }
    writer.close(PATIENCE).await;

    let times = |factor: f64| -> Vec<_> { steps.iter().map(|(at, v)| (*at, v * factor)).collect() };
    assert_eq!(
        server.samples(r#"calls_total{service="shöp"}"#).await?,
        steps
    );
    let sum: Vec<_> = steps.iter().map(|(at, value)| (*at, value / 3.0)).collect();
    assert_eq!(server.samples("latency_sum").await?, sum);
    assert_eq!(server.samples(r#"latency_bucket{le="1"}"#).await?, steps);
    assert_eq!(
        server.samples(r#"latency_bucket{le="+Inf"}"#).await?,
        times(2.0)
    );
    assert_eq!(server.samples("latency_count").await?, times(2.0));

    for (kind, factor) in [("whole", 4.0), ("parts", 0.5)] {
        let found = server.query(&format!(r#"native{{kind="{kind}"}}"#)).await?;
        is_native(&found, factor)?;
    }
    let exemplars = server.exemplars("calls_total").await?;
    let exemplar = &exemplars[0]["exemplars"][0];
    assert_eq!(exemplar["labels"]["trace_id"], "abc");
    assert_eq!(exemplar["value"], "0.25");
    Ok(())
}

/// The last of the histograms, with schema 3: borders are powers of 2^(1/8).
fn is_native(found: &[Json], factor: f64) -> Result {
    let histogram = &found.first().ok_or("no histogram")?["histogram"][1];
    assert_eq!(histogram["count"], (7.0 * factor).to_string());
    assert_eq!(histogram["sum"], (12.5 * factor).to_string());
    let number = |value: &Json| value.as_str().and_then(|text| text.parse::<f64>().ok());
    let buckets = histogram["buckets"].as_array().ok_or("no buckets")?;
    let buckets: Vec<_> = buckets
        .iter()
        .map(|one| (number(&one[2]), number(&one[3])))
        .collect();
    let border = |index: f64| (index / 8.0).exp2();
    let expected = [
        (1e-9, factor),
        (border(-2.0), factor),
        (border(-1.0), 2.0 * factor),
        (border(10.0), 3.0 * factor),
    ];
    assert_eq!(buckets.len(), expected.len(), "{histogram}");
    for ((upper, count), (border, expected)) in buckets.into_iter().zip(expected) {
        assert_eq!(count, Some(expected), "{histogram}");
        let upper = upper.ok_or("no border")?;
        assert!((upper / border - 1.0).abs() < 1e-9, "{histogram}");
    }
    Ok(())
}

#[tokio::test]
async fn debians_release_by_version_1() -> Result {
    comes_back(Release::Debian, |_| {}).await
}

#[tokio::test]
#[ignore = "needs the Prometheus that is built with Go: ./test.sh soak"]
async fn the_newer_release_by_version_1() -> Result {
    comes_back(Release::Module, |_| {}).await
}

#[tokio::test]
#[ignore = "needs the Prometheus that is built with Go: ./test.sh soak"]
async fn the_newer_release_by_version_2() -> Result {
    comes_back(Release::Module, |write| write.protobuf_message = V2.into()).await
}
