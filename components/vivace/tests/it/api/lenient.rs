//! What is understood although it is written in another way: spans of other versions of OTLP, ids as people have them, half typed queries.

use std::collections::BTreeSet;

use super::support::id;
use crate::common::{Result, Server, list, with_params};
use crate::load::unix_nanos;

/// Posts a span in JSON: what its resource and the span itself have besides ids and times.
fn post_json(server: &Server, id: &str, resource_spans: &str) -> Result {
    let now = unix_nanos();
    let span = format!(
        r#""traceId":"{id}","spanId":"00f067aa0ba902b7","startTimeUnixNano":"{now}","endTimeUnixNano":"{now}""#
    );
    let resource_spans = resource_spans.replace("SPAN", &span);
    let body = format!(r#"{{"resourceSpans":[{resource_spans}]}}"#);
    let json = [("content-type", "application/json")];
    let answer = server.post("/v1/traces", body.as_bytes(), &json)?;
    assert_eq!((answer.status, &*answer.text()), (200, "{}"));
    Ok(())
}

/// Ids of the traces that a filter finds.
fn found(server: &Server, filter: &str) -> Result<Vec<String>> {
    let path = with_params("/api/search", &[("q", &format!("{{ {filter} }}"))]);
    let answer = server.get(&path)?.json()?;
    let ids = list(&answer["traces"]).iter();
    Ok(ids
        .filter_map(|trace| Some(trace["traceID"].as_str()?.to_owned()))
        .collect())
}

/// The server answers for what was sent a moment ago.
fn up_to_now() -> Result<Server> {
    Server::with_yaml("query_frontend:\n  query_end_cutoff: 0s\n")
}

#[test]
fn spans_of_other_versions_of_otlp() -> Result {
    let server = up_to_now()?;
    let (former, future) = (id(0xa1), id(0xa2));
    post_json(
        &server,
        &former,
        r#"{"instrumentationLibrarySpans":[{"instrumentationLibrary":{"name":"old"},
            "spans":[{SPAN,"kind":"SERVER","status":{"deprecatedCode":3}}]}]}"#,
    )?;
    let filter = r#"instrumentation:name = "old" && kind = server && status = error"#;
    assert_eq!(found(&server, filter)?, [former]);
    post_json(
        &server,
        &future,
        r#"{"resource":{"attributes":[{"key":"r","value":{"decimalValue":"1.5"}}]},
            "scopeSpans":[{"spans":[{SPAN,"attributes":[
                {"key":"a","value":{"stringValueStrindex":7}},{"key":"b","value":{"intValue":2}}]}]}]}"#,
    )?;
    assert_eq!(found(&server, "span.b = 2")?, [future]);
    let metrics = server.get("/metrics")?.text();
    assert!(metrics.contains("vivace_distributor_unreadable_values_total 2\n"));
    Ok(())
}

#[test]
fn ids_as_people_have_them_and_half_typed_queries() -> Result {
    let server = up_to_now()?;
    let (cart, mail) = (id(0xab), id(0xcd));
    for (id, service) in [(&cart, "cart"), (&mail, "mail")] {
        let text = format!(
            r#"{{"resource":{{"attributes":[{{"key":"service.name","value":{{"stringValue":"{service}"}}}}]}},
                "scopeSpans":[{{"spans":[{{SPAN,"name":"of {service}",
                    "links":[{{"traceId":"00000000000000000000000000000{service_id}","spanId":"00000000000000fe"}}]}}]}}]}}"#,
            service_id = &id[..3]
        );
        post_json(&server, id, &text)?;
    }
    let upper = cart.to_uppercase();
    for filter in [
        format!("trace:id = \"{upper}\""),
        format!("trace:id = \"00{upper}\" || trace:id = \"0B\""),
        format!("trace:id =~ \"0B|{upper}\""),
        format!("trace:id != \"{}\"", mail.to_uppercase()),
        format!("(trace:id = \"{upper}\") = true"),
        "link:traceID = \"00000000000000000000000000000ABA\"".into(),
        "link:traceID = \"aba\" && link:spanID = \"FE\"".into(),
        "span:id = \"F067AA0BA902B7\" && resource.service.name = \"cart\"".into(),
        "span:parentID = \"0\" && name = \"of cart\"".into(),
    ] {
        assert_eq!(found(&server, &filter)?, [&*cart], "{filter}");
    }
    for (typed, names) in [
        ("{ .service.name = \"cart\" }", &["of cart"][..]),
        ("{ resource.service.name = \"cart\" && na", &["of cart"]),
        ("{ name = \"o\" && resource.service.name = ", &[]),
        ("{ .service.name = \"mail\" && name = \"o", &["of mail"]),
        (
            "{ .service.name = \"mail\" || name = \"o",
            &["of cart", "of mail"],
        ),
        (&format!("{{ trace:id = \"{upper}\" && "), &["of cart"]),
    ] {
        let path = with_params("/api/v2/search/tag/name/values", &[("q", typed)]);
        let answer = server.get(&path)?.json()?;
        let values = list(&answer["tagValues"]).iter();
        let values: BTreeSet<_> = values.filter_map(|value| value["value"].as_str()).collect();
        assert_eq!(values, names.iter().copied().collect(), "{typed}");
    }
    Ok(())
}
