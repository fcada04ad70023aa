//! `vivace gateway audit verify`.

use std::cmp::Reverse;
use std::fs::File;
use std::io::{BufRead, BufReader};

use vivace_access::Digest;
use vivace_access::chain::Verifier;
use vivace_shards::BoxError;

pub fn run(files: &[String], heads: &[Digest]) -> Result<String, BoxError> {
    let mut verifier = Verifier::new(heads.iter().copied());
    for path in oldest_first(files) {
        let file = File::open(path).map_err(|error| format!("failed to read {path}: {error}"))?;
        for (line, number) in BufReader::new(file).lines().zip(1u64..) {
            let checked = line
                .map_err(|error| error.to_string())
                .and_then(|line| verifier.line(&line));
            checked.map_err(|why| format!("{path}:{number}: {why}"))?;
        }
    }
    verifier.finish()?;
    let Verifier {
        lines,
        first_seq,
        head,
        restarts,
        dropped,
        ..
    } = verifier;
    let mut report = format!(
        "the chain is intact: {lines} lines from event {first_seq} to event {}, head {}\n",
        head.seq, head.hash
    );
    for (applies, note) in [
        (restarts > 0, format!("a new chain begins {restarts} times")),
        (dropped > 0, format!("the server dropped {dropped} events")),
        (
            heads.is_empty(),
            "without --head, truncation and a recomputed chain go unnoticed".to_owned(),
        ),
    ] {
        if applies {
            report += &format!("note: {note}\n");
        }
    }
    Ok(report)
}

/// A shell lists `log log.1 log.10 log.2`. Files of other names stay in their order.
fn oldest_first(files: &[String]) -> Vec<&String> {
    fn split(path: &str) -> (&str, u64) {
        let rotated = path
            .rsplit_once('.')
            .and_then(|(log, age)| Some((log, age.parse().ok()?)));
        rotated.unwrap_or((path, 0))
    }
    let mut files: Vec<_> = files.iter().collect();
    // Longer numbers are dates, which grow the other way.
    let is_of = |log: &str, path: &str| matches!(split(path), (own, ..100_000) if own == log);
    if files.iter().all(|path| is_of(split(files[0]).0, path)) {
        files.sort_by_key(|path| Reverse(split(path).1));
    }
    files
}
