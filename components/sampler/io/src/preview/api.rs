//! `POST /preview`, `GET /stats`, and the advice for `/recommendations`.

use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use vivace_policy_store::{
    Advice, Advisor, PREFIX, PolicyApiError, Proposal, recommendation_routes, request_body,
    timestamp,
};
use vivace_protocol::access::Grant;
use vivace_query_frontend_io::DeferredSources;
use vivace_sampler::limits::CONCLUSIVE_TRACES;
use vivace_sampler::recommend;
use vivace_sampling::{Code, PolicySet};
use vivace_shards::http::{Methods, RequestContext, Response, Route, TemplateError, response};
use vivace_shards::time::unix_nanos;
use vivace_storage::Storage;

use super::{Extent, Previews, bad_request};
use crate::client::SamplerClient;
use crate::limits::{
    ADVICE_TRACES, PREVIEW_LOOKBACK, PREVIEW_MAX_LOOKBACK, PREVIEW_MAX_TRACES, PREVIEW_TRACES,
};
use crate::stats;

/// Of a shard of a query frontend: previews, stats and recommendations.
pub fn preview_routes(
    client: &Rc<SamplerClient>,
    stored: &DeferredSources,
    storage: &Storage,
) -> Result<Vec<Route>, TemplateError> {
    let previews = Rc::new(Previews {
        client: Rc::clone(client),
        stored: stored.clone(),
    });
    let mut routes = recommendation_routes(&client.shared.policies, storage, previews.clone())?;
    let prefix = client.shared.config.http_api_prefix.trim_end_matches('/');
    for (method, path) in [(Method::POST, "preview"), (Method::GET, "stats")] {
        let (previews, storage) = (Rc::clone(&previews), storage.clone());
        let handler = async move |request| match previews.serve(&storage, request).await {
            Ok(body) => response::private_json(StatusCode::OK, &body),
            Err(refusal) => Response::from(refusal),
        };
        let path = format!("{prefix}{PREFIX}/{path}");
        let route = Route::new(Methods::only(&[method]), &path, handler)?;
        routes.push(route.refuse(|refusal, _| PolicyApiError::from(refusal.clone()).into()));
    }
    Ok(routes)
}

/// The set, if the body has one, and how much traffic it is tried on. A set may stand beside the options instead of in `policy_set`.
fn parse(mut body: Value) -> Result<(Option<Value>, Extent), PolicyApiError> {
    let mut take = |key| (body.as_object_mut()?.remove(key)).filter(|value| !value.is_null());
    let lookback = take("lookback").map_or(Some(PREVIEW_LOOKBACK), |value| {
        let duration: vivace_config::types::Duration = value.as_str()?.parse().ok()?;
        Some(duration.as_std())
    });
    let lookback =
        lookback.filter(|one| (Duration::from_secs(1)..=PREVIEW_MAX_LOOKBACK).contains(one));
    let lookback = lookback.ok_or_else(|| {
        let most = PREVIEW_MAX_LOOKBACK.as_secs() / 60;
        let message = format!("expected a duration from 1s to {most}m");
        PolicyApiError::at("lookback", Code::OutOfRange, message)
    })?;
    let max_traces = take("max_traces").map_or(Some(PREVIEW_TRACES), |value| {
        usize::try_from(value.as_u64()?).ok()
    });
    let max_traces = max_traces.filter(|count| (1..=PREVIEW_MAX_TRACES).contains(count));
    let max_traces = max_traces.ok_or_else(|| {
        let message = format!("expected a whole number from 1 to {PREVIEW_MAX_TRACES}");
        PolicyApiError::at("max_traces", Code::OutOfRange, message)
    })?;
    if take("baseline").is_some_and(|baseline| baseline != "current") {
        return Err(PolicyApiError::at(
            "baseline",
            Code::InvalidValue,
            "must be \"current\"",
        ));
    }
    let set = take("policy_set");
    let other = body.as_object().and_then(|keys| keys.keys().next());
    let set = match (set, other) {
        (Some(_), Some(key)) => {
            let message = "unknown field; expected policy_set, lookback or max_traces";
            return Err(PolicyApiError::at(key, Code::UnknownField, message));
        }
        (None, Some(_)) => Some(body),
        (Some(set), None) if !set.is_object() => {
            return Err(PolicyApiError::at(
                "policy_set",
                Code::InvalidValue,
                "expected an object",
            ));
        }
        (set, None) => set,
    };
    Ok((
        set,
        Extent {
            lookback,
            max_traces,
        },
    ))
}

impl Previews {
    async fn serve(
        &self,
        storage: &Storage,
        mut request: RequestContext,
    ) -> Result<Value, PolicyApiError> {
        // The gate refuses readers with label policies: these answers tell of all spans.
        let grant = request.grant::<Grant>()?;
        let tenant = grant.tenant();
        if request.method != Method::POST {
            return stats::get(&self.client, tenant, request.query()).await;
        }
        if !request.query().is_empty() {
            return Err(bad_request(
                "lookback and max_traces belong in the request body",
            ));
        }
        let (document, extent) = parse(request_body(&mut request).await?)?;
        let policies = &self.client.shared.policies;
        let draft = policies.draft(storage, tenant, document).await?;
        let sets = (&draft.checked.set, &draft.current);
        let outcome = self.run(tenant, sets, extent).await?;
        let mut body = json!(outcome.report);
        let caveat = |(path, message): &(String, &str)| json!({"path": path, "code": "approximate", "message": message});
        let warnings = draft.checked.warnings.iter().map(|one| json!(one));
        body["warnings"] = (warnings.chain(outcome.report.caveats.iter().map(caveat))).collect();
        body["source"] = outcome.source.into();
        body["current"]["version"] = draft.current.version.into();
        body["window"] = json!({
            "start": timestamp(outcome.start),
            "end": timestamp(outcome.start + outcome.seconds as u64),
            "seconds": (outcome.seconds * 10.0).round() / 10.0,
        });
        outcome.missing.write_to(&mut body);
        Ok(body)
    }
}

impl Advisor for Previews {
    fn advise<'a>(
        &'a self,
        tenant: &'a str,
        set: &'a PolicySet,
    ) -> LocalBoxFuture<'a, Result<Advice, PolicyApiError>> {
        async move {
            let extent = Extent {
                lookback: PREVIEW_LOOKBACK,
                max_traces: ADVICE_TRACES,
            };
            let outcome = self.run(tenant, (set, set), extent).await?;
            let (report, now) = (&outcome.report, unix_nanos() / 1_000_000_000);
            let proposals = recommend(set, report, outcome.seconds, now).into_iter();
            let proposals = proposals.map(|one| Proposal {
                rule: one.rule,
                message: one.message,
                policies: one.policies,
            });
            Ok(Advice {
                traces: report.evaluated_traces,
                is_conclusive: report.evaluated_traces >= CONCLUSIVE_TRACES
                    && outcome.missing.0.is_empty(),
                proposals: proposals.collect(),
            })
        }
        .boxed_local()
    }
}
