//! Bad queries are refused with the reason.

use super::cases::{Case, case, check_all};
use super::support::{INSTANT, NAMES, RANGE, SEARCH};
use crate::common::Result;

fn refused() -> Vec<Case> {
    let q = |text: &'static str| [("q", text)];
    vec![
        case(
            SEARCH,
            &q("{foo}"),
            400,
            "invalid TraceQL query: parse error at line 1, col 2: unknown identifier: foo",
        ),
        case(
            SEARCH,
            &q("{ .a = "),
            400,
            "invalid TraceQL query: parse error",
        ),
        case(
            SEARCH,
            &q("{ 1 + \"a\" = 2 }"),
            400,
            "invalid TraceQL query",
        ),
        case(SEARCH, &q("{ .a =~ \"[\" }"), 400, "invalid regex"),
        case(SEARCH, &q("{ parent = 1 }"), 400, "not yet supported"),
        case(
            SEARCH,
            &q("{ .a =~ \"(x{1000}){1000}\" }"),
            400,
            "invalid TraceQL query",
        ),
        case(
            SEARCH,
            &q("({} | rate()) / ({} | rate())"),
            500,
            "math expressions not supported",
        ),
        case(
            SEARCH,
            &q("{ duration / (1 - 1) > 1 && 1 / 0 = 1 }"),
            500,
            "division by zero",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("tags", "a=b")],
            400,
            "can't specify tags and q in the same query",
        ),
        case(
            SEARCH,
            &[("tags", "a=\"")],
            400,
            "invalid tags: unterminated quoted value at pos 5",
        ),
        case(
            SEARCH,
            &[("tags", "a=1 a=2")],
            400,
            "invalid tags: tag a has been set twice",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("limit", "2147483648")],
            400,
            "limit 2147483648 exceeds max limit 262144",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("limit", "4294967296")],
            400,
            "invalid limit",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("limit", "0")],
            400,
            "invalid limit: must be a positive number",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("spss", "101")],
            400,
            "spans per span set exceeds 100. received 101",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("start", "10"), ("end", "5")],
            400,
            "start must be before end",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("start", "1"), ("end", "4294967295")],
            400,
            "exceeds 168h0m0s",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("start", "abc"), ("end", "5")],
            400,
            "invalid start: parsing \"abc\": invalid syntax: expected Unix seconds",
        ),
        case(
            SEARCH,
            &[("q", "{}"), ("since", "foo")],
            400,
            "could not parse 'since' parameter",
        ),
        case(
            RANGE,
            &[],
            400,
            "parse error : syntax error: unexpected $end",
        ),
        case(RANGE, &q("{}"), 400, "not a metrics query"),
        case(RANGE, &q("{} | rate("), 400, "parse error at line 1"),
        case(
            RANGE,
            &[("q", "{} | rate()"), ("step", "-5s")],
            400,
            "cannot parse \"-5s\" to a valid duration",
        ),
        case(
            RANGE,
            &[("q", "{} | rate()"), ("step", "abc")],
            400,
            "cannot parse \"abc\" to a valid duration",
        ),
        case(
            RANGE,
            &[("q", "{} | rate()"), ("step", "1ns"), ("since", "23h")],
            400,
            "is too small, minimum step",
        ),
        case(
            RANGE,
            &[("q", "{} | rate()"), ("since", "25h")],
            400,
            "exceeds the maximum allowed duration of 24h0m0s; the limit is set by query_frontend.metrics.max_duration",
        ),
        case(
            RANGE,
            &[
                ("q", "{} | rate()"),
                ("start", "0001-01-01T00:00:00Z"),
                ("end", "9999-12-31T23:59:59Z"),
            ],
            400,
            "",
        ),
        case(
            RANGE,
            &[("q", "{} | rate()"), ("start", "20"), ("end", "10")],
            400,
            "end must be greater than start",
        ),
        case(
            INSTANT,
            &[("q", "{} | rate()"), ("start", "20"), ("end", "10")],
            400,
            "end must be greater than start",
        ),
        case(
            INSTANT,
            &q("{ 1 / 0 = 1 } | rate()"),
            500,
            "division by zero",
        ),
        case(NAMES, &[("scope", "foo")], 400, "invalid scope: foo"),
        case(
            NAMES,
            &[("start", "5")],
            400,
            "must provide both or neither",
        ),
        case(
            "/api/v2/search/tag/foo/values",
            &[],
            400,
            "please provide a valid tagName: failed to parse identifier foo",
        ),
        case(
            "/api/v2/search/tag/.a%7D/values",
            &[],
            400,
            "please provide a valid tagName",
        ),
        case(
            "/api/v2/search/tag/.a/values",
            &[("limit", "x")],
            400,
            "invalid limit",
        ),
    ]
}

#[test]
fn bad_queries_are_refused_with_the_reason() -> Result {
    check_all(&refused())
}
