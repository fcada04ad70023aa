//! Pools, and the spans with which SDKs open connections.

use vivace_causes::{FindingType, Parent};

use super::steps::*;
use super::*;

pub fn cases() -> Vec<Case> {
    let parts = [pools(), shared_pools(), connects(), failed_connects()];
    parts.into_iter().flatten().collect()
}

fn http_pool(millis: u64) -> Step {
    internal("HTTP wait_for_connection pay:443", millis)
}

fn pools() -> Vec<Case> {
    let stock = |wait, millis| request([pool(wait), query(millis)]);
    let twice = move |first_query_millis| {
        move |second| match second {
            150..270 => stock(900, first_query_millis),
            LATE.. => stock(900, 150),
            _ => stock(1, 5),
        }
    };
    let rare_wait = |every| {
        move |second| {
            let wait = late_every(second, every).then(|| internal("db.pool.acquire", 900));
            request(wait.into_iter().chain([query(5)]))
        }
    };
    vec![
        case_of_many("a new endpoint drains a pool", move |second| {
            let export = step("web", "GET /export", SERVER, 2).over([query(2600)]);
            late(second, vec![stock(1, 5)], vec![stock(900, 5), export])
        })
        .cause("web", POOL)
        .and(|answer| {
            let competitor = answer.finding().competing_endpoint.as_ref();
            let rows = answer.report.critical_path.iter();
            let queries = rows.filter(|row| row.operation == "SELECT");
            competitor.is_some_and(|one| one.operation == "GET /export" && one.growth.is_none())
                && (queries.map(|row| row.competing_endpoint.as_ref())).eq([competitor, None])
        }),
        case("slow queries drain a pool", move |second| {
            late(second, stock(1, 5), stock(900, 300))
        })
        .cause("db", SELF_TIME)
        .needs("drained_pool"),
        case("a slow callee drains a pool", |second| {
            let handler = server("pay", late(second, 30, 300));
            request([post("pay", 1).over([http_pool(late(second, 2, 300)), handler])])
        })
        .cause("pay", SELF_TIME),
        case("a slow database is no recurrence of a dry pool", twice(5)).and(|answer| {
            answer
                .changes
                .first()
                .is_some_and(|one| one.earlier.is_empty())
        }),
        case("a slow database behind a pool recurs", twice(150)).and(|answer| {
            answer
                .changes
                .first()
                .is_some_and(|one| one.earlier.len() == 1)
        }),
        case("a pool has a span only when it waits", rare_wait(1))
            .cause("web", POOL)
            .needs("symptom_calls"),
        case("such a pool waits for every fifth request", rare_wait(5)).cause("web", POOL),
        case("more queries through a pool are the caller's", |second| {
            request((0..late(second, 1, 12)).flat_map(|_| [pool(8), query(2)]))
        })
        .cause("web", CALL_COUNT),
    ]
}

fn shared_pools() -> Vec<Case> {
    let in_services = |count, trace: fn(&'static str, u64) -> Step| {
        move |second| {
            let services = ["web", "admin"].into_iter().take(count);
            Vec::from_iter(services.map(|service| trace(service, second)))
        }
    };
    let named =
        |service, second| server(service, 10).over([pool(late(second, 1, 3000)).of(service)]);
    let unnamed = |service, second| {
        let wait = |millis| step(service, "HikariDataSource.getConnection", INTERNAL, millis);
        let query = step(service, "SELECT cart", CLIENT, 5).to("db");
        let calls = late(second, vec![wait(1), query], vec![wait(3000).failing(true)]);
        server(service, 10).over(calls).failing(second >= LATE)
    };
    let of_http = |service, second| {
        let wait = (second >= LATE && second % 3 > 0).then(|| http_pool(900).of(service));
        let query = step(service, "SELECT cart", CLIENT, 20).to("db");
        server(service, 10).over([post("pay", 20).of(service).over(wait), query])
    };
    vec![
        case_of_many("two services wait for one database", in_services(2, named))
            .cause("db", SELF_TIME)
            .needs("shared_database"),
        case_of_many("their pools name no database", in_services(2, unnamed)).first("db"),
        case_of_many("an HTTP client's pool is dry", in_services(1, of_http)).cause("web", POOL),
        case_of_many("two HTTP clients' pools are dry", in_services(2, of_http)).first("pay"),
    ]
}

fn connects() -> Vec<Case> {
    let with_tls = |connect, wait, fails| {
        move |second| {
            let (connect, wait, fails) = late(second, (2, 30, false), (connect, wait, fails));
            let tcp = internal("tcp.connect", connect).failing(fails);
            let tls = internal("tls.connect", 2).over([tcp]).failing(fails);
            fragile([post("pay", wait).over([tls]).failing(fails)])
        }
    };
    let slow_between = |steps: fn() -> Vec<Step>| {
        move |second| request([post("pay", late(second, 30, 400)).over(steps())])
    };
    let httptrace = || {
        let client = |name| step("web", name, CLIENT, 1);
        let wait = client("http.getconn").to("pay:443");
        vec![wait.over([client("http.connect")]), client("http.send")]
    };
    let (dotnet, inherited) = (
        || vec![http_pool(2)],
        || vec![query(2).after(1).detached(true)],
    );
    vec![
        case(
            "a peer is slow after its handshake",
            with_tls(2, 500, false),
        )
        .cause("pay", SELF_TIME),
        case("a peer is slow to accept", with_tls(500, 30, false)).cause("pay", SELF_TIME),
        case("a peer refuses connections", with_tls(2, 1, true)).cause("pay", ERRORS),
        case("a call has Go's steps", slow_between(httptrace)).cause("pay", SELF_TIME),
        case("a call has .NET's steps", slow_between(dotnet)).cause("pay", SELF_TIME),
        case("a call passes its context on", slow_between(inherited)).cause("pay", SELF_TIME),
        case("a connection before a call is slow", |second| {
            let connect = internal("connect", late(second, 3, 400));
            request([connect.to("pay"), post("pay", 30)])
        })
        .cause("pay", SELF_TIME),
        case("a command dials first", |second| {
            request([cache(late(second, 1, 300)).over([database("redis.dial", "cache", 2)])])
        })
        .cause("cache", SELF_TIME),
        case_of_many("a connection opens in the background", |second| {
            let handshake = internal("TLS client handshake pay", late(second, 20, 300));
            let setup = internal("HTTP connection_setup pay:443", 1);
            vec![request([]), setup.over([handshake])]
        })
        .unchanged(),
    ]
}

fn failed_connects() -> Vec<Case> {
    let refused = |kind, millis| step("web", "CONNECT", kind, millis).to("pay").failing(true);
    let outage = move |until, usual_every| {
        move |second| match (300..until).contains(&second) || (second + 1) % usual_every == 0 {
            true => fragile([refused(CLIENT, 30)]),
            false => request([post("pay", 30)]),
        }
    };
    let retried = |name, kind, millis, backoff| {
        case(name, move |second| match late_every(second, 2) {
            true => request([refused(kind, millis), post("pay", 30).after(backoff)]),
            false => request([post("pay", 30)]),
        })
        .first("pay")
        .and(|answer| {
            let mut findings = answer.report.causes[0].findings.iter();
            let errors = findings.find(|one| one.r#type == FindingType::Errors);
            let retries = errors.and_then(|errors| errors.retries.as_ref());
            retries.is_some_and(|retries| (1.4..1.6).contains(&retries.attempts))
        })
    };
    let below_pool = |name, connect: fn() -> Step| {
        let wait = |connect| internal("db.pool.acquire", 1).over(connect);
        case(name, move |second| match second < LATE {
            true => request([wait(None), query(5)]),
            false => fragile([wait(Some(connect().failing(true))).failing(true)]),
        })
        .first("db")
    };
    vec![
        case(
            "a span exists only when it fails",
            outage(SECONDS, u64::MAX),
        )
        .cause("pay", ERRORS),
        case("the baseline has some such spans", outage(SECONDS, 40)).cause("pay", ERRORS),
        case("such spans have stopped", outage(LATE, u64::MAX))
            .first("pay")
            .and(|answer| answer.changes[0].ended_at.is_some())
            .needs("failure_only_spans"),
        retried("a refused connection is retried", CLIENT, 2, 1000),
        retried("an unanswered connection is retried", CLIENT, 10_000, 0),
        retried(
            "an internal span's connection is retried",
            INTERNAL,
            2,
            1000,
        ),
        below_pool("a pool is refused", || internal("tcp.connect", 1).to("db")),
        below_pool("a pool gets no answer", || {
            internal("tcp.connect", 2000).to("db")
        }),
        below_pool("a pool's driver gets no answer", || {
            database("connect", "db", 3000)
        }),
        case("an HTTP client's wait for a connection fails", |second| {
            let wait = http_pool(late(second, 3, 5000)).failing(second >= LATE);
            let post = post("pay", late(second, 30, 1)).over([wait]);
            fragile([post.failing(second >= LATE)])
        })
        .first("pay"),
        case("the parent of a failed dial is never exported", |second| {
            let dial = step("web", "http.connect", CLIENT, 2).failing(true);
            let dial = late(
                second,
                None,
                Some(dial.with(|span| span.parent = Parent::Missing)),
            );
            let post = post("pay", late(second, 30, 1)).over(dial);
            fragile([post.failing(second >= LATE)])
        })
        .cause("pay", ERRORS)
        .and(|answer| answer.report.incomplete_traces == 0),
    ]
}
