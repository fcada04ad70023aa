//! `/api/causes` behind the gate, through HTTP, the command line and MCP.

use serde_json::{Value, json};

use super::{CART, Guarded, bearer, prepare, printed, vivace};
use crate::common::Result;
use crate::support::faults::traffic;
use crate::support::mcp::call;

#[test]
fn every_client_names_the_slow_service_from_the_spans_that_its_token_may_see() -> Result {
    let own = Guarded::start(prepare("")?)?;
    let all = own.token("all", "traces:read,traces:write", &[])?;
    let cart = own.token("cart", "traces:read", &["--selector", CART])?;
    let writer = own.token("writer", "traces:write", &[])?;
    for body in [traffic(1..60, 1200, 10), traffic(60..100, 60, 200)] {
        let headers = [
            ("authorization", &*bearer(&all)),
            ("content-type", "application/json"),
        ];
        assert_eq!(own.server.post("/v1/traces", &body, &headers)?.status, 200);
    }
    assert_eq!(own.server.get("/api/causes")?.status, 401);
    assert_eq!(own.get("/api/causes", &writer)?.status, 403);

    let (server, mcp) = (own.server.url(""), own.server.url("/api/mcp"));
    for token in [&all, &cart] {
        let answer = own.get("/api/causes", token)?.json()?;
        assert!(
            answer["traces"] == 40 && answer["baselineTraces"] == 59,
            "{answer}"
        );
        assert_eq!(answer["causes"][0]["service"], "cart", "{answer}");
        assert_eq!(
            answer.to_string().contains("payment"),
            *token == all,
            "{answer}"
        );

        let causes = |more: &[&str]| {
            printed(vivace(
                &[&["query", "--server", &server, "causes"], more].concat(),
                token,
            )?)
        };
        let text = causes(&[])?;
        let example = answer["causes"][0]["findings"][0]["examples"][0].as_str();
        for part in [
            "1. cart (score",
            "The self time of cart",
            "SERVICE",
            example.ok_or("no example")?,
        ] {
            assert!(text.contains(part) && !text.contains('\u{1b}'), "{text}");
        }
        let printed: Value =
            serde_json::from_str(&causes(&["--json", "--baseline-start", "30m"])?)?;
        assert_eq!(printed["causes"], answer["causes"]);
        assert!(causes(&["--baseline-end", "2h"])?.contains("each side needs at least"));

        let result = call(
            &mcp,
            &[("authorization", &bearer(token))],
            "find-causes",
            &json!({}),
        )?;
        assert_eq!(
            serde_json::from_str::<Value>(&result)?["causes"],
            answer["causes"]
        );
    }
    Ok(())
}
