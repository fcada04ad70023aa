//! Previews, and the analysis behind recommendations: a query frontend evaluates a set on a random sample of recent traces.

mod api;
pub mod draw;
pub mod message;
mod recent;
mod stored;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::StatusCode;
use prometheus::IntCounterVec;
use serde_json::Value;
use vivace_model::{Partitions, SpanBatch};
use vivace_policy_store::PolicyApiError;
use vivace_protocol::internal::Gaps;
use vivace_query_frontend_io::{DeferredSources, Samplers as _};
use vivace_sampler::{Preview, PreviewReport, TraceArrival};
use vivace_sampling::PolicySet;
use vivace_shards::breathe;
use vivace_shards::memory::{self, Charge, Kind, OverBudget};
use vivace_shards::metrics::counter_vec;
use vivace_shards::time::{timeout, unix_nanos};

pub use self::api::preview_routes;
use crate::client::SamplerClient;
use crate::limits::{PREVIEW_TIMEOUT, PREVIEWS, PREVIEWS_PER_BUDGET, TENANT_PREVIEWS};

static PREVIEWS_TOTAL: LazyLock<IntCounterVec> = LazyLock::new(|| {
    counter_vec(
        "at_previews_total",
        "Evaluations of a policy set on recent traffic, for previews and recommendations.",
        &["source", "result"],
    )
});

pub fn bad_request(message: impl Into<String>) -> PolicyApiError {
    PolicyApiError::new(StatusCode::BAD_REQUEST, "bad_request", message)
}

fn busy(over: OverBudget) -> PolicyApiError {
    PolicyApiError::unavailable(format!(
        "not enough memory for the preview: {over}; retry, or lower max_traces"
    ))
}

/// What an answer lacks, with the first cause of each.
#[derive(Default)]
pub struct Missing(BTreeMap<Option<u32>, String>);

impl Missing {
    pub fn add(&mut self, partition: u32, cause: impl Display) {
        let text = || format!("partition {partition}: {cause}");
        self.0.entry(Some(partition)).or_insert_with(text);
    }

    fn add_gaps(&mut self, gaps: &Gaps) {
        if !gaps.is_empty() {
            self.0.entry(None).or_insert_with(|| gaps.to_string());
        }
    }

    /// Fails if none of so many partitions has answered.
    pub fn refuse_if_all(&self, partitions: usize) -> Result<(), PolicyApiError> {
        match self.0.values().next() {
            Some(first) if self.0.len() >= partitions => Err(PolicyApiError::unavailable(format!(
                "no sampler has answered; {first}"
            ))),
            _ => Ok(()),
        }
    }

    pub fn write_to(self, body: &mut Value) {
        body["partial"] = (!self.0.is_empty()).into();
        body["missing"] = self.0.into_values().collect();
    }
}

/// The tenants of the previews that a process runs.
#[derive(Default)]
pub struct Running(Mutex<Vec<String>>);

struct Turn<'t>(&'t Running, &'t str);

impl Running {
    fn tenants(&self) -> MutexGuard<'_, Vec<String>> {
        // Nothing panics while it is locked.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn enter<'t>(&'t self, tenant: &'t str) -> Result<Turn<'t>, PolicyApiError> {
        let mut all = self.tenants();
        if all.len() >= PREVIEWS
            || all.iter().filter(|one| *one == tenant).count() >= TENANT_PREVIEWS
        {
            let message = format!(
                "too many previews: a query frontend runs {PREVIEWS} at once, {TENANT_PREVIEWS} for one tenant; retry"
            );
            let status = StatusCode::TOO_MANY_REQUESTS;
            return Err(PolicyApiError::new(status, "too_many_previews", message));
        }
        all.push(tenant.to_owned());
        Ok(Turn(self, tenant))
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut all = self.0.tenants();
        if let Some(at) = all.iter().position(|one| one == self.1) {
            all.swap_remove(at);
        }
    }
}

/// The sources of traffic, on one shard.
struct Previews {
    client: Rc<SamplerClient>,
    stored: DeferredSources,
}

#[derive(Clone, Copy)]
struct Extent {
    lookback: Duration,
    max_traces: usize,
}

/// A preview under way.
struct Run<'r> {
    tenant: &'r str,
    preview: Preview,
    /// The window in Unix seconds, both included. Sources move its start up to what they have, and can afford to read.
    start: u64,
    end: u64,
    /// The second of the earliest trace.
    first: Option<u64>,
    missing: Missing,
    charge: Charge,
}

impl Run<'_> {
    async fn take(
        &mut self,
        batches: &[SpanBatch],
        arrivals: Vec<TraceArrival>,
    ) -> Result<(), PolicyApiError> {
        let bytes = self.preview.bytes() + arrivals.len() as u64 * Preview::TRACE_BYTES;
        self.charge.try_resize(bytes).map_err(busy)?;
        self.preview.add(batches, &arrivals, breathe).await;
        Ok(())
    }
}

struct Outcome {
    report: PreviewReport,
    source: &'static str,
    /// Unix seconds. The window is empty without traffic.
    start: u64,
    seconds: f64,
    missing: Missing,
}

impl Previews {
    async fn run(
        &self,
        tenant: &str,
        (draft, current): (&PolicySet, &PolicySet),
        extent: Extent,
    ) -> Result<Outcome, PolicyApiError> {
        let _turn = self.client.shared.previews.enter(tenant)?;
        let is_sampled = self.client.has_policies(tenant);
        let source = if is_sampled { "recent" } else { "stored" };
        let now = Duration::from_nanos(unix_nanos());
        let affordable = memory::limit() / PREVIEWS_PER_BUDGET / Preview::TRACE_BYTES;
        let max_traces = extent.max_traces.min(affordable as usize);
        let preview = Preview::new(draft, current, now.as_secs(), max_traces);
        let mut run = Run {
            tenant,
            preview: preview.map_err(PolicyApiError::invalid)?,
            start: now.saturating_sub(extent.lookback).as_secs(),
            end: now.as_secs(),
            first: None,
            missing: Missing::default(),
            charge: memory::charge(0, Kind::Query),
        };
        let outcome = timeout(PREVIEW_TIMEOUT, async move {
            let layout = self.client.layout();
            match is_sampled {
                true => run.read_recent(&self.client).await?,
                false => {
                    run.read_stored(&self.stored, Partitions::new(layout.partitions))
                        .await?
                }
            }
            let start = run.first.map(|first| first.clamp(run.start, run.end));
            let seconds = start.map(|start| (now.as_secs_f64() - start as f64).max(1.0));
            Ok(Outcome {
                report: run.preview.finish(run.start, layout, breathe).await,
                source,
                start: start.unwrap_or(run.end),
                seconds: seconds.unwrap_or(0.0),
                missing: run.missing,
            })
        });
        let outcome = outcome.await.unwrap_or_else(|_| {
            Err(PolicyApiError::unavailable(format!(
                "the preview took longer than {PREVIEW_TIMEOUT:?}; shorten lookback, or lower max_traces"
            )))
        });
        let result = match &outcome {
            Ok(outcome) if outcome.missing.0.is_empty() => "success",
            Ok(_) => "partial",
            Err(_) => "error",
        };
        PREVIEWS_TOTAL.with_label_values(&[source, result]).inc();
        outcome
    }
}
