use vivace_columns::Level;
use vivace_config::blocks::query_frontend::QueryFrontend;
use vivace_config::types::{hours, mins, secs};
use vivace_protocol::internal::SearchQuestion;
use vivace_traceql::{Field, Intrinsic};

use super::*;
use crate::config::QueryConfig;

mod metrics;
mod search;
mod tags;

const SECOND: u64 = 1_000_000_000;
const NOW: u64 = 1_800_000_000;

fn pairs(text: &str) -> Vec<(String, String)> {
    crate::query::pairs(&text.replace('{', "%7B").replace('}', "%7D"))
}

fn bounds() -> Bounds {
    Bounds {
        now: NOW * SECOND,
        default_range: mins(15).as_nanos() as u64,
        cutoff: secs(30).as_nanos(),
        max_range: hours(168).as_nanos() as u64,
        max_range_key: "KEY",
    }
}

fn config() -> QueryConfig {
    QueryConfig::new(&QueryFrontend::default())
}

fn search(text: &str) -> Result<SearchPlan, BadParameter> {
    plan_search(
        RawSearch::from_pairs(&pairs(text))?,
        &config().search,
        bounds(),
    )
}

fn refused_search(text: &str) -> String {
    search(text).map(|plan| plan.spec).unwrap_err().to_string()
}

fn metrics(text: &str, instant: bool) -> Result<MetricsCall, BadMetrics> {
    let bounds = Bounds {
        max_range: hours(24).as_nanos() as u64,
        ..bounds()
    };
    let raw = RawMetrics::from_pairs(&pairs(text), instant)?;
    plan_metrics(&raw, &config().metrics, bounds)
}
