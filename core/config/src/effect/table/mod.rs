//! What each key does in this version, and why where it does nothing.

mod blocks;
mod cluster;
mod generator;
mod ingest;
mod process;
mod queries;
mod why;

use super::Effect;

/// A path, an effect, and the keys below the path that have it.
///
/// `Needless` and `Missing` count for everything below a key; a key that works is named itself.
type Row = (&'static str, Effect, &'static str);

/// Every key with its effect in a single process.
pub(super) fn keys() -> impl Iterator<Item = (String, Effect)> {
    let rows = [
        process::ROWS,
        ingest::ROWS,
        queries::ROWS,
        blocks::ROWS,
        generator::ROWS,
    ];
    each(rows.into_iter().flatten())
}

/// Keys that have another effect in a part of a cluster.
pub(super) fn keys_of_parts() -> impl Iterator<Item = (String, Effect)> {
    each(cluster::ROWS.iter())
}

fn each(rows: impl Iterator<Item = &'static Row>) -> impl Iterator<Item = (String, Effect)> {
    rows.flat_map(|(at, effect, names)| {
        names.split_whitespace().map(move |name| match *at {
            "" => (name.to_string(), *effect),
            at => (format!("{at}.{name}"), *effect),
        })
    })
}
