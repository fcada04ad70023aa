//! A restricted reader's queries, against the same ones of an unrestricted reader who writes the selector into them.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::store::{SELECTOR, Store};
use crate::scenario::Error;
use crate::scenario::connection::{Connection, escape};
use crate::scenario::options::Options;
use crate::scenario::queries::filled;
use crate::scenario::summary::{Measured, Target, median};

const MOST: Option<Target> = Some(Target::AtMost(1.3));
/// Turns that are not measured, and for how long a query is repeated at least.
const WARM_UP: usize = 2;
const MEASURED: Duration = Duration::from_millis(700);

const SEARCH: &str = "/api/search?limit=20";
const NEWEST: &str = "/api/search?limit=20&order=newest";
const RANGE: &str = "/api/metrics/query_range?step=60s";

/// Name, route, query and aim. `$` stands for the selector, or for `true`. Queries without an aim join all visible spans.
#[rustfmt::skip]
const QUERIES: [(&str, &str, &str, Option<Target>); 9] = [
    ("search, everything", SEARCH, "{ $ }", MOST),
    ("search, few matches", SEARCH, "{ $ && status = error && duration > 2s }", MOST),
    ("newest", NEWEST, "{ $ }", MOST),
    ("newest errors", NEWEST, "{ $ && status = error }", MOST),
    ("rate", RANGE, "{ $ } | rate() by (resource.service.name)", MOST),
    ("quantile", RANGE, "{ $ && kind = server } | quantile_over_time(duration, .9)", MOST),
    ("tag values", "/api/v2/search/tag/span.http.route/values?limit=5000", "{ $ }", MOST),
    ("tag names", "/api/v2/search/tags?limit=5000", "{ $ }", None),
    ("descendant", SEARCH, "{ $ && kind = server } >> { $ && status = error }", None),
];

/// Median latencies with warm caches, over the data of the scenario `queries`. The two readers take turns.
pub fn measure(options: &Options, store: &Store) -> Result<Vec<Measured>, Error> {
    let (server, seconds) = filled(options, &store.guarded())?;
    let connect = |token| Ok::<_, Error>(server.connect()?.with_token(token));
    let mut readers = [
        (connect(&store.token)?, SELECTOR),
        (connect(&store.restricted)?, "true"),
    ];
    let mut measured = Vec::new();
    for (name, route, query, target) in QUERIES {
        let (mut took, began) = ([Vec::new(), Vec::new()], Instant::now());
        while took[0].len() < WARM_UP + options.query_runs.max(1) || began.elapsed() < MEASURED {
            for ((connection, term), took) in readers.iter_mut().zip(&mut took) {
                let (q, start, end) = (
                    escape(&query.replace('$', term)),
                    seconds.start,
                    seconds.end,
                );
                took.push(ask(
                    connection,
                    &format!("{route}&q={q}&start={start}&end={end}"),
                )?);
            }
        }
        let [written, restricted] = took.map(|took| median(&took[WARM_UP..]));
        let figure =
            |figure: &str, unit, value| Measured::new(format!("{name}: {figure}"), unit, value);
        measured.extend([
            figure("selector in the query", "ms", written),
            figure("restricted to that", "", restricted / written).target(target),
        ]);
    }
    Ok(measured)
}

/// Milliseconds until an answer that has found something.
fn ask(connection: &mut Connection, path: &str) -> Result<f64, Error> {
    let began = Instant::now();
    let (status, body) = connection.get(path)?;
    let took = began.elapsed().as_secs_f64() * 1e3;
    let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
    let lists = ["traces", "series", "tagValues", "scopes"];
    if status == 200 && lists.iter().any(|list| !answer[list][0].is_null()) {
        return Ok(took);
    }
    let text = String::from_utf8_lossy(&body);
    Err(Error::Failed(format!(
        "{path} found nothing: {status} {text}"
    )))
}
