//! Which of the services and peers on a request's way has its time.

use super::steps::*;
use super::*;

pub fn cases() -> Vec<Case> {
    let parts = [changing_peers(), several_peers(), overlapping_spans()];
    parts.into_iter().flatten().collect()
}

fn changing_peers() -> Vec<Case> {
    let failover = |millis| {
        move |second| {
            let (host, millis) = late(second, ("east", 10), ("west", millis));
            request([database("SELECT", host, millis)])
        }
    };
    let customers = |count, slow| {
        move |second| {
            let number = fastrand::u64(..count);
            let millis = late(second, 10, if number < slow { 2000 } else { 10 });
            request([database("SELECT", &format!("db-{number}.example"), millis)])
        }
    };
    let all_slow = |name, count| {
        case(name, customers(count, count))
            .cause("db-*.example", SELF_TIME)
            .and(|answer| answer.causes().len() <= 2)
    };
    vec![
        case("calls move to a slower peer", failover(200))
            .cause("west", MOVED_CALLS)
            .needs("slow_neighbor"),
        case("calls move to an equal peer", failover(10)).unchanged(),
        case(
            "a driver's bookkeeping multiplies with its queries",
            |second| {
                let with_rows = |_| [query(4), database("sql.rows", "db", 1)];
                request((0..late(second, 1, 20)).flat_map(with_rows))
            },
        )
        .first("web")
        .and(|answer| {
            let findings = answer.report.causes.iter().flat_map(|one| &one.findings);
            Vec::from_iter(findings.map(|one| &*one.operation)) == ["SELECT"]
        }),
        all_slow("many peers slow together", 30).needs("many_peers"),
        all_slow("each call has another peer", 1 << 40),
        case("one of many peers is slow", customers(10, 1)).first("db-0.example"),
    ]
}

/// Returns requests that call three peers with one span name. A fault is a peer with the seconds in which it is slow.
fn slow_peers(faults: Vec<(&'static str, u64, u64)>) -> impl Fn(u64) -> Step {
    move |second| {
        request(["pay", "ship", "tax"].map(|peer| {
            let mut own = faults.iter().filter(|fault| fault.0 == peer);
            let is_slow = own.any(|&(_, from, to)| (from..to).contains(&second));
            post(peer, if is_slow { 500 } else { 20 })
        }))
    }
}

fn several_peers() -> Vec<Case> {
    let thrice = |first, second| {
        let faults = vec![
            (first, 100, 160),
            (second, 240, 300),
            ("pay", LATE, SECONDS),
        ];
        case(
            format!("{first}, {second} and pay are slow in turn"),
            slow_peers(faults),
        )
    };
    let recurs = |earlier: usize| {
        move |Answer { changes, .. }: &Answer| {
            changes[0].earlier.len() == earlier && changes.len() == 3 - earlier
        }
    };
    let first_two = |expected: [&'static str; 2]| {
        move |answer: &Answer| {
            let causes = answer.causes();
            causes.len() >= 2 && expected.iter().all(|one| causes[..2].contains(one))
        }
    };
    let second_fault = Question::Auto(Some(240));
    let two_lasting = vec![("pay", LATE, SECONDS), ("tax", LATE, SECONDS)];
    let two_ended = vec![("pay", 120, 280), ("tax", 370, 440)];
    vec![
        thrice("pay", "pay").first("pay").and(recurs(2)),
        thrice("pay", "ship").first("pay").and(recurs(1)),
        thrice("ship", "ship").first("pay").and(recurs(0)),
        thrice("pay", "pay")
            .asking(second_fault)
            .first("pay")
            .and(recurs(2)),
        thrice("ship", "ship")
            .asking(second_fault)
            .first("ship")
            .and(recurs(0)),
        case(
            "two peers are slow beside a healthy one",
            slow_peers(two_lasting),
        )
        .and(first_two(["pay", "tax"]))
        .needs("two_slow_peers"),
        case("the faults of two peers have ended", slow_peers(two_ended))
            .first("pay")
            .and(|answer| answer.changes.len() == 2),
        case("two peers on one host fail", |second| {
            let call = |port| post("", 20).at_port("localhost", port);
            fragile(
                [8001, 8002, 8003].map(|port| call(port).failing(second >= LATE && port != 8002)),
            )
        })
        .and(first_two(["localhost:8001", "localhost:8003"]))
        .and(|answer| (0..2).all(|at| answer.report.causes[at].findings[0].observed > 0.95))
        .needs("equally_failing_peers"),
    ]
}

fn overlapping_spans() -> Vec<Case> {
    let after_handler = |above: fn(Step) -> Step| {
        move |second| {
            let millis = late(second, 20, 300);
            let handler =
                internal("handler", 1).over([above(query(millis).after(1).detached(true))]);
            request([handler, internal("send", 1).after(millis * 11 / 10 + 2)])
        }
    };
    let inherited = |query| post("pay", 30).over([query]);
    vec![
        case("parallel calls become sequential", |second| {
            let stock = call(server("stock", 150)).detached(second < LATE);
            request([stock, call(server("price", 200))])
        })
        .cause("stock", CRITICAL_TIME)
        .needs("remainder"),
        case(
            "work after the response slows more than a query",
            |second| {
                let background = post("pay", late(second, 100, 3000)).after(1);
                request([query(late(second, 5, 100)), background.detached(true)])
            },
        )
        .cause("db", SELF_TIME)
        .needs("background_work"),
        case("a library above a call is slow", |second| {
            let library = step("web", "HTTP POST", CLIENT, late(second, 2, 400));
            request([library.to("pay").over([post("pay", 30)])])
        })
        .cause("web", SELF_TIME),
        case(
            "a handler ends before its query",
            after_handler(|query| query),
        )
        .first("db"),
        case(
            "a query has the context of an ended call",
            after_handler(inherited),
        )
        .first("db"),
    ]
}
