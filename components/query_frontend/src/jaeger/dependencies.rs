//! Calls between services, counted in the newest traces of a range.

use std::collections::{BTreeMap, HashMap, HashSet};

use vivace_engine::{SpanResult, TraceResult};
use vivace_model::SpanId;
use vivace_protocol::internal::Caller;
use vivace_traceql::{Intrinsic, Static};

use super::missing::Missing;
use super::search::Range;
use super::shown_service;
use crate::api::Api;
use crate::error::QueryError;
use crate::spans::{Breath, SERVICE_NAME};

const QUERY: &str = "{} | select(resource.service.name, span:parentID)";

#[derive(Default)]
pub struct Dependencies {
    /// Spans by the service of their parent and their own.
    pub calls: BTreeMap<(String, String), u64>,
    /// Set if the calls are not those of all traces of the range.
    pub sample: Option<String>,
    pub missing: Missing,
}

impl Api {
    /// Of the `lookback` nanoseconds before `end`.
    pub(super) async fn dependencies(
        &self,
        callers: &[Caller],
        end: Option<u64>,
        lookback: Option<u64>,
    ) -> Result<Dependencies, QueryError> {
        let config = &self.queries()?.config;
        let bounds = self.search_bounds(callers)?;
        let until = end.unwrap_or(bounds.now);
        let asked = lookback.map(|lookback| until.saturating_sub(lookback));
        // Jaeger's UI always asks for a week.
        let is_too_long = asked.is_some_and(|start| bounds.is_too_long(start, until));
        let start = match is_too_long {
            true => Some(until.min(bounds.newest()).saturating_sub(bounds.max_range)),
            false => asked,
        };
        let limit = self.allowed_limit(config.jaeger.max_dependency_traces)?;
        let mut found = Dependencies::default();
        let Some(mut plan) =
            self.plan_newest(callers, QUERY.into(), Range { start, end }, limit)?
        else {
            return Ok(found);
        };
        // All of them.
        plan.spec.question.options.spans_per_set = 0;
        let (page, progress) = self.newest(callers, &plan).await?;
        let mut breath = Breath::default();
        for (_, trace) in &page.traces {
            count(trace, &mut found.calls, &mut breath).await;
        }
        found.missing.gaps = progress.gaps;
        found.sample = match (page.next, is_too_long) {
            (Some(_), _) => Some(format!("sample of the newest {limit} traces")),
            (None, true) => Some("sample of the longest allowed search range".into()),
            (None, false) => None,
        };
        Ok(found)
    }
}

fn selected<'s>(span: &'s SpanResult, key: &str) -> Option<&'s str> {
    span.attributes
        .iter()
        .find_map(|(name, value)| match value {
            Static::String(text) if **name == *key => Some(&**text),
            _ => None,
        })
}

async fn count(
    trace: &TraceResult,
    calls: &mut BTreeMap<(String, String), u64>,
    breath: &mut Breath,
) {
    let spans = || {
        let spans = trace.span_sets.iter().flat_map(|set| &set.spans);
        spans.map(|span| (span, shown_service(selected(span, SERVICE_NAME))))
    };
    let (mut services, mut pairs) = (HashMap::new(), HashSet::new());
    for (span, service) in spans() {
        services.insert(span.span_id, service);
        pairs.insert((span.span_id, service));
        breath.step().await;
    }
    for (span, child) in spans() {
        let parent = selected(span, Intrinsic::ParentId.name());
        // A client and a server span may share an ID. The parent is then the one of the child's own service.
        if let Some(id) = parent.and_then(|id| SpanId::from_hex(id).ok())
            && !pairs.contains(&(id, child))
            && let Some(&parent) = services.get(&id)
        {
            *calls.entry((parent.into(), child.into())).or_default() += 1;
        }
        breath.step().await;
    }
}
