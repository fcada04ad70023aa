//! MCP tools see what the token's policy allows, and nothing else.

use serde_json::json;

use super::{CART, Guarded, bearer, prepare, trace_id};
use crate::common::Result;
use crate::support::mcp::{call, message, post};

#[test]
fn a_restricted_reader_sees_only_its_spans_through_every_tool() -> Result {
    let own = Guarded::start(prepare("")?)?;
    let all = bearer(&own.token("all", "traces:read,traces:write", &[])?);
    let cart = bearer(&own.token("cart", "traces:read", &["--selector", CART])?);
    let (all, cart) = ([("authorization", &*all)], [("authorization", &*cart)]);
    assert_eq!(own.write(1, &["cart", "payment"], &all)?.status, 200);
    assert_eq!(own.write(2, &["cart"], &all)?.status, 200);

    let url = own.server.url("/api/mcp");
    let by_name = "{} | count_over_time() by (name)";
    for (tool, arguments) in [
        ("traceql-search", json!({"query": "{} | select(name)"})),
        ("traceql-metrics-instant", json!({"query": by_name})),
        ("traceql-metrics-range", json!({"query": by_name})),
        ("get-trace", json!({"trace_id": trace_id(1)})),
        (
            "get-trace",
            json!({"trace_id": trace_id(1), "max_bytes": 4096}),
        ),
        ("get-trace-summary", json!({"trace_id": trace_id(1)})),
        ("get-span-details", json!({"trace_id": trace_id(1)})),
        (
            "trace-diff",
            json!({"base_trace_id": trace_id(2), "compare_trace_id": trace_id(1)}),
        ),
        (
            "get-attribute-values",
            json!({"name": "resource.service.name"}),
        ),
    ] {
        let whole = call(&url, &all, tool, &arguments)?;
        assert!(whole.contains("payment"), "{tool}: {whole}");
        let part = call(&url, &cart, tool, &arguments)?;
        assert!(
            part.contains("cart") && !part.contains("payment"),
            "{tool}: {part}"
        );
    }
    let filtered = json!({"scope": "resource"});
    assert!(call(&url, &cart, "get-attribute-names", &filtered)?.contains("service.name"));

    let listing = message("tools/list", json!({}));
    assert_eq!(post(&url, &[], &listing)?.status, 401);
    assert_eq!(
        post(&url, &[cart[0], ("x-scope-orgid", "b")], &listing)?.status,
        403
    );
    Ok(())
}
