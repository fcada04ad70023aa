//! What the attributes of particular SDKs say about peers, queues and polls.

use super::*;

fn pay(name: &'static str, millis: u64) -> Step {
    step("web", name, CLIENT, millis).with(vec![("server.address", Text("pay"))])
}

fn receiving_from(system: &'static str) -> Attributes {
    vec![
        ("messaging.system", Text(system)),
        ("messaging.operation.type", Text("receive")),
        ("messaging.destination.name", Text("orders")),
    ]
}

#[test]
fn a_peer_on_a_shared_host_has_its_port_its_own_error_ratio_and_its_retries() {
    let post = |url| step("web", "POST", CLIENT, 20).with(vec![("url.full", Text(url))]);
    explain(
        move |second| {
            let (label, fails) = (
                || post("http://ada:secret@localhost:8003/labels?key=1"),
                second >= LATE && second % 2 == 0,
            );
            vec![request(
                [post("http://localhost:8001/"), label().failing(fails)]
                    .into_iter()
                    .chain(fails.then(|| label().after(200))),
            )]
        },
        |answer| {
            assert_cause(answer, "localhost:8003", "errors");
            assert!(list(&answer["rules"]).contains(&json!("survived_errors")));
            let found = finding(answer);
            assert_eq!(found["url"], "http://localhost:8003/labels");
            for (value, expected) in [
                (&found["observed"], 0.5),
                (&found["retries"]["attempts"], 1.5),
                (&found["retries"]["backoffSeconds"], 0.1),
            ] {
                assert!(
                    (value.as_f64().unwrap() / expected - 1.0).abs() < 0.05,
                    "{value}"
                );
            }
        },
    );
}

#[test]
fn a_peer_without_a_host_is_named_by_its_address_or_its_rpc_service() {
    for (key, peer) in [
        ("net.peer.ip", "10.0.0.7"),
        ("net.sock.peer.addr", "10.0.0.8"),
        ("rpc.service", "S3"),
    ] {
        explain(
            move |second| {
                let call = step("web", "Get", CLIENT, late(second, 20, 300));
                vec![request([call.with(vec![(key, Text(peer))])])]
            },
            move |answer| assert_cause(answer, peer, "self_time"),
        );
    }
}

#[test]
fn peers_at_one_address_are_told_apart_by_their_ports() {
    for (address_key, port_key) in [
        ("network.peer.address", "network.peer.port"),
        ("net.peer.ip", "net.peer.port"),
    ] {
        explain(
            move |second| {
                let call = |port, millis| {
                    let peer = vec![(address_key, Text("10.0.0.7")), (port_key, Int(port))];
                    step("web", "Get", CLIENT, millis).with(peer)
                };
                vec![request([call(7001, late(second, 20, 300)), call(7002, 20)])]
            },
            |answer| assert_cause(answer, "10.0.0.7:7001", "self_time"),
        );
    }
}

#[test]
fn a_slow_or_failed_connection_counts_against_the_peer() {
    explain(
        |second| {
            let connect = step("web", "connect", INTERNAL, late(second, 3, 400))
                .with(vec![("server.address", Text("pay"))]);
            vec![request([connect, pay("POST", 30)])]
        },
        |answer| assert_cause(answer, "pay", "self_time"),
    );
    explain(
        |second| {
            let (fails, millis) = (second >= LATE, late(second, 3, 5000));
            let wait = step("web", "HTTP wait_for_connection pay:443", INTERNAL, millis);
            let post = pay("POST", late(second, 30, 1)).over([wait.failing(fails)]);
            vec![request([post.failing(fails)]).failing(fails)]
        },
        |answer| assert_eq!(answer["causes"][0]["service"], "pay"),
    );
}

#[test]
fn a_failed_dial_whose_parent_is_never_exported_belongs_to_its_call() {
    explain(
        |second| {
            let fails = second >= LATE;
            let dial = Step {
                is_orphan: true,
                ..step("web", "http.connect", CLIENT, 2).failing(true)
            };
            let post = pay("POST", late(second, 30, 1)).over(fails.then_some(dial));
            vec![request([post.failing(fails)]).failing(fails)]
        },
        |answer| {
            assert_cause(answer, "pay", "errors");
            assert_eq!(answer["incompleteTraces"], 0);
        },
    );
}

#[test]
fn a_wait_is_the_queues_whatever_has_sent_and_received_the_message() {
    for (sender, receiver) in [
        (CLIENT, CONSUMER),
        (INTERNAL, CONSUMER),
        (PRODUCER, SERVER),
        (PRODUCER, CLIENT),
    ] {
        explain(
            move |second| {
                let topic = vec![
                    (
                        "messaging.destination.name",
                        Text(format!("device/{second}").leak()),
                    ),
                    ("messaging.destination.template", Text("device/{id}")),
                ];
                let arrival = Step {
                    is_detached: true,
                    ..step("billing", "receive", receiver, 20)
                        .with(topic.clone())
                        .after(late(second, 50, 5000))
                };
                vec![request([step("web", "send", sender, 2)
                    .with(topic)
                    .over([arrival])])]
            },
            |answer| assert_cause(answer, "device/{id}", "queue_time"),
        );
    }
}

#[test]
fn rabbitmq_queues_have_their_names_in_each_sdk() {
    for (destination, key) in [
        ("orders", "messaging.temp_destination"),
        ("", "messaging.rabbitmq.routing_key"),
        ("<default>", "messaging.rabbitmq.destination.routing_key"),
    ] {
        explain(
            move |second| {
                let attributes = vec![
                    ("messaging.system", Text("rabbitmq")),
                    ("messaging.destination", Text(destination)),
                    (key, Text("orders")),
                ];
                let publish = step("web", "publish", PRODUCER, 2).with(attributes);
                vec![request([publish.over([consume(late(second, 50, 5000))])])]
            },
            |answer| assert_cause(answer, "orders", "queue_time"),
        );
    }
}

#[test]
fn a_queue_has_its_own_name_with_pika_and_spring() {
    for (key, text, destination) in [
        ("messaging.system", "rabbitmq", "(temporary)"),
        ("peer.service", "Apache Kafka: cluster", "orders"),
    ] {
        explain(
            move |second| {
                let producer = step("web", "orders send", PRODUCER, 2).with(vec![
                    (key, Text(text)),
                    ("messaging.destination", Text(destination)),
                ]);
                vec![request([producer.over([consume(late(second, 50, 5000))])])]
            },
            |answer| assert_cause(answer, "orders", "queue_time"),
        );
    }
}

#[test]
fn idle_polls_and_scheduled_jobs_are_no_change() {
    explain(
        |second| {
            let idle = late(second, 200, 900);
            vec![
                step("a", "BRPOP", CLIENT, idle).with(vec![("db.system", Text("redis"))]),
                step("b", "fetch", CLIENT, idle)
                    .with(vec![("messaging.operation.type", Text("receive"))]),
                step("c", "loop", INTERNAL, 1).over([step("c", "SQS.ReceiveMessage", CLIENT, 1)
                    .over([step("c", "POST", CLIENT, idle)])]),
            ]
        },
        assert_unchanged,
    );
    explain(
        |second| {
            vec![request([send([match late(second, 0, second % 3) {
                0 => consume(50),
                1 => consume(60_050),
                _ => consume(17_000).with(vec![("celery.countdown", Int(17))]),
            }])])]
        },
        assert_unchanged,
    );
    explain(
        |second| vec![request([send([consume(late(second, 50, 60_050))])])],
        |answer| assert_cause(answer, "orders", "queue_time"),
    );
}

#[test]
fn a_longer_poll_of_sqs_is_no_change() {
    for (system, request_name) in [("aws_sqs", "POST"), ("aws.sqs", "SQS.ReceiveMessage")] {
        explain(
            move |second| {
                let fetch = step("billing", request_name, CLIENT, late(second, 100, 800))
                    .with(vec![("server.address", Text("sqs.example"))]);
                let poll = step("billing", "orders receive", CONSUMER, 1);
                vec![
                    request([database("SELECT", "db", 20)]),
                    poll.with(receiving_from(system)).over([fetch]),
                ]
            },
            assert_unchanged,
        );
    }
}

#[test]
fn a_consumer_that_works_in_its_receive_span_still_finds_its_database() {
    explain(
        |second| {
            let callback = step("web", "orders receive", CONSUMER, 1);
            let query = database("SELECT", "db", late(second, 20, 300));
            vec![callback.with(receiving_from("rabbitmq")).over([query])]
        },
        |answer| assert_cause(answer, "db", "self_time"),
    );
}
