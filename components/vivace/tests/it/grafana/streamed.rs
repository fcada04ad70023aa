//! The same over the streaming service, on both ports.

use super::*;

/// Every message is one that Grafana can take; gives the messages without their sizes.
fn fitting<A>(messages: Vec<Sized<A>>) -> Vec<A> {
    let sizes: Vec<usize> = messages.iter().map(|message| message.bytes).collect();
    assert!(!sizes.is_empty(), "a stream without a message");
    assert!(sizes.iter().all(|bytes| *bytes < LARGEST_MESSAGE));
    assert!(sizes.iter().all(|bytes| *bytes <= PACKET), "{sizes:?}");
    messages
        .into_iter()
        .map(|message| message.message)
        .collect()
}

/// Traces by id, later replacing earlier; attributes have no order.
fn traces_of(messages: Vec<SearchResponse>) -> BTreeMap<String, TraceSearchMetadata> {
    let mut traces = BTreeMap::new();
    for mut trace in messages.into_iter().flat_map(|message| message.traces) {
        let by_key = |attribute: &KeyValue| format!("{attribute:?}");
        let sets = trace.span_sets.iter_mut().chain(&mut trace.span_set);
        for set in sets {
            set.attributes.sort_by_key(by_key);
            for span in &mut set.spans {
                span.attributes.sort_by_key(by_key);
            }
        }
        traces.insert(trace.trace_id.clone(), trace);
    }
    traces
}

#[test]
fn streamed_searches_add_up_to_the_answer() -> Result {
    let shop = Shop::open()?;
    let selected = "resource.service.name, span.http.route, span.http.method, span.url.path, resource.k8s.pod.name, resource.service.version, status, kind, duration, statusMessage, nestedSetLeft, nestedSetRight, nestedSetParent";
    let queries = [
        ("{ status = error }".to_owned(), 1216, 3),
        ("{ .nothing = 1 }".to_owned(), 20, 3),
        (format!("{{}} | select({selected})"), 1216, 100),
        (
            "{} | by(resource.service.name) | count() > 2".to_owned(),
            1216,
            20,
        ),
    ];
    let mut pieces = 0;
    for (query, limit, spans) in queries {
        let (limit_text, spans_text) = (limit.to_string(), spans.to_string());
        let params = [
            ("q", query.as_str()),
            ("limit", &limit_text),
            ("spss", &spans_text),
        ];
        let unary: SearchResponse = shop.message("/api/search", &params)?;
        let unary = traces_of(vec![unary]);
        assert_eq!(unary.is_empty(), query.contains("nothing"));
        for port in [shop.server.grpc, shop.server.http] {
            let request = SearchRequest {
                query: query.clone(),
                limit,
                spans_per_span_set: spans,
                start: u32::try_from(shop.start)?,
                end: u32::try_from(shop.end)?,
                ..SearchRequest::default()
            };
            let messages = stream::<_, SearchResponse>(port, "Search", None, request)??;
            let messages = fitting(messages);
            pieces = pieces.max(messages.len());
            assert!(messages.iter().all(|message| message.metrics.is_some()));
            assert!(traces_of(messages) == unary, "{query} on port {port}");
        }
    }
    assert!(pieces > 1, "nothing was large enough to be cut");

    // "Save & test" with streaming: nothing of the last 15 minutes is there.
    let now = u32::try_from(
        std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)?
            .as_secs(),
    )?;
    let request = SearchRequest {
        query: "{}".into(),
        limit: 1,
        start: now - 900,
        end: now,
        ..SearchRequest::default()
    };
    stream::<_, SearchResponse>(shop.server.http, "Search", None, request)??;
    Ok(())
}

#[test]
fn streamed_tags_add_up_to_the_answer() -> Result {
    let shop = Shop::open()?;
    let names = SearchTagsRequest {
        start: u32::try_from(shop.start)?,
        end: u32::try_from(shop.end)?,
        ..SearchTagsRequest::default()
    };
    let values = SearchTagValuesRequest {
        tag_name: "resource.service.name".into(),
        query: "{ status = error }".into(),
        start: names.start,
        end: names.end,
        ..SearchTagValuesRequest::default()
    };
    let old_values = SearchTagValuesRequest {
        tag_name: "service.name".into(),
        query: String::new(),
        ..values.clone()
    };
    let q = [("q", values.query.as_str())];
    for port in [shop.server.grpc, shop.server.http] {
        let streamed = stream::<_, SearchTagsResponse>(port, "SearchTags", None, names.clone())??;
        let streamed: BTreeSet<_> = fitting(streamed)
            .into_iter()
            .flat_map(|m| m.tag_names)
            .collect();
        let unary: SearchTagsResponse = shop.message("/api/search/tags", &[])?;
        assert_eq!(streamed, unary.tag_names.into_iter().collect());
        assert!(streamed.contains("service.name"));

        let scoped = |messages: Vec<SearchTagsV2Response>| -> BTreeSet<(String, String)> {
            let scopes = messages.into_iter().flat_map(|message| message.scopes);
            scopes
                .flat_map(|scope| {
                    scope
                        .tags
                        .into_iter()
                        .map(move |tag| (scope.name.clone(), tag))
                })
                .collect()
        };
        let streamed =
            stream::<_, SearchTagsV2Response>(port, "SearchTagsV2", None, names.clone())??;
        let unary: SearchTagsV2Response = shop.message("/api/v2/search/tags", &[])?;
        let unary = scoped(vec![unary]);
        assert!(unary.len() > 30);
        assert_eq!(scoped(fitting(streamed)), unary);

        let streamed = stream::<_, SearchTagValuesResponse>(
            port,
            "SearchTagValues",
            None,
            old_values.clone(),
        )??;
        let streamed: BTreeSet<_> = fitting(streamed)
            .into_iter()
            .flat_map(|m| m.tag_values)
            .collect();
        let path = "/api/search/tag/service.name/values";
        let unary: SearchTagValuesResponse = shop.message(path, &[])?;
        assert!(unary.tag_values.len() >= 12);
        assert_eq!(streamed, unary.tag_values.into_iter().collect());

        let typed = |messages: Vec<SearchTagValuesV2Response>| -> BTreeSet<String> {
            let values = messages.into_iter().flat_map(|message| message.tag_values);
            values.map(|value| format!("{value:?}")).collect()
        };
        let streamed = stream::<_, SearchTagValuesV2Response>(
            port,
            "SearchTagValuesV2",
            None,
            values.clone(),
        )??;
        let path = "/api/v2/search/tag/resource.service.name/values";
        let unary: SearchTagValuesV2Response = shop.message(path, &q)?;
        let unary = typed(vec![unary]);
        assert!(!unary.is_empty());
        assert_eq!(typed(fitting(streamed)), unary);
    }
    Ok(())
}

/// Labels as text that does not depend on how they came.
fn label_text(pairs: &[KeyValue]) -> Result<BTreeMap<String, String>> {
    use vivace_protocol::tempopb::Value as Any;
    let mut text = BTreeMap::new();
    for pair in pairs {
        let value = pair.value.as_ref().and_then(|value| value.value.as_ref());
        let value = match value {
            Some(Any::String(value)) => format!("{value:?}"),
            Some(Any::Double(value)) => format!("{value:?}"),
            Some(Any::Int(value)) => format!("{value:?}"),
            other => return Err(format!("label {other:?}").into()),
        };
        text.insert(pair.key.clone(), value);
    }
    Ok(text)
}

fn label_text_of_json(pairs: &Value) -> Result<BTreeMap<String, String>> {
    let mut text = BTreeMap::new();
    for (key, value) in labels(pairs) {
        let value = match (
            &value["stringValue"],
            &value["doubleValue"],
            &value["intValue"],
        ) {
            (Value::String(value), _, _) => format!("{value:?}"),
            (_, Value::Number(value), _) => format!("{:?}", value.as_f64().unwrap_or(f64::NAN)),
            (_, _, Value::String(value)) => value.clone(),
            _ => return Err(format!("label {value}").into()),
        };
        text.insert(key, value);
    }
    Ok(text)
}

type Points = BTreeMap<(BTreeMap<String, String>, u64), f64>;

fn assert_close(streamed: &Points, unary: &Points, what: &str) {
    let keys = |points: &Points| points.keys().cloned().collect::<Vec<_>>();
    assert_eq!(keys(streamed), keys(unary), "{what}");
    for (key, value) in unary {
        let other = streamed[key];
        assert!(
            (value - other).abs() <= 1e-9 * value.abs(),
            "{what} {key:?}: {other} for {value}"
        );
    }
}

#[test]
fn streamed_metrics_add_up_to_the_answer() -> Result {
    let shop = Shop::open()?;
    let queries = [
        "{} | rate() by (resource.service.name)",
        "{ kind = server } | quantile_over_time(duration, .5, .99) by (name)",
        "{} | histogram_over_time(duration)",
        "{} | count_over_time() by (span:id)",
        "{ .nothing = 1 } | rate() by (name)",
    ];
    let (start, end) = (shop.start * SECOND, shop.end * SECOND);
    for query in queries {
        let params = [("q", query), ("step", "30s")];
        let mut unary = Points::new();
        for one in list(&shop.json("/api/metrics/query_range", &params)?["series"]) {
            let of = label_text_of_json(&one["labels"])?;
            for sample in list(&one["samples"]) {
                let value = sample["value"].as_f64().unwrap_or_default();
                unary.insert((of.clone(), number(&sample["timestampMs"])?), value);
            }
        }
        let mut unary_instant = Points::new();
        for one in list(&shop.json("/api/metrics/query", &[("q", query)])?["series"]) {
            let value = one["value"].as_f64().unwrap_or_default();
            unary_instant.insert((label_text_of_json(&one["labels"])?, 0), value);
        }
        assert_eq!(unary.is_empty(), query.contains("nothing"));
        for port in [shop.server.grpc, shop.server.http] {
            let request = QueryRangeRequest {
                query: query.to_owned(),
                start,
                end,
                step: 30 * SECOND,
                ..QueryRangeRequest::default()
            };
            let messages =
                stream::<_, QueryRangeResponse>(port, "MetricsQueryRange", None, request)??;
            let mut streamed = Points::new();
            for one in fitting(messages).iter().flat_map(|message| &message.series) {
                let of = label_text(&one.labels)?;
                for sample in &one.samples {
                    let at = u64::try_from(sample.timestamp_ms)?;
                    streamed.insert((of.clone(), at), sample.value);
                }
            }
            assert_close(&streamed, &unary, query);

            let request = QueryInstantRequest {
                query: query.to_owned(),
                start,
                end,
            };
            let messages =
                stream::<_, QueryInstantResponse>(port, "MetricsQueryInstant", None, request)??;
            let mut streamed = Points::new();
            for one in fitting(messages).iter().flat_map(|message| &message.series) {
                streamed.insert((label_text(&one.labels)?, 0), one.value);
            }
            assert_close(&streamed, &unary_instant, query);
        }
    }
    Ok(())
}

fn refusal<A: std::fmt::Debug>(
    streamed: crate::support::streams::Streamed<A>,
) -> (tonic::Code, String) {
    match streamed {
        Ok(messages) => (tonic::Code::Ok, format!("{} messages", messages.len())),
        Err(status) => (status.code(), status.message().to_owned()),
    }
}

#[test]
fn bad_streams_have_the_status_and_text_of_the_specification() -> Result {
    let server = Server::with_yaml(SETTINGS)?;
    let long = (1_700_000_000, 1_700_000_000 + 169 * 3600);
    let searches = [
        ("{foo}", 20, (0, 0)),
        ("{ 1 + \"a\" = 2 }", 20, (0, 0)),
        ("{", 20, (0, 0)),
        ("{}", 300_000, (0, 0)),
        ("{}", 20, long),
        ("{}", 20, (long.1, long.0)),
    ];
    for port in [server.grpc, server.http] {
        for (query, limit, (start, end)) in searches {
            let request = SearchRequest {
                query: query.into(),
                limit,
                start,
                end,
                ..SearchRequest::default()
            };
            let (limit, start, end) = (limit.to_string(), start.to_string(), end.to_string());
            let mut params = vec![("q", query), ("limit", limit.as_str())];
            if start != "0" {
                params.extend([("start", start.as_str()), ("end", end.as_str())]);
            }
            let http = server.get(&with_params("/api/search", &params))?;
            assert_eq!(http.status, 400, "{query}: {}", http.text());
            let streamed = stream::<_, SearchResponse>(port, "Search", None, request)?;
            let (code, text) = refusal(streamed);
            assert_eq!(code, tonic::Code::InvalidArgument, "{query}: {text}");
            // Streams name the start that is filled in where the range is reversed.
            let same = |text: &str| text.split(" received start").next().map(str::to_owned);
            assert_eq!(same(&text), same(&http.text()), "{query} {limit}");
        }
        let request = QueryRangeRequest {
            query: "{} | rate(".into(),
            ..QueryRangeRequest::default()
        };
        let streamed = stream::<_, QueryRangeResponse>(port, "MetricsQueryRange", None, request)?;
        assert_eq!(refusal(streamed).0, tonic::Code::Unknown);
        let request = SearchTagValuesRequest {
            tag_name: "foo".into(),
            ..SearchTagValuesRequest::default()
        };
        let streamed =
            stream::<_, SearchTagValuesV2Response>(port, "SearchTagValuesV2", None, request)?;
        assert_eq!(refusal(streamed).0, tonic::Code::InvalidArgument);
    }
    Ok(())
}

#[test]
fn tenants_of_streams_and_queries() -> Result {
    let server = Server::with_yaml(format!("multitenancy_enabled: true\n{SETTINGS}"))?;
    let folder = conformance().join("otlp");
    for (number, tenant) in [(0, "tenant-1"), (1, "tenant-2")] {
        let body = fs::read(folder.join(format!("{number:04}.pb")))?;
        let headers = [
            ("content-type", "application/x-protobuf"),
            ("X-Scope-OrgID", tenant),
        ];
        assert_eq!(server.post("/v1/traces", &body, &headers)?.status, 200);
    }
    let dataset: Value = serde_json::from_slice(&fs::read(folder.join("dataset.json"))?)?;
    let base = dataset["base_ns"].as_u64().ok_or("no base_ns")? / SECOND;
    let request = SearchRequest {
        query: "{}".into(),
        limit: 5000,
        start: u32::try_from(base - 60)?,
        end: u32::try_from(base + 360)?,
        ..SearchRequest::default()
    };
    let (start, end) = (request.start.to_string(), request.end.to_string());
    let params = [
        ("q", "{}"),
        ("limit", "5000"),
        ("start", &start),
        ("end", &end),
    ];
    let path = with_params("/api/search", &params);
    let missing = server.get(&path)?;
    assert_eq!(
        (missing.status, missing.text().as_str()),
        (401, "no org id\n")
    );
    for port in [server.grpc, server.http] {
        let streamed = stream::<_, SearchResponse>(port, "Search", None, request.clone())?;
        let expected = (tonic::Code::Unknown, "no org id".to_owned());
        assert_eq!(refusal(streamed), expected);
        let of = |tenant: &str| -> Result<BTreeSet<String>> {
            let messages =
                stream::<_, SearchResponse>(port, "Search", Some(tenant), request.clone())??;
            let streamed: BTreeSet<String> = traces_of(fitting(messages)).into_keys().collect();
            let unary = server
                .get_with(&path, &[("x-Scope-orgid", tenant)])?
                .json()?;
            let unary = list(&unary["traces"]).iter();
            let unary = unary.filter_map(|trace| Some(trace["traceID"].as_str()?.to_owned()));
            assert_eq!(streamed, unary.collect(), "{tenant}");
            Ok(streamed)
        };
        let (first, second) = (of("tenant-1")?, of("tenant-2")?);
        assert!(!first.is_empty() && !second.is_empty() && first != second);
        assert_eq!(of("tenant-1|tenant-2")?, &first | &second);
        assert!(of("tenant-3")?.is_empty());
    }
    Ok(())
}
