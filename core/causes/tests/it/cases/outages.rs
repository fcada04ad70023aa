//! Outages that something else could hide: missing spans, new names, and other errors at the same time.

use super::steps::*;
use super::*;

pub fn cases() -> Vec<Case> {
    let parts = [timeouts(), new_names(), other_errors()];
    parts.into_iter().flatten().collect()
}

/// If it times out, the callee goes on with its query for so long.
fn request_to_stock(times_out: bool, query_millis: u64) -> Step {
    let (millis, wait) = [(5, 1), (query_millis, 2000)][usize::from(times_out)];
    let callee = server("stock", 5).over([cache(1), query(millis)]);
    let call = step("web", "GET", CLIENT, wait).over([callee.detached(times_out)]);
    fragile([call.failing(times_out)])
}

fn timeouts() -> Vec<Case> {
    let hanging =
        |millis| move |second| vec![request_to_stock(second >= LATE, millis), server("web", 10)];
    let unmarked = |every| {
        move |second| {
            let fails = late_every(second, every);
            request([cache(if fails { 5000 } else { 30 })]).failing(fails)
        }
    };
    vec![
        case_of_many("a callee outlasts its callers", hanging(5000))
            .cause("db", SELF_TIME)
            .needs("explained_failures"),
        case_of_many("a callee never ends", hanging(3_600_000))
            .cause("stock", ERRORS)
            .needs("abandoned_calls"),
        case_of_many("timeouts are steady", |second| {
            let times_out = second % 5 == 0;
            vec![
                request_to_stock(times_out, 90_000),
                request_to_stock(false, 0),
            ]
        })
        .unchanged(),
        case("all calls time out without an error", unmarked(1))
            .first("cache")
            .needs("errors_of_slowdown")
            .needs("unmarked_timeouts"),
        case("some calls time out without an error", unmarked(5)).first("cache"),
    ]
}

fn new_names() -> Vec<Case> {
    let renamed = |millis, fails| {
        move |second| {
            let fails = fails && second >= LATE;
            let name = late(second, "GET /search", "GET /v2/search");
            let query = query(late(second, 8, millis)).failing(fails);
            vec![
                step("web", name, SERVER, 10).over([query]).failing(fails),
                request([]),
            ]
        }
    };
    let payment = |second| step("web", late(second, "POST", "POST /pay"), CLIENT, 30).to("pay");
    vec![
        case_of_many("a renamed endpoint is slow", renamed(300, false))
            .cause("db", SELF_TIME)
            .needs("renamed_endpoint"),
        case_of_many("a renamed endpoint fails", renamed(8, true)).cause("db", ERRORS),
        case_of_many("an endpoint is only renamed", renamed(8, false)).unchanged(),
        case_of_many("another job is no new name", |second| {
            let (name, table, millis) = late(
                second,
                ("remind", "SELECT user", 20),
                ("report", "SELECT sale", 400),
            );
            let job = step("cron", name, SERVER, millis).over([database(table, "db", 5)]);
            vec![request([]), job]
        })
        .unchanged(),
        case("a call that often fails is renamed", move |second| {
            fragile([payment(second).failing(second % 5 == 0)])
        })
        .unchanged(),
        case_of_many("that call is no cause of another outage", move |second| {
            let stock = server("web", 10).over([query(5).failing(second >= LATE)]);
            let payment = payment(second).failing(second % 3 == 0);
            vec![fragile([payment]), stock.failing(second >= LATE)]
        })
        .and(|answer| answer.causes() == ["db"]),
        case("a new probe fails, and requests survive", |second| {
            let probe = late(second, None, Some(post("pay", 1).failing(true)));
            request(probe.into_iter().chain([query(50)]))
        })
        .unchanged(),
        case("all requests try a rare call in vain", |second| {
            let refresh = post("auth", 20).failing(second >= LATE);
            fragile((second >= LATE || second == 100).then_some(refresh))
        })
        .cause("auth", ERRORS),
    ]
}

fn other_errors() -> Vec<Case> {
    let shows_in_query = |answer: &Answer| answer.changes[0].operation == "SELECT";
    let beside_cache = |name, millis, is_down| {
        case_of_many(name, move |second| {
            let cache = match second < LATE + 20 {
                true => cache(1),
                false => cache(millis).failing(is_down),
            };
            let query = query(5).failing(second >= LATE && second % 3 == 1);
            vec![server("web", 10).over([cache]), fragile([query])]
        })
        .cause("db", ERRORS)
        .and(move |answer| shows_in_query(answer) && answer.finding().baseline == 0.0)
    };
    let redirected = |query_millis| {
        move |second| {
            let redirect = late_every(second, 2).then(|| cache(1).failing(true));
            let calls = [cache(1), query(late(second, 10, query_millis))];
            request(redirect.into_iter().chain(calls))
        }
    };
    let beside_probe = |has_failing_peer| {
        move |second| {
            let pay = post("pay", 20).failing(second >= LATE && has_failing_peer);
            request([post("probe", 20).failing(true), pay]).failing(second >= LATE)
        }
    };
    vec![
        beside_cache("requests fail while a cache slows", 100, false).needs("fatal_errors"),
        beside_cache("requests fail while a cache is down", 1, true).needs("outage_start"),
        case("the failed requests also survive an error", |second| {
            let fails = late_every(second, 3);
            request([cache(1).failing(second >= LATE), query(5).failing(fails)]).failing(fails)
        })
        .cause("db", ERRORS)
        .and(shows_in_query)
        .needs("outage_operation"),
        case("an outage silences a consumer", |second| {
            match second < LATE {
                true => request([query(5), send([consume(5)])]),
                false => fragile([query(5).failing(true)]),
            }
        })
        .first("db")
        .and(shows_in_query),
        case("an outage prevents cache misses", |second| {
            match second < LATE {
                true => request([query(5), cache(1).failing(true)]),
                false => fragile([database("CONNECT", "db", 2).failing(true)]),
            }
        })
        .cause("db", ERRORS),
        case("a cleanup fails after the failure", |second| {
            let fails = late_every(second, 3);
            let cleanup = fails.then(|| database("DEL", "cache", 1).failing(true));
            fragile([query(5).failing(fails)].into_iter().chain(cleanup))
        })
        .cause("db", ERRORS)
        .needs("cleanup_errors"),
        case("errors cost no time beside a slowdown", redirected(200))
            .cause("db", SELF_TIME)
            .needs("survived_errors"),
        case("errors cost no time, and nothing is slow", redirected(10)).cause("cache", ERRORS),
        case("a peer fails beside a constant error", beside_probe(true)).cause("pay", ERRORS),
        case("requests fail above a constant error", beside_probe(false))
            .cause("web", ERRORS)
            .needs("hidden_failures"),
        case("more calls that fail are the caller's", |second| {
            request((0..late(second, 1, 12)).map(|_| call(server("stock", 15)).failing(true)))
        })
        .cause("web", CALL_COUNT),
    ]
}
