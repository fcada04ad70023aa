//! Long values, tokens, damaged blocks and bad parameters.

use serde_json::json;
use vivace_protocol::internal::Caller;
use vivace_shards::BoxError;

use super::{BLOCK, get, list, text};
use crate::non_interference::pages;
use crate::server::{Server, SpanLocation, Store, simulate};
use crate::spans::{Attributes, Span, Val, recent};

fn with(attributes: Attributes, id: u64, parent: u64) -> Span {
    Span {
        attributes,
        ..recent(1, id, parent, "agent", "chat")
    }
}

async fn start(place: SpanLocation, spans: &[Span]) -> Result<(Server, Caller), BoxError> {
    let mut store = Store::default();
    store.add("a", place, spans, None).await;
    Ok((
        Server::start(store, 64 << 20, None).await?,
        Caller::unrestricted("a"),
    ))
}

#[test]
fn long_values_come_in_bounded_answers_and_byte_for_byte() {
    for place in [SpanLocation::Live, BLOCK] {
        simulate(1, move || async move {
            let lines = (0..2000).map(|line| format!("{line} \"é\\€\u{1}\n"));
            let prompt: &str = lines.collect::<String>().leak();
            let mut spans = vec![
                with(
                    vec![("prompt", Val::Text(prompt)), ("n", Val::Float(0.5))],
                    1,
                    0,
                ),
                with(vec![("list", Val::Texts(vec!["abc"; 500]))], 2, 1),
                with(vec![("n", Val::Int(1)); 400], 3, 1),
            ];
            spans[1].events = vec![vec![], vec![("stack", Val::Text(prompt))]];
            let (server, caller) = start(place, &spans).await?;

            let all = pages(&server, &caller, "/api/v2/traces/1/spans?maxBytes=4096").await;
            assert!(all.iter().all(|page| page.0 == 200 && page.2.len() <= 4096));
            let all: Vec<_> = all
                .iter()
                .flat_map(|page| list(&page.json()["spans"]).to_vec())
                .collect();
            let cut = &all[0]["attributes"][0];
            assert!(
                cut["size"] == prompt.len()
                    && prompt.starts_with(text(&cut["value"]["stringValue"]))
            );
            assert_eq!(
                all[0]["attributes"][1],
                json!({"key": "n", "value": {"doubleValue": 0.5}})
            );
            assert_eq!(all[1]["attributes"][0]["encoding"], "json");
            assert_eq!(
                all[2]["omitted"]["attributes"],
                400 - list(&all[2]["attributes"]).len()
            );

            let whole = get(&server, &caller, "spans?maxValueBytes=0&key=pr*t&key=list").await;
            let attributes = |span: usize| &whole["spans"][span]["attributes"];
            assert_eq!(
                *attributes(0),
                json!([{"key": "prompt", "value": {"stringValue": prompt}}])
            );
            let array = attributes(1)[0]["value"].to_string();
            for (range, expected) in [
                ("span=1&attribute=prompt&maxBytes=4096", prompt),
                ("span=2&attribute=stack&scope=event:1&length=5001", prompt),
                ("span=2&attribute=list&length=1000", &array),
                (
                    "span=2&attribute=service.name&scope=resource&length=1",
                    "agent",
                ),
            ] {
                let (mut joined, mut next) = (String::new(), Some(0));
                while let Some(offset) = next {
                    let part =
                        get(&server, &caller, &format!("spans?{range}&offset={offset}")).await;
                    assert!(!range.contains("4096") || part.to_string().len() <= 4096);
                    joined.push_str(text(&part["value"]));
                    next = part["nextOffset"].as_u64();
                }
                assert_eq!(joined, expected, "{range}");
            }
            Ok(())
        });
    }
}

#[test]
fn tokens_are_added_up_by_model_and_count_once() {
    use Val::{Float, Int, Text};
    for place in [SpanLocation::Live, BLOCK] {
        simulate(1, move || async move {
            let call = |id, parent, [model, input, output]: [&'static str; 3], values: [Val; 3]| {
                with(
                    [model, input, output].into_iter().zip(values).collect(),
                    id,
                    parent,
                )
            };
            let gen_ai = [
                "gen_ai.response.model",
                "gen_ai.usage.input_tokens",
                "gen_ai.usage.output_tokens",
            ];
            let older = [
                "gen_ai.request.model",
                "gen_ai.usage.prompt_tokens",
                "gen_ai.usage.completion_tokens",
            ];
            let inference = [
                "llm.model_name",
                "llm.token_count.prompt",
                "llm.token_count.completion",
            ];
            let spans = [
                call(1, 0, gen_ai, [Text("large"), Int(111), Int(222)]),
                with(Vec::new(), 2, 1),
                call(3, 2, gen_ai, [Text("large"), Int(100), Int(200)]),
                call(4, 2, older, [Text("large"), Float(10.0), Text("20")]),
                call(5, 2, inference, [Text("small"), Int(1), Int(2)]),
                // A run that repeats its step, whose tool calls another model through two layers.
                call(6, 0, gen_ai, [Text("outer"), Int(8000), Int(120)]),
                call(7, 6, gen_ai, [Text("outer"), Int(8000), Int(120)]),
                with(Vec::new(), 8, 7),
                call(9, 8, gen_ai, [Text("inner"), Int(750), Int(60)]),
                call(10, 9, gen_ai, [Text("inner"), Int(700), Int(60)]),
            ];
            let (server, caller) = start(place, &spans).await?;
            let summary = get(&server, &caller, "summary").await;
            let models = json!([
                {"model": "outer", "spanCount": 2, "inputTokens": 8000, "outputTokens": 120},
                {"model": "inner", "spanCount": 2, "inputTokens": 700, "outputTokens": 60},
                {"model": "large", "spanCount": 3, "inputTokens": 110, "outputTokens": 220},
                {"model": "small", "spanCount": 1, "inputTokens": 1, "outputTokens": 2},
            ]);
            assert_eq!(summary["models"], models);
            assert_eq!(
                (
                    text(&summary["rootService"]),
                    text(&summary["rootSpanName"])
                ),
                ("agent", "chat")
            );
            assert_eq!(summary["criticalPath"][0]["criticalNanos"], "1000000");
            let calls = get(&server, &caller, "spans?filter=llm&details=false").await;
            let inputs = list(&calls["spans"])
                .iter()
                .map(|span| &span["llm"]["inputTokens"]);
            assert_eq!(
                inputs.collect::<Vec<_>>(),
                [111, 100, 10, 1, 8000, 8000, 750, 700]
            );
            Ok(())
        });
    }
}

#[test]
fn a_damaged_block_makes_the_answer_partial() {
    simulate(1, || async {
        let mut store = Store::default();
        let spans = [with(Vec::new(), 1, 0), recent(2, 1, 0, "agent", "lost")];
        store.add("a", BLOCK, &spans, None).await;
        store
            .objects
            .retain(|key, _| !key.ends_with("data.parquet"));
        store
            .add("a", SpanLocation::Live, &[with(Vec::new(), 2, 1)], None)
            .await;
        let (server, callers) = (
            Server::start(store, 0, None).await?,
            [Caller::unrestricted("a")],
        );
        for _ in 0..2 {
            let answer = server.ask(&callers, "/api/v2/traces/1/summary").await;
            assert!(answer.json()["status"] == "PARTIAL" && answer.json()["orphanCount"] == 1);
            assert_ne!(answer.partial(), "");
        }
        assert_eq!(
            server.ask(&callers, "/api/v2/traces/2/summary").await.0,
            500
        );
        Ok(())
    });
}

#[test]
fn bad_requests_get_clear_errors() {
    simulate(1, || async {
        let attributes = vec![("k", Val::Text("é"))];
        let shared = Span {
            kind: 2,
            ..with(Vec::new(), 2, 1)
        };
        let spans = [with(attributes, 1, 0), with(Vec::new(), 2, 1), shared];
        let (server, caller) = start(SpanLocation::Live, &spans).await?;
        let many = format!("1/spans?span={}", ["1"; 201].join(","));
        for (target, status, phrase) in [
            ("9/summary", 404, "trace not found"),
            ("1/summary?limit=101", 400, "from 1 to 100"),
            (
                "1/children?parent=9",
                404,
                "span not found: 0000000000000009",
            ),
            ("1/children?parent=x", 400, "invalid parent"),
            ("1/children?cursor=3.1.x", 400, "invalid cursor"),
            ("1/children?group=1", 400, "invalid group"),
            ("1/children?maxBytes=1", 400, "from 4096"),
            (
                "1/spans?span=1,9",
                200,
                r#""notFound":["0000000000000009"]"#,
            ),
            ("1/spans?span=2", 200, r#""matchCount":2"#),
            ("1/spans?filter=x", 400, "error or llm"),
            (&many, 400, "the limit is 200"),
            ("1/spans?attribute=k", 400, "exactly one span"),
            ("1/spans?span=2&attribute=k", 400, "2 spans have the ID"),
            ("1/spans?span=1&attribute=x", 404, "attribute not found: x"),
            (
                "1/spans?span=1&attribute=k&scope=event",
                400,
                "invalid scope",
            ),
            (
                "1/spans?span=1&attribute=k&offset=1",
                400,
                "start of a character",
            ),
            ("1/spans?span=1&attribute=k&length=1", 200, r#""value":"é""#),
        ] {
            let target = format!("/api/v2/traces/{target}");
            let answer = server.ask(std::slice::from_ref(&caller), &target).await;
            assert!(
                answer.0 == status && answer.2.contains(phrase),
                "{target}: {answer:?}"
            );
        }
        Ok(())
    });
}
