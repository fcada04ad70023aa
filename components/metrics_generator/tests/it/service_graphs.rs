//! The series of `service-graphs`: those of the specification's examples, and each option.

use crate::support::{Attributes, NOW_MS, Series, Span, Value, batch, of, series, settings};
use vivace_config::blocks::generator::{
    FilterAttribute, FilterPolicy, MatchType, MetricsGenerator, PolicyMatch,
};
use vivace_config::blocks::tenant_limits::GeneratorLimits;
use vivace_config::types::Any;
use vivace_config::yaml::Node;
use vivace_metrics_generator::{Generator, GeneratorSettings, GraphCounts, Totals};

const SERVER: i32 = 2;
const CLIENT: i32 = 3;
pub const PRODUCER: i32 = 4;
pub const CONSUMER: i32 = 5;

pub fn graphs(edit: impl FnOnce(&mut MetricsGenerator, &mut GeneratorLimits)) -> GeneratorSettings {
    let (settings, problems) = settings(&["service-graphs"], |config, limits| {
        limits.processor.service_graphs.histogram_buckets = vec![0.04];
        edit(config, limits);
    });
    assert_eq!(problems, []);
    settings
}

fn of_service(name: &str) -> Attributes {
    vec![("service.name", name.into())]
}

pub fn span(id: u8, parent: u8, kind: i32, service: &str, millis: u64) -> Span {
    Span {
        id,
        parent,
        kind,
        millis,
        resource: of_service(service),
        ..Span::default()
    }
}

/// Each span in a batch of its own, then nothing for longer than the wait.
pub fn made(settings: &GeneratorSettings, spans: &[Span]) -> (Series, GraphCounts) {
    let mut generator = Generator::new(settings);
    for span in spans {
        generator.push(&batch(std::slice::from_ref(span)), NOW_MS);
    }
    generator.expire(NOW_MS + 10_000);
    let taken = generator.take(NOW_MS);
    let mut totals = Totals::new(settings.totals.clone());
    totals.add(taken.delta, NOW_MS);
    (series(&mut totals, NOW_MS), taken.counts.service_graphs)
}

pub fn expect(found: &Series, labels: &str, expected: &[(&str, f64)]) {
    for (name, value) in expected {
        let (metric, le) = match name.split_once(' ') {
            Some((metric, le)) => (metric, Some(le)),
            None => (*name, None),
        };
        let mut all: Vec<String> = labels.split(' ').map(String::from).collect();
        all.extend(le.map(|le| format!("le={le}")));
        all.sort();
        let all: Vec<String> = all
            .iter()
            .filter_map(|label| label.split_once('='))
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        let name = format!("traces_service_graph_{metric}{{{}}}", all.join(","));
        let own = found.get(&name).copied();
        let close = own.is_some_and(|own| (own - value).abs() < 1e-9);
        assert!(close, "{name}: {own:?} for {value} in {found:#?}");
    }
}

/// The example of three calls, with dimensions on both sides.
fn example() -> Vec<Span> {
    let with = |mut span: Span, own: Attributes| {
        span.attributes = own;
        span
    };
    vec![
        with(
            span(1, 0, CLIENT, "mythical-requester", 45),
            vec![("beast", "manticore".into()), ("god", "ares".into())],
        ),
        with(
            span(2, 1, SERVER, "mythical-server", 29),
            vec![("beast", "manticore".into()), ("god", "zeus".into())],
        ),
        with(
            span(3, 2, CLIENT, "mythical-server", 23),
            vec![("db.system", "postgres".into())],
        ),
        span(4, 1, PRODUCER, "mythical-requester", 1),
        Span {
            start_ms: 11,
            ..span(5, 4, CONSUMER, "mythical-recorder", 2)
        },
    ]
}

#[test]
fn calls_between_services_to_a_database_and_through_a_queue() {
    let settings = graphs(|_, limits| {
        let own = &mut limits.processor.service_graphs;
        own.dimensions = vec!["beast".into(), "god".into()];
        own.enable_messaging_system_latency_histogram = Some(true);
    });
    let mut spans = example();
    for _ in 0..2 {
        let (found, counts) = made(&settings, &spans);
        expect(
            &found,
            "client=mythical-requester server=mythical-server beast=manticore god=zeus",
            &[
                ("request_total", 1.0),
                ("request_client_seconds_sum", 0.045),
                ("request_client_seconds_bucket 0.04", 0.0),
                ("request_client_seconds_bucket +Inf", 1.0),
                ("request_server_seconds_sum", 0.029),
                ("request_server_seconds_bucket 0.04", 1.0),
            ],
        );
        expect(
            &found,
            "client=mythical-server server=postgres connection_type=database",
            &[
                ("request_total", 1.0),
                ("request_client_seconds_sum", 0.023),
                ("request_server_seconds_sum", 0.023),
            ],
        );
        expect(
            &found,
            "client=mythical-requester server=mythical-recorder connection_type=messaging_system",
            &[
                ("request_total", 1.0),
                ("request_client_seconds_sum", 0.001),
                ("request_server_seconds_sum", 0.002),
                ("request_messaging_system_seconds_sum", 0.01),
            ],
        );
        // Three calls with two histograms each, and the time in the queue.
        assert_eq!(found.len(), 3 * (1 + 2 * 4) + 4);
        assert_eq!(counts.edges, 3);
        spans.reverse();
    }
}

#[test]
fn dimensions_of_both_sides_with_prefixes() {
    let settings = graphs(|_, limits| {
        let own = &mut limits.processor.service_graphs;
        own.dimensions = vec!["beast".into(), "god".into()];
        own.enable_client_server_prefix = Some(true);
    });
    let (found, _) = made(&settings, &example()[..2]);
    let labels = "client=mythical-requester server=mythical-server client_beast=manticore \
                  server_beast=manticore client_god=ares server_god=zeus";
    expect(&found, labels, &[("request_total", 1.0)]);
}

#[test]
fn a_call_has_failed_when_either_side_says_so() {
    let settings = graphs(|_, _| {});
    for (client, server, failed) in [(0, 1, 0), (2, 0, 1), (1, 2, 1), (2, 2, 1)] {
        let mut spans = [span(1, 0, CLIENT, "a", 1), span(2, 1, SERVER, "b", 1)];
        (spans[0].status, spans[1].status) = (client, server);
        let (found, _) = made(&settings, &spans);
        let series = of(&found, "traces_service_graph_request_failed_total");
        assert_eq!(series.len(), failed, "{client} {server}");
        assert!(series.iter().all(|(_, value)| *value == 1.0));
    }
}

#[test]
fn subprocessors_make_their_own_metrics() {
    let spans = [span(1, 0, CLIENT, "a", 1), span(2, 1, SERVER, "b", 1)];
    for (processors, series) in [
        (&["service-graphs-request"][..], 1),
        (&["service-graphs-latency"], 2 * 11),
        (&["service-graphs-connection-info"], 1),
        (
            &["service-graphs", "service-graphs-connection-info"],
            1 + 2 * 11 + 1,
        ),
    ] {
        let (settings, _) = settings(processors, |_, _| {});
        let (found, _) = made(&settings, &spans);
        assert_eq!(found.len(), series, "{processors:?}");
        let info = of(&found, "traces_service_graph_connection_info");
        assert_eq!(
            info.len(),
            usize::from(processors.last().unwrap().ends_with("info"))
        );
    }
}

#[test]
fn services_without_spans_are_virtual_nodes() {
    let settings = graphs(|_, limits| {
        limits.processor.service_graphs.enable_virtual_node_label = Some(true);
    });
    let with_peer = |mut span: Span, peer: &str| {
        span.attributes = vec![("peer.service", peer.into())];
        span
    };
    let cases = [
        (
            span(1, 0, SERVER, "mythical-server", 1),
            "user",
            "mythical-server",
            "client",
        ),
        (
            with_peer(span(2, 9, CLIENT, "mythical-requester", 1), "payments"),
            "mythical-requester",
            "payments",
            "server",
        ),
        (
            with_peer(
                span(3, 0, CONSUMER, "internal-consumer", 1),
                "external-producer",
            ),
            "external-producer",
            "internal-consumer",
            "client",
        ),
    ];
    let spans: Vec<Span> = cases.iter().map(|case| case.0.clone()).collect();
    let (found, counts) = made(&settings, &spans);
    for (_, client, server, node) in cases {
        let labels = format!(
            "client={client} server={server} connection_type=virtual_node virtual_node={node}"
        );
        expect(&found, &labels, &[("request_total", 1.0)]);
    }
    assert_eq!(
        (counts.edges, counts.expired_clients, counts.expired_servers),
        (3, 0, 0)
    );

    // The server has a name that is empty: who called it knows a better one.
    let spans = [
        span(1, 0, CLIENT, "a", 1),
        with_peer(span(2, 1, SERVER, "", 1), "b"),
    ];
    let (found, _) = made(&settings, &spans);
    let labels = "client=a server=b connection_type=virtual_node virtual_node=server";
    expect(&found, labels, &[("request_total", 1.0)]);
}

#[test]
fn what_nobody_met_is_counted_by_kind() {
    let settings = graphs(|_, _| {});
    let nameless = Span {
        resource: Vec::new(),
        ..span(3, 0, SERVER, "", 1)
    };
    let spans = [
        span(1, 0, CLIENT, "a", 1),
        span(2, 9, SERVER, "b", 1),
        nameless,
        span(4, 0, 1, "internal", 1),
        span(5, 0, PRODUCER, "c", 1),
        span(6, 9, CONSUMER, "d", 1),
        span(7, 8, CONSUMER, "d", 1),
    ];
    let (found, counts) = made(&settings, &spans);
    assert_eq!(found, Series::new());
    let expected = GraphCounts {
        edges: 5,
        expired_producers: 1,
        expired_consumers: 2,
        expired_clients: 1,
        expired_servers: 1,
        ..GraphCounts::default()
    };
    assert_eq!(counts, expected);
}

#[test]
fn a_call_waits_by_the_arrival_of_spans() {
    let settings = graphs(|_, _| {});
    let calls = |second_ms| {
        let mut generator = Generator::new(&settings);
        generator.push(&batch(&[span(1, 0, CLIENT, "a", 1)]), NOW_MS);
        generator.push(&batch(&[span(2, 1, SERVER, "b", 1)]), NOW_MS + second_ms);
        let mut totals = Totals::new(settings.totals.clone());
        totals.add(generator.take(NOW_MS).delta, NOW_MS);
        series(&mut totals, NOW_MS).len()
    };
    assert_eq!((calls(9999), calls(10_000)), (9, 0));
}

#[test]
fn calls_end_in_time_after_a_clock_was_put_back() {
    let settings = graphs(|config, _| config.processor.service_graphs.max_items = 2);
    let mut generator = Generator::new(&settings);
    let mut push = |id, back_ms| {
        let mut client = span(id, 0, CLIENT, "a", 1);
        client.start_ms -= back_ms;
        generator.push(&batch(&[client]), NOW_MS - back_ms);
    };
    push(1, 0);
    push(2, 0);
    // Five minutes back, and on from there.
    push(3, 300_000);
    push(4, 299_000);
    push(5, 289_000);
    let counts = generator.take(NOW_MS).counts.service_graphs;
    assert_eq!((counts.edges, counts.dropped_spans), (5, 0));
    assert_eq!(counts.expired_clients, 4);
}

#[test]
fn too_many_open_calls_are_dropped_and_counted() {
    let settings = graphs(|config, _| config.processor.service_graphs.max_items = 2);
    let spans: Vec<Span> = (1..=5).map(|id| span(id, 0, CLIENT, "a", 1)).collect();
    let (_, counts) = made(&settings, &spans);
    assert_eq!((counts.edges, counts.dropped_spans), (2, 3));
}

/// With a filter that drops the spans of a service.
pub fn excluding(service: &str) -> GeneratorSettings {
    graphs(|_, limits| {
        limits.processor.service_graphs.filter_policies = vec![FilterPolicy {
            exclude: Some(PolicyMatch {
                match_type: MatchType::Strict,
                attributes: vec![FilterAttribute {
                    key: "resource.service.name".into(),
                    value: Any(Node::text(service)),
                }],
            }),
            ..FilterPolicy::default()
        }];
    })
}

#[test]
fn a_filtered_side_leaves_no_virtual_node() {
    let settings = excluding("secret");
    let mut client = span(1, 0, CLIENT, "a", 1);
    client.attributes = vec![("peer.service", "secret".into())];
    let mut spans = [client, span(2, 1, SERVER, "secret", 1)];
    for _ in 0..2 {
        let (found, counts) = made(&settings, &spans);
        assert_eq!(found, Series::new());
        assert_eq!((counts.filtered, counts.dropped_edges), (1, 1));
        spans.reverse();
    }
}

#[test]
fn databases_are_named_by_their_address_first() {
    let settings = graphs(|_, _| {});
    for (attributes, name) in [
        (
            vec![("db.name", "orders".into()), ("db.system", "mysql".into())],
            "orders",
        ),
        (
            vec![
                ("db.system", "mysql".into()),
                ("server.address", "db1".into()),
            ],
            "db1",
        ),
        (
            vec![
                ("db.system", "mysql".into()),
                ("network.peer.address", "10.0.0.1".into()),
                ("network.peer.port", Value::Int(3306)),
            ],
            "10.0.0.1:3306",
        ),
    ] {
        let mut client = span(1, 0, CLIENT, "a", 5);
        client.attributes = attributes;
        let (found, _) = made(&settings, &[client]);
        let labels = format!("client=a server={name} connection_type=database");
        expect(&found, &labels, &[("request_total", 1.0)]);
    }
}

#[test]
fn newer_names_of_a_peer_come_last_and_only_by_default() {
    let with = |kind, keys: &[&'static str]| Span {
        attributes: keys.iter().map(|&key| (key, key.into())).collect(),
        ..span(1, 0, kind, "shop", 2000)
    };
    let both = ["client.service.name", "server.service.name"];
    for (span, edge) in [
        (
            with(CLIENT, &["service.peer.name"]),
            "client=shop server=service.peer.name",
        ),
        (
            with(CLIENT, &["service.peer.name", "peer.service"]),
            "client=shop server=peer.service",
        ),
        (
            with(CLIENT, &both),
            "client=shop server=server.service.name",
        ),
        (
            with(SERVER, &both),
            "client=client.service.name server=shop",
        ),
    ] {
        let times = [
            ("request_client_seconds_sum", 2.0),
            ("request_server_seconds_sum", 2.0),
        ];
        expect(
            &made(&graphs(|_, _| {}), &[span]).0,
            &format!("{edge} connection_type=virtual_node"),
            &times,
        );
    }
    let configured = graphs(|config, _| {
        config.processor.service_graphs.peer_attributes = vec!["peer.service".into()]
    });
    assert!(
        made(&configured, &[with(CLIENT, &["service.peer.name"])])
            .0
            .is_empty()
    );
}
