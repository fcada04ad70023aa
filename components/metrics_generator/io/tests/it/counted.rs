//! The metrics of a tenant and an endpoint.

use std::time::Duration;

use http::HeaderName;
use vivace_config::blocks::remote_write::{Relabel, RelabelAction, RemoteWrite};
use vivace_metrics_generator_io::{RemoteMetricKind, RemoteValue, Samples, TenantSettings};
use vivace_shards::metrics::render;
use vivace_testkit::asynchronous::eventually_some;

use super::real::V2;
use super::receiver::{Receiver, Reply, status};
use super::support::{Result, endpoint, endpoints, now_ms, open};

/// The lines of a tenant: what stands before the labels, and the value.
fn lines(tenant: &str) -> Vec<(String, String)> {
    let tenant = format!("tenant=\"{tenant}\"");
    let text = render();
    let lines = text.lines().filter(|line| line.contains(&tenant));
    let line = |line: &str| {
        let name = line.split('{').next().unwrap_or_default();
        let name = name.trim_start_matches("prometheus_remote_storage_");
        let value = line.rsplit(' ').next().unwrap_or_default();
        let reason = line.split("reason=\"").nth(1).unwrap_or_default();
        let reason = reason.split('"').next().unwrap_or_default();
        (format!("{name}{reason}"), value.to_owned())
    };
    lines.map(line).collect()
}

fn samples(at_ms: i64) -> Samples {
    let mut samples = Samples::new();
    for a in ["good", "bad", "dropped"] {
        let labels = [("__name__", "m"), ("a", a)];
        samples.push(
            &labels,
            RemoteMetricKind::Gauge,
            at_ms,
            RemoteValue::Number(1.0),
            &[],
        );
    }
    samples
}

#[tokio::test]
async fn metrics_say_what_became_of_samples() -> Result {
    let receiver = Receiver::start(|number, seen| {
        let values = seen.values().unwrap_or_default();
        status(match values.iter().any(|one| one.0 == "bad") {
            _ if number == 0 || number > 3 => 503,
            true => 400,
            false => 200,
        })
    })
    .await?;
    let mut write = endpoint(&receiver.url().replace("//", "//user:hidden@"));
    write.name = "one".into();
    write.write_relabel_configs = vec![Relabel {
        source_labels: vec!["a".into()],
        regex: "dropped".into(),
        action: RelabelAction::Drop,
        ..Relabel::default()
    }];
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("counted");
    let (mut writer, _) = open(&path, &endpoints(&[write])?, TenantSettings::default())?;
    let at_ms = now_ms();
    writer.append(b"", &samples(at_ms))?;
    writer.append(b"", &samples(at_ms + 1000))?;
    receiver.requests(5).await?;
    let sent = (at_ms as f64 / 1000.0).to_string();
    let newest = ((at_ms + 1000) as f64 / 1000.0).to_string();
    for (name, value) in [
        ("samples_total", "1"),
        ("samples_failed_total", "1"),
        ("samples_dropped_totaldropped_series", "2"),
        ("samples_pending", "3"),
        ("queue_highest_sent_timestamp_seconds", &sent),
        ("highest_timestamp_in_seconds", &newest),
    ] {
        eventually_some(name, || async {
            let found = lines("counted");
            let is_there = found.iter().any(|one| one.0 == name && one.1 == value);
            is_there
                .then_some(())
                .map(Some)
                .ok_or_else(|| format!("{found:?}").into())
        })
        .await?;
    }
    let text = render();
    let address = receiver.address;
    let labels = format!(r#"{{remote_name="one",tenant="counted",url="http://{address}/write"}}"#);
    assert!(text.contains(&labels), "{text}");
    assert!(!text.contains("hidden"));
    writer.close(Duration::ZERO).await;
    assert_eq!(lines("counted"), []);
    Ok(())
}

/// Sends two collections of three samples. Returns how many are counted as sent, and as failed.
async fn sent_and_failed(tenant: &str, write: RemoteWrite) -> Result<[String; 2]> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join(tenant);
    let (mut writer, _) = open(&path, &endpoints(&[write])?, TenantSettings::default())?;
    writer.append(b"", &samples(now_ms()))?;
    writer.append(b"", &samples(now_ms() + 1000))?;
    let is_sent = || std::future::ready(Ok(writer.is_sent().then_some(())));
    eventually_some("both collections", is_sent).await?;
    let found: std::collections::BTreeMap<_, _> = lines(tenant).into_iter().collect();
    Ok(["samples_total", "samples_failed_total"].map(|name| found[name].clone()))
}

#[tokio::test]
async fn a_rate_limited_request_is_dropped_unless_retries_are_on() -> Result {
    for (retry, counts, requests) in [(false, ["3", "3"], 2), (true, ["6", "0"], 3)] {
        let receiver =
            Receiver::start(|number, _| status(if number == 0 { 429 } else { 200 })).await?;
        let mut write = endpoint(&receiver.url());
        write.queue_config.retry_on_http_429 = retry;
        let found = sent_and_failed(&format!("retry-{retry}"), write).await?;
        assert_eq!(found, counts);
        assert_eq!(receiver.seen().len(), requests);
    }
    Ok(())
}

#[tokio::test]
async fn what_an_endpoint_did_not_write_has_failed() -> Result {
    let written = HeaderName::from_static("x-prometheus-remote-write-samples-written");
    let receiver = Receiver::start(move |number, _| Reply {
        status: 204,
        headers: vec![(written.clone(), (number * 2).to_string())],
        ..Reply::default()
    })
    .await?;
    let mut write = endpoint(&receiver.url());
    write.protobuf_message = V2.into();
    assert_eq!(sent_and_failed("unwritten", write).await?, ["2", "4"]);
    assert_eq!(receiver.seen().len(), 2);
    Ok(())
}

#[tokio::test]
async fn what_is_dropped_whole_is_counted_once() -> Result {
    let receiver = Receiver::start(|_, _| status(400)).await?;
    let found = sent_and_failed("all-refused", endpoint(&receiver.url())).await?;
    assert_eq!(found, ["0", "6"]);
    Ok(())
}
