//! The queries of a dashboard, and those with large results, as paths. Times are Unix seconds.

use std::ops::Range;

use crate::scenario::connection::escape;

/// Half of the people open the overview, and the others the page of a service.
pub const FILTERS: [&str; 6] = [
    "true",
    r#"resource.service.name = "payment""#,
    "true",
    r#"resource.service.name = "checkout""#,
    "true",
    r#"resource.service.name = "frontend""#,
];
const GROUPS: [&str; 6] = [
    "resource.service.name",
    "name",
    "span.http.route",
    "span.http.response.status_code",
    "resource.k8s.pod.name",
    "span.db.system",
];

pub fn panel(query: &str, Range { start, end }: &Range<u64>, step: u64) -> String {
    let query = escape(query);
    format!("/api/metrics/query_range?q={query}&start={start}&end={end}&step={step}s")
}

/// 24 panels. The comparison has one step for the whole range.
pub fn page(filter: &str, range: &Range<u64>, step: u64) -> Vec<String> {
    let mut queries = Vec::new();
    queries.extend(GROUPS.map(|by| format!("{{ {filter} }} | rate() by ({by})")));
    queries.extend(GROUPS.map(|by| format!("{{ {filter} && status = error }} | rate() by ({by})")));
    for by in &GROUPS[..5] {
        queries.push(format!(
            "{{ {filter} }} | quantile_over_time(duration, .5, .9, .99) by ({by})"
        ));
    }
    let servers = format!("{{ {filter} && kind = server }}");
    queries.extend([
        format!("{{ {filter} }} | histogram_over_time(duration)"),
        format!("{{ {filter} }} | avg_over_time(duration) by (span.user_agent.original)"),
        "{ nestedSetParent < 0 } | rate()".into(),
        "{ nestedSetParent < 0 } | quantile_over_time(duration, .9) by (name)".into(),
        format!("{servers} >> {{ status = error }} | rate() by (resource.service.name)"),
        format!("{{ {filter} }} > {{ duration > 200ms }} | count_over_time() by (name)"),
    ]);
    let comparison = format!("{servers} | compare({{ status = error }})");
    let comparison = panel(&comparison, range, range.end - range.start);
    let panels = queries.iter().map(|query| panel(query, range, step));
    panels.chain([comparison]).collect()
}

/// With their names.
pub fn large(range: &Range<u64>) -> [(&'static str, String); 6] {
    let times = format!("start={}&end={}", range.start, range.end);
    let rate = |rest, step| panel(&format!("{{}} | rate() by {rest}"), range, step);
    let quantile = |by, step| {
        let query = format!("{{}} | quantile_over_time(duration, .9) by ({by})");
        panel(&query, range, step)
    };
    [
        ("rate by route", rate("(span.http.route)", 15)),
        ("causes", format!("/api/causes?baseline=auto&{times}")),
        ("rate by user", rate("(span.user.id) | topk(10)", 60)),
        ("quantile by user", quantile("span.user.id", 60)),
        (
            "quantile by name and pod",
            quantile("name, resource.k8s.pod.name", 3),
        ),
        (
            "search for 50,000",
            format!("/api/search?q=%7B%7D&limit=50000&{times}"),
        ),
    ]
}
