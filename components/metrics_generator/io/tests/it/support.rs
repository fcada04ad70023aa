//! What the tests share.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::runtime::Handle;
use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_config::types::PromDuration;
use vivace_metrics_generator_io::{
    Endpoints, RemoteMetricKind, RemoteValue, RemoteWriter, Samples, TenantSettings,
};
pub use vivace_testkit::PATIENCE;

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const MAX_AGE: Duration = Duration::from_secs(4 * 3600);

pub fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.unwrap_or_default().as_millis() as i64
}

/// An endpoint that is tried again soon.
pub fn endpoint(url: &str) -> RemoteWrite {
    let mut write = RemoteWrite {
        url: url.to_owned(),
        ..RemoteWrite::default()
    };
    write.queue_config.max_backoff = PromDuration::from_millis(100);
    write.queue_config.retry_on_http_429 = true;
    write.metadata_config.send = false;
    write
}

pub fn endpoints(configured: &[RemoteWrite]) -> Result<Arc<Endpoints>> {
    let endpoints = Endpoints::new(configured, MAX_AGE);
    let endpoints = endpoints.map_err(|problem| format!("{}: {}", problem.path, problem.message));
    Ok(Arc::new(endpoints?))
}

/// A writer on the test's runtime.
pub fn open(
    folder: &Path,
    endpoints: &Arc<Endpoints>,
    settings: TenantSettings,
) -> Result<(RemoteWriter, Option<Vec<u8>>)> {
    Ok(RemoteWriter::open(
        folder,
        endpoints,
        settings,
        &Handle::current(),
    )?)
}

/// Series with these values.
pub fn numbers(at_ms: i64, series: &[(&[(&str, &str)], f64)]) -> Samples {
    let mut samples = Samples::new();
    for (labels, value) in series {
        samples.push(
            labels,
            RemoteMetricKind::Counter,
            at_ms,
            RemoteValue::Number(*value),
            &[],
        );
    }
    samples
}
