//! `vivace gateway audit verify`.

use std::fs::File;
use std::io::{BufRead, BufReader};

use vivace_access::Digest;
use vivace_access::chain::Verifier;
use vivace_shards::BoxError;

pub fn run(files: &[String], heads: &[Digest]) -> Result<String, BoxError> {
    let mut verifier = Verifier::new(heads.iter().copied());
    for path in files {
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
        (
            restarts > 0,
            format!("a new chain begins {restarts} times; each needs a --head of its own"),
        ),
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
