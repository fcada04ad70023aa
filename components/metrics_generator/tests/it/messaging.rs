//! Edges through a messaging system: several consumers of one producer, and consumers that link to their producers.

use std::sync::Arc;

use crate::service_graphs::{CONSUMER, PRODUCER, excluding, expect, graphs, made, span};
use crate::support::{NOW_MS, Series, Span, batch, of, series};
use vivace_metrics_generator::{Generator, GraphCounts, Totals, Watermark};

fn requests(found: &Series) -> Vec<(&str, f64)> {
    let name = "traces_service_graph_request_total";
    let all = of(found, name).into_iter();
    all.map(|(series, value)| (&series[name.len()..], value))
        .collect()
}

/// A consumer in a trace of its own.
fn linking(service: &str, links: &[(u8, u8)]) -> Span {
    Span {
        trace: 2,
        links: links.into(),
        ..span(9, 0, CONSUMER, service, 1)
    }
}

fn edges(edges: u64) -> GraphCounts {
    GraphCounts {
        edges,
        ..GraphCounts::default()
    }
}

#[test]
fn each_consumer_of_a_producer_has_an_edge() {
    let mut spans = [
        span(1, 0, PRODUCER, "shop", 1),
        span(2, 1, CONSUMER, "bank", 1),
        span(3, 1, CONSUMER, "mail", 1),
        // A link to the parent is no second message.
        Span {
            links: vec![(1, 1)],
            ..span(4, 1, CONSUMER, "mail", 1)
        },
    ];
    for _ in 0..spans.len() {
        let (found, counts) = made(&graphs(|_, _| {}), &spans);
        let labels = "client=shop connection_type=messaging_system server=";
        expect(&found, &format!("{labels}bank"), &[("request_total", 1.0)]);
        expect(&found, &format!("{labels}mail"), &[("request_total", 2.0)]);
        assert_eq!((requests(&found).len(), counts), (2, edges(3)));
        spans.rotate_left(1);
    }
}

#[test]
fn a_consumer_has_an_edge_from_each_producer_that_it_links_to() {
    let settings = graphs(|_, limits| {
        let own = &mut limits.processor.service_graphs;
        own.dimensions = vec!["topic".into()];
        own.enable_messaging_system_latency_histogram = Some(true);
    });
    let producer = |id, service| Span {
        attributes: vec![("topic", "orders".into()), ("peer.service", "kafka".into())],
        ..span(id, 0, PRODUCER, service, 1)
    };
    for parent in [0, 8] {
        let consumer = Span {
            parent,
            start_ms: 11,
            ..linking("bank", &[(1, 1), (1, 2), (1, 1)])
        };
        let mut spans = [producer(1, "shop"), producer(2, "app"), consumer];
        for _ in 0..spans.len() {
            let (found, counts) = made(&settings, &spans);
            for client in ["shop", "app"] {
                expect(
                    &found,
                    &format!(
                        "client={client} server=bank connection_type=messaging_system topic=orders"
                    ),
                    &[
                        ("request_total", 1.0),
                        ("request_messaging_system_seconds_sum", 0.01),
                    ],
                );
            }
            // No virtual nodes, and nothing expired.
            assert_eq!((requests(&found).len(), counts), (2, edges(counts.edges)));
            spans.rotate_left(1);
        }
    }
}

#[test]
fn a_consumer_whose_producer_does_not_come_is_unmatched() {
    let (found, _) = made(&graphs(|_, _| {}), &[linking("bank", &[(1, 1)])]);
    let labels = "client=user server=bank connection_type=virtual_node";
    expect(&found, labels, &[("request_total", 1.0)]);
    let child = Span {
        parent: 8,
        ..linking("bank", &[(1, 1)])
    };
    let (found, counts) = made(&graphs(|_, _| {}), &[child]);
    assert_eq!((found.len(), counts.expired_consumers), (0, 1));
}

#[test]
fn a_filtered_side_of_a_link_leaves_no_virtual_node() {
    let mut producer = span(1, 0, PRODUCER, "shop", 1);
    producer.attributes = vec![("peer.service", "kafka".into())];
    for service in ["shop", "bank"] {
        let spans = [producer.clone(), linking("bank", &[(1, 1)])];
        assert_eq!(made(&excluding(service), &spans).0, Series::new());
    }
}

#[test]
fn a_consumer_waits_for_a_shard_that_lags_behind() {
    let settings = graphs(|_, _| {});
    // The producer arrives just in time, or just too late.
    for (late_ms, client) in [(9999, "shop"), (10_000, "user")] {
        let cache = Arc::default();
        let [mut fast, mut slow] =
            [(); 2].map(|()| Generator::sharing(&settings, Arc::clone(&cache)));
        let at = |ms| Watermark {
            read_ms: ms,
            resolved_ms: NOW_MS,
        };
        fast.set_watermark(at(NOW_MS));
        fast.push(&batch(&[linking("bank", &[(1, 1)])]), NOW_MS);
        fast.expire(NOW_MS + 50_000);
        assert!(fast.has_pending());
        slow.set_watermark(at(NOW_MS));
        slow.push(&batch(&[span(1, 0, PRODUCER, "shop", 1)]), NOW_MS + late_ms);
        fast.set_watermark(at(NOW_MS + 50_000));
        fast.expire(NOW_MS + 50_000);
        let mut totals = Totals::new(settings.totals.clone());
        totals.add(fast.take(NOW_MS).delta, NOW_MS);
        let found = series(&mut totals, NOW_MS);
        let [(labels, 1.0)] = requests(&found)[..] else {
            panic!("{found:?}");
        };
        assert!(labels.contains(&format!("client={client:?}")), "{labels}");
        fast.set_watermark(Watermark::ALONE);
        fast.expire(NOW_MS + 50_000);
        assert!(!slow.has_messages());
    }
}

#[test]
fn a_full_cache_costs_no_edge_of_a_first_consumer() {
    let settings = graphs(|config, _| config.processor.service_graphs.max_items = 2);
    let pair = |n: u8| {
        [
            span(2 * n + 1, 0, PRODUCER, "shop", 1),
            span(2 * n + 2, 2 * n + 1, CONSUMER, "bank", 1),
        ]
    };
    let spans: Vec<Span> = (0..20).flat_map(pair).collect();
    let (found, counts) = made(&settings, &spans);
    assert_eq!(requests(&found)[0].1, 20.0);
    assert_eq!((counts.dropped_spans, counts.message_overflow), (0, 12));
}

const CLIENT: i32 = 3;

/// A span of "bank" in the trace of the producer, which has the ID 1.
fn operation(name: &'static str, kind: i32, (id, parent): (u8, u8), is_linked: bool) -> Span {
    Span {
        attributes: vec![("messaging.operation.type", name.into())],
        links: if is_linked { vec![(1, 1)] } else { vec![] },
        ..span(id, parent, kind, "bank", 1)
    }
}

#[test]
fn a_message_counts_once_for_each_service_however_it_is_received_and_processed() {
    let receives = [(0, true), (1, false), (1, true), (0, false)];
    let processes = [
        None,
        Some((2, true)),
        Some((2, false)),
        Some((1, false)),
        Some((0, true)),
    ];
    for (kind, receive) in [CLIENT, CONSUMER]
        .into_iter()
        .flat_map(|kind| receives.map(|one| (kind, one)))
    {
        for process in processes {
            let mut spans = vec![
                span(1, 0, PRODUCER, "shop", 1),
                span(9, 1, CONSUMER, "mail", 1),
                operation("receive", kind, (2, receive.0), receive.1),
            ];
            spans.extend(
                process.map(|(parent, links)| operation("process", CONSUMER, (3, parent), links)),
            );
            let is_known = process
                .into_iter()
                .chain([receive])
                .any(|(parent, links)| parent == 1 || links);
            let mut random = fastrand::Rng::with_seed(1);
            for _ in 0..24 {
                random.shuffle(&mut spans);
                let found = made(&graphs(|_, _| {}), &spans).0;
                let edges = requests(&found);
                let case = format!("{kind} {receive:?} {process:?}: {edges:?}");
                assert_eq!(edges.len(), 1 + usize::from(is_known), "{case}");
                assert!(
                    edges
                        .iter()
                        .all(|(labels, count)| labels.contains("shop") && *count == 1.0),
                    "{case}"
                );
            }
        }
    }
}

#[test]
fn a_receiving_client_gives_way_to_any_consumer() {
    for consumer in [
        span(3, 1, CONSUMER, "bank", 1),
        operation("receive", CONSUMER, (3, 0), true),
    ] {
        let spans = [
            span(1, 0, PRODUCER, "shop", 1),
            operation("receive", CLIENT, (2, 0), true),
            consumer,
        ];
        assert!(matches!(
            requests(&made(&graphs(|_, _| {}), &spans).0)[..],
            [(_, 1.0)]
        ));
    }
}
