//! Services that stop or freeze behind a proxy or a client with a timeout.

use super::steps::*;
use super::*;

/// Returns a request to a proxy, whose call to `web` fails if nothing answers it.
fn proxied(answer: Option<Step>) -> Step {
    let fails = answer.is_none();
    let call = step("proxy", "ReverseProxy", CLIENT, 1).at_port("10.0.0.5", 8080);
    let call = call.over(answer).failing(fails);
    step("proxy", "GET", SERVER, 1).over([call]).failing(fails)
}

pub fn cases() -> Vec<Case> {
    let refusing_from = |stopped, removed| {
        move |second| match second < removed {
            true => proxied((second < stopped).then(|| request([query(2)]))),
            false => step("proxy", "GET", SERVER, 1).failing(true),
        }
    };
    vec![
        case(
            "a health check removes a service that has stopped",
            refusing_from(LATE, LATE + 9),
        )
        .cause("web", ERRORS)
        .and(|answer| {
            answer
                .finding()
                .message
                .contains("as it has stopped calling web")
        })
        .needs("outage_onset")
        .needs("callee_given_up"),
        case(
            "a proxy refuses requests although no call has failed",
            refusing_from(LATE, LATE),
        )
        .cause("proxy", ERRORS),
        case("a frozen service is known only by its address", |second| {
            let call = step("web", "KV/Range", CLIENT, late(second, 2, 1000));
            let answer = late(second, Some(server("etcd", 1)), None);
            let call = call.at_port("10.0.0.7", 2379).over(answer);
            fragile([call.failing(second >= LATE)])
        })
        .first("etcd")
        .and(|answer| {
            answer
                .causes()
                .iter()
                .all(|cause| !cause.starts_with("10."))
        })
        .and(|answer| {
            let mut findings = answer.report.causes.iter().flat_map(|one| &one.findings);
            findings.all(|one| one.detail.is_none() && one.peer == "etcd")
        })
        .needs("unanswered_address"),
    ]
}
