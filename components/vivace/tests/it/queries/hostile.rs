//! Hostile queries end quickly, and leave the memory within its limit.

use super::cases::{Case, case, check_all};
use super::support::{NAMES, RANGE, SEARCH};
use crate::common::Result;

/// Hostile or odd, but right: answered, or refused, quickly. Status 0: 200 or 400.
fn answered() -> Vec<Case> {
    let quantiles: Vec<String> = (1..5000).map(|n| format!("0.{n:04}")).collect();
    let many = format!(
        "{{}} | quantile_over_time(duration, {})",
        quantiles.join(",")
    );
    let deep = |depth| format!("{{ {}true{} }}", "(".repeat(depth), ")".repeat(depth));
    let terms = vec![".a=1"; 5000].join("||");
    let terms = format!("{{{terms}}}");
    let pipes = format!("{{}}{}", " | {}".repeat(3000));
    let descend = format!("{{}}{}", " >> {}".repeat(500));
    vec![
        case(SEARCH, &[("q", "{ .http.url =~ \"(a+)+$\" }")], 200, ""),
        case(
            SEARCH,
            &[("q", "{ name =~ \"((a|aa)+)+$\" || .x =~ \".*.*.*.*.*z\" }")],
            200,
            "",
        ),
        case(SEARCH, &[("q", &terms)], 0, ""),
        case(SEARCH, &[("q", &deep(200))], 0, ""),
        case(SEARCH, &[("q", &deep(20_000))], 0, ""),
        case(SEARCH, &[("q", &pipes)], 0, ""),
        case(SEARCH, &[("q", &descend)], 0, ""),
        case(
            SEARCH,
            &[("q", "{}"), ("limit", "262144"), ("spss", "100")],
            200,
            "",
        ),
        case(RANGE, &[("q", &many)], 0, ""),
        case(
            RANGE,
            &[
                ("q", "{} | rate() by (span:id)"),
                ("maxSeries", "1"),
                ("since", "10m"),
            ],
            200,
            "",
        ),
        case(
            RANGE,
            &[("q", "{} | rate()"), ("maxSeries", "4294967295")],
            200,
            "",
        ),
        case(
            RANGE,
            &[
                ("q", "{} | histogram_over_time(duration) by (name)"),
                ("since", "24h"),
                ("step", "60s"),
            ],
            200,
            "",
        ),
        case(
            RANGE,
            &[
                ("q", "{} | compare({ status = error })"),
                ("since", "1h"),
                ("step", "30s"),
            ],
            200,
            "",
        ),
        // Its answer alone is larger than what queries have.
        case(
            RANGE,
            &[
                ("q", "{} | compare({ status = error }, 100)"),
                ("since", "2h"),
                ("step", "1s"),
            ],
            422,
            "request fewer series, a longer step or a shorter range",
        ),
        case(NAMES, &[("q", &terms)], 0, ""),
        case(NAMES, &[("q", "{ this is { no query")], 200, ""),
    ]
}

#[test]
fn hostile_queries_end_quickly_within_the_memory_limit() -> Result {
    check_all(&answered())
}
