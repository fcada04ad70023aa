//! What takes further passes over the traces: the values that set a finding apart, and the rankings of earlier occurrences.

use super::*;

#[test]
fn a_finding_names_one_instance_new_values_and_a_rollback_of_a_caller() {
    explain(
        |second| {
            let instance = vec![
                (
                    "service.instance.id",
                    Text(["one", "two"][second as usize % 2]),
                ),
                ("process.pid", Int(second as i64 % 2)),
            ];
            vec![request([call(
                step(
                    "price",
                    "GET /price",
                    SERVER,
                    late(second, 5, 5 + second % 2 * 500),
                )
                .on(instance),
            )])]
        },
        |answer| {
            let values = list(&finding(answer)["attributes"])
                .iter()
                .map(|one| json!([one["attribute"], one["value"], one["service"]]));
            assert_eq!(
                Value::from_iter(values),
                json!([["resource.service.instance.id", "two", "price"]])
            );
            assert_eq!(
                finding(answer)["concentratedIn"]["attribute"],
                "service.instance.id"
            );
        },
    );
    explain(
        |second| {
            let price = step("price", "GET /price", SERVER, late(second, 5, 50))
                .with(vec![("retry.count", Int(late(second, 0, 3)))]);
            let version = vec![(
                "service.version",
                Text(if (100..LATE).contains(&second) {
                    "2"
                } else {
                    "1"
                }),
            )];
            vec![
                step("edge", "GET /", SERVER, 900)
                    .on(version)
                    .over([request([call(price)])]),
            ]
        },
        |answer| {
            assert_eq!(
                finding(answer)["newValues"][0]["condition"],
                "span.retry.count = 3"
            );
            let deploy = &answer["changes"][0]["deploy"];
            assert_eq!(
                json!([deploy["service"], deploy["version"], deploy["rollback"]]),
                json!(["edge", "1", true])
            );
        },
    );
}

#[test]
fn a_value_that_only_the_competing_endpoint_lacks_does_not_say_who_is_affected() {
    let stock = |second: u64, wait| {
        request([
            database("pg-pool.connect", "db", wait),
            database("SELECT", "db", 5),
        ])
        .with(vec![("plan", Text(["free", "paid"][second as usize % 2]))])
    };
    let export = || {
        step("web", "GET /export", SERVER, 2).over([
            database("pg-pool.connect", "db", 1),
            database("SELECT", "db", 2600),
        ])
    };
    explain(
        move |second| {
            late(
                second,
                vec![stock(second, 1)],
                vec![stock(second, 900), export()],
            )
        },
        |answer| {
            assert_cause(answer, "web", "connection_pool");
            assert!(
                finding(answer)["attributes"]
                    .as_array()
                    .is_none_or(Vec::is_empty)
            );
        },
    );
}

fn post(url: &'static str, millis: u64) -> Step {
    step("web", "POST", CLIENT, millis).with(vec![("url.full", Text(url))])
}

#[test]
fn two_failing_peers_of_one_operation_are_two_causes_with_their_own_urls() {
    explain(
        |second| {
            let fails = second >= LATE;
            let calls = [
                post("http://localhost:8001/pay", 20).failing(fails),
                post("http://localhost:8002/ship", 20),
                post("http://localhost:8003/tax", 20).failing(fails),
            ];
            vec![request(calls).failing(fails)]
        },
        |answer| {
            let mut first = [0, 1].map(|at| answer["causes"][at]["service"].as_str().unwrap());
            first.sort_unstable();
            assert_eq!(first, ["localhost:8001", "localhost:8003"]);
            for cause in &list(&answer["causes"])[..2] {
                let finding = &cause["findings"][0];
                assert!(finding["observed"].as_f64() > Some(0.95));
                let url = finding["url"].as_str();
                assert!(url.is_none_or(|url| url.contains(cause["service"].as_str().unwrap())));
            }
        },
    );
}

/// Requests that call three peers with one span name. A fault is a peer with the seconds in which it is slow.
fn with_slow_peers(faults: &'static [(&str, u64, u64)]) -> impl Fn(u64) -> Vec<Step> + Copy {
    move |second| {
        let peers = [
            ("pay", "https://pay/v1"),
            ("ship", "https://ship/v1"),
            ("tax", "https://tax/v1"),
        ];
        let calls = peers.map(|(peer, url)| {
            let is_slow = |(slow, from, to): &(&str, u64, u64)| {
                *slow == peer && (*from..*to).contains(&second)
            };
            let millis = if faults.iter().any(is_slow) { 500 } else { 20 };
            step("web", "POST", CLIENT, millis).with(vec![("url.full", Text(url))])
        });
        vec![request(calls)]
    }
}

#[test]
fn two_slow_peers_beside_a_healthy_one_come_before_their_caller() {
    let faults = &[("pay", LATE, SECONDS), ("tax", LATE, SECONDS)];
    explain(with_slow_peers(faults), |answer| {
        let mut first = [0, 1].map(|at| answer["causes"][at]["service"].as_str().unwrap());
        first.sort_unstable();
        assert_eq!(first, ["pay", "tax"]);
        for cause in &list(&answer["causes"])[..2] {
            let url = cause["findings"][0]["url"].as_str();
            assert!(url.is_none_or(|url| url.contains(cause["service"].as_str().unwrap())));
        }
        assert!(!answer.to_string().contains("New since the baseline"));
    });
}

#[test]
fn the_most_harmful_of_two_ended_faults_of_different_peers_is_explained() {
    explain(
        with_slow_peers(&[("pay", 120, 280), ("tax", 370, 440)]),
        |answer| {
            assert_eq!(answer["causes"][0]["service"], "pay");
            assert_eq!(list(&answer["changes"]).len(), 2);
        },
    );
}

#[test]
fn a_change_recurs_only_with_the_same_peer() {
    let slow = |peers: [&'static str; 3]| {
        move |second| {
            let slow_peer = match second {
                100..160 => peers[0],
                240..300 => peers[1],
                LATE.. => peers[2],
                _ => "",
            };
            vec![request(["ship", "pay"].map(|peer| {
                let millis = if peer == slow_peer { 330 } else { 30 };
                step("web", "POST", CLIENT, millis).with(vec![("server.address", Text(peer))])
            }))]
        }
    };
    let recurs = |earlier: usize| {
        move |answer: &Value| {
            assert_eq!(answer["causes"][0]["service"], "pay");
            assert_eq!(list(&answer["changes"][0]["earlier"]).len(), earlier);
            assert_eq!(list(&answer["changes"]).len(), 3 - earlier);
            assert!(!answer.to_string().contains("New since the baseline"));
        }
    };
    explain(slow(["pay", "pay", "pay"]), recurs(2));
    explain(slow(["pay", "ship", "pay"]), recurs(1));
    explain(slow(["ship", "ship", "pay"]), recurs(0));
    explain_change(Some(240), slow(["pay", "pay", "pay"]), recurs(2));
    explain_change(Some(240), slow(["ship", "ship", "pay"]), |answer| {
        assert_eq!(answer["causes"][0]["service"], "ship");
        assert_eq!(list(&answer["changes"]).len(), 3);
        assert!(!answer.to_string().contains("It recurs"));
    });
}
