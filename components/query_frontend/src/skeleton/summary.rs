//! `/summary`.

use vivace_skeleton::Skeleton;

use super::Refusal;
use super::json::Json;

/// `limit`: the entries of each list.
pub(super) fn write(json: &mut Json, skeleton: &Skeleton, limit: usize) -> Result<(), Refusal> {
    let summary = skeleton.summary();
    let root = summary
        .root
        .map(|root| skeleton.row(root))
        .unwrap_or_default();
    json.text("rootService", root.service);
    json.text("rootSpanName", root.name);
    json.plain("startTimeUnixNano", summary.start);
    json.plain("durationNanos", summary.duration);
    json.number("errorCount", summary.errors);
    json.number("maxDepth", summary.max_depth);
    json.number("orphanCount", summary.orphans);

    let mut path: Vec<_> = summary.critical_path.iter().take(limit).collect();
    path.sort_unstable();
    json.begin_list("criticalPath");
    for (node, time) in path {
        json.begin_object(None);
        json.row(&skeleton.row(*node));
        json.plain("criticalNanos", time);
        json.end_object();
    }
    json.end_list();
    json.number("criticalPathCount", summary.critical_spans);

    json.begin_list("services");
    for (service, totals) in summary.services.iter().take(limit) {
        json.begin_object(None);
        json.text("service", service);
        json.number("spanCount", totals.spans);
        json.number("errorCount", totals.errors);
        json.plain("durationNanos", totals.duration);
        json.plain("selfNanos", totals.self_time);
        json.end_object();
    }
    json.end_list();
    json.number("serviceCount", summary.service_count);

    for (name, nodes) in [
        ("slowestSpans", &summary.slowest),
        ("errorSpans", &summary.failed),
    ] {
        json.begin_list(name);
        for node in nodes.iter().take(limit) {
            json.row_object(&skeleton.row(*node));
        }
        json.end_list();
    }

    json.number("llmSpanCount", summary.llm_spans);
    json.begin_list("models");
    for (model, totals) in summary.models.iter().take(limit) {
        json.begin_object(None);
        json.text("model", model);
        json.number("spanCount", totals.spans);
        json.number("inputTokens", totals.input_tokens);
        json.number("outputTokens", totals.output_tokens);
        json.end_object();
    }
    json.end_list();
    json.number("modelCount", summary.model_count);
    Ok(json.charge()?)
}
