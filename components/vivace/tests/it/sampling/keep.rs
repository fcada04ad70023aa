//! `adaptive_traces.keep`.

use super::*;

#[test]
fn keep_alone_stores_errors_new_shapes_and_about_its_percentage() -> Result {
    const TRACES: u64 = 10_000;
    let server = start("adaptive_traces: {keep: 5%, decision: {wait: 500ms}}")?;
    let root = |trace| Span {
        is_root: true,
        ..Span::child(trace, 0xff)
    };
    for first in (1..=TRACES).step_by(1000) {
        let spans: Vec<Span> = (first..first + 1000).map(root).collect();
        send(server.otlp_http, "a", &spans)?;
    }
    let (failed, rare) = (TRACES + 1, TRACES + 2);
    let spans = [
        root(failed),
        Span::error(failed, 1),
        root(rare),
        Span::child(rare, 1),
    ];
    send(server.otlp_http, "a", &spans)?;

    assert_eq!(
        wait_for_decision(&server, "a", failed, "keep")?["policy"],
        "errors"
    );
    let kept = wait_for_decision(&server, "a", rare, "keep")?;
    let vote = &kept["votes"][2];
    assert!(
        kept["policy"] == "diversity" && vote["vote"] == 1.0 && vote["reason"].is_string(),
        "{kept}"
    );
    let estimate = || metric(&server, "a", "{} | count_over_time()");
    let is_close = |found: f64, expected: f64| (found / expected - 1.0).abs() < 0.25;
    let waited = eventually(PATIENCE, || {
        Ok(is_close(estimate()?, TRACES as f64) && is_close(stored(&server, "a")?, 500.0))
    });
    let found = (estimate()?, stored(&server, "a")?);
    waited.map_err(|error| format!("{error}: {found:?}"))?;

    let policies = get(&server, "a", &format!("{API}/policies"))?.json()?;
    let names = list(&policies).iter().map(|policy| &policy["name"]);
    assert!(
        names.eq(["errors", "anomalies", "diversity", "volumetric"].iter()),
        "{policies}"
    );
    Ok(())
}
