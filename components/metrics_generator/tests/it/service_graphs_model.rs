//! Random calls, their spans in any order and cut into batches at random over several shards, make the series that a
//! naive model makes of the calls.

use std::collections::BTreeMap;

use crate::support::{NOW_MS, Series, Shards, Span, expect, series, settings};
use proptest::prelude::*;

#[derive(Clone, Debug)]
struct Call {
    trace: u8,
    /// Empty: the attribute is there without a text.
    client: &'static str,
    server: &'static str,
    messaging: bool,
    has_client: bool,
    has_server: bool,
    peer: &'static str,
    database: &'static str,
    failed: bool,
    millis: u64,
}

fn call() -> impl Strategy<Value = Call> {
    let service = || prop::sample::select(vec!["a", "b", "c", ""]);
    let other = || prop::sample::select(vec!["", "", "x", "y"]);
    let sides = (
        any::<bool>(),
        prop::sample::select(vec![
            (true, true),
            (true, true),
            (true, false),
            (false, true),
        ]),
    );
    (
        0..4_u8,
        service(),
        service(),
        sides,
        other(),
        other(),
        any::<bool>(),
        1..3000_u64,
    )
        .prop_map(
            |(trace, client, server, sides, peer, database, failed, millis)| Call {
                trace,
                client,
                server,
                messaging: sides.0,
                has_client: sides.1.0,
                has_server: sides.1.1,
                peer,
                database,
                failed,
                millis,
            },
        )
}

/// The spans of a call: those of call n have the ids 2n + 1 and 2n + 2. A server without client is a root.
fn spans(at: usize, call: &Call) -> Vec<Span> {
    let id = 2 * at as u8 + 1;
    let mut client = Span {
        trace: call.trace,
        id,
        kind: if call.messaging { 4 } else { 3 },
        millis: call.millis,
        status: if call.failed { 2 } else { 0 },
        resource: vec![("service.name", call.client.into())],
        ..Span::default()
    };
    for (key, value) in [("peer.service", call.peer), ("db.namespace", call.database)] {
        if !value.is_empty() {
            client.attributes.push((key, value.into()));
        }
    }
    let server = Span {
        trace: call.trace,
        id: id + 1,
        parent: if call.has_client { id } else { 0 },
        kind: if call.messaging { 5 } else { 2 },
        millis: call.millis / 2,
        resource: vec![("service.name", call.server.into())],
        ..Span::default()
    };
    let both = [(call.has_client, client), (call.has_server, server)];
    both.into_iter()
        .filter_map(|(there, span)| there.then_some(span))
        .collect()
}

fn model(calls: &[Call]) -> Series {
    let mut made = Series::new();
    for call in calls {
        let client = if call.has_client { call.client } else { "" };
        let server = if call.has_server { call.server } else { "" };
        let peer = if call.has_client { call.peer } else { "" };
        let (client_ms, server_ms) = (
            if call.has_client {
                call.millis
            } else {
                call.millis / 2
            },
            if call.has_server {
                call.millis / 2
            } else {
                call.millis
            },
        );
        let is_database = !client.is_empty() && !call.database.is_empty();
        let (client, server, kind, server_ms) = match (client, server) {
            _ if is_database => {
                let name = if peer.is_empty() { call.database } else { peer };
                (client, name, "database", client_ms)
            }
            ("", "") => continue,
            // A named server whose client has no name is no root.
            ("", _) if call.has_client => continue,
            ("", server) => ("user", server, "virtual_node", server_ms),
            (_, "") if peer.is_empty() => continue,
            (client, "") => (client, peer, "virtual_node", server_ms),
            (client, server) if call.messaging => (client, server, "messaging_system", server_ms),
            (client, server) => (client, server, "", server_ms),
        };
        let labels: BTreeMap<&str, &str> = [
            ("client", client),
            ("server", server),
            ("connection_type", kind),
        ]
        .into();
        let own = labels.iter().filter(|(_, value)| !value.is_empty());
        let own: Vec<String> = own
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        let mut add = |name: &str, value: f64| {
            let name = format!("traces_service_graph_{name}{{{}}}", own.join(","));
            *made.entry(name).or_default() += value;
        };
        add("request_total", 1.0);
        if call.failed && call.has_client {
            add("request_failed_total", 1.0);
        }
        add("request_client_seconds_sum", client_ms as f64 / 1e3);
        add("request_server_seconds_sum", server_ms as f64 / 1e3);
    }
    made
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn random_calls_make_the_series_of_the_model(
        calls in prop::collection::vec(call(), 1..40),
        order in prop::collection::vec(any::<u32>(), 80),
        lengths in prop::collection::vec(1..20_usize, 1..10),
        shards in 1..4_usize,
    ) {
        let (settings, problems) = settings(&["service-graphs"], |_, _| {});
        prop_assert_eq!(problems, []);
        let spans = calls.iter().enumerate().flat_map(|(at, call)| spans(at, call));
        let mut spans: Vec<(u32, Span)> = order.into_iter().zip(spans).collect();
        spans.sort_by_key(|(order, _)| *order);
        let spans: Vec<Span> = spans.into_iter().map(|(_, span)| span).collect();

        let mut tenant = Shards::new(&settings, shards);
        tenant.push_all(&spans, &lengths);
        tenant.all.iter_mut().for_each(|shard| shard.expire(NOW_MS + 10_000));
        tenant.take(NOW_MS);
        let mut found = series(&mut tenant.totals, NOW_MS);
        found.retain(|name, _| !name.contains("_bucket") && !name.contains("_count"));
        expect(&found, &model(&calls));
    }
}
