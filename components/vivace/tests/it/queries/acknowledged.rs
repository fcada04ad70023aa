//! What was acknowledged is found at once, and counted once, wherever it is.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use opentelemetry_proto::tonic::trace::v1::Span;
use vivace_bench::data::Random;

use super::support::{SECOND, count, post_spans, start};
use crate::common::{Result, Server, export_request, list};
use crate::load::unix_nanos;

/// Sections are cut as soon as nothing more comes.
const QUICK_BLOCKS: &str = "live_store:\n  flush_check_period: 100ms\n  max_trace_idle: 300ms\n  max_trace_live: 1s\n  max_block_duration: 300ms\n";

/// Of the generator's traces.
const SPANS_PER_TRACE: u64 = 20;

/// Traces and matching spans by search.
fn search(server: &Server, filter: &str, from: u64) -> Result<(u64, u64)> {
    let (from, to) = (from.to_string(), (unix_nanos() / SECOND + 5).to_string());
    let params = [
        ("q", filter),
        ("limit", "100000"),
        ("start", from.as_str()),
        ("end", &to),
    ];
    let json = server.query("/api/search", &params)?;
    let traces = list(&json["traces"]);
    let matched = traces.iter();
    let matched = matched.filter_map(|trace| trace["spanSet"]["matched"].as_u64());
    Ok((traces.len() as u64, matched.sum()))
}

fn one_span(seed: u64, name: &str) -> Vec<u8> {
    let mut random = Random::new(seed);
    let now = unix_nanos();
    let mut trace = random.next_u64().to_be_bytes().to_vec();
    trace.extend_from_slice(&random.next_u64().to_be_bytes());
    let span = Span {
        trace_id: trace,
        span_id: (random.next_u64() | 1).to_be_bytes().to_vec(),
        name: name.to_owned(),
        start_time_unix_nano: now - 1000,
        end_time_unix_nano: now,
        ..Span::default()
    };
    export_request(vec![span])
}

/// Each span is looked for right after its acknowledgement.
fn read_your_writes(server: &Server, spans: u64) -> Result {
    let from = unix_nanos() / SECOND - 60;
    for number in 0..spans {
        let name = format!("write-{number}");
        server.ingest(&one_span(unix_nanos(), &name))?;
        let filter = format!("{{ name = \"{name}\" }}");
        assert_eq!(search(server, &filter, from)?, (1, 1), "search {name}");
        let all = format!("{{ name =~ \"write-.*\" && name != \"{name}\" }}");
        assert_eq!(
            search(server, &all, from)?,
            (number, number),
            "all before {name}"
        );
        assert_eq!(count(server, &filter, from)?, 1, "count {name}");
    }
    Ok(())
}

#[test]
fn spans_are_found_and_counted_as_soon_as_they_are_acknowledged() -> Result {
    read_your_writes(&start("")?, 60)
}

#[test]
fn spans_are_found_at_once_while_others_move_to_blocks() -> Result {
    read_your_writes(&start(QUICK_BLOCKS)?, 100)
}

/// Polls `look` while sections become blocks. What it sees has to be `expected`, which is made of the number of spans so far.
fn poll_while_moving<T: PartialEq + std::fmt::Debug>(
    look: impl Fn(&Server, u64) -> Result<T>,
    expected: impl Fn(u64) -> T,
) -> Result {
    let from = unix_nanos() / SECOND - 60;
    let server = start(QUICK_BLOCKS)?;
    let mut spans = 0;
    for round in 0..4 {
        spans += post_spans(&server, 10 + round, 10)?;
        let moved = AtomicBool::new(false);
        std::thread::scope(|scope| -> Result {
            let waiting = scope.spawn(|| {
                let outcome = server.wait_for_blocks();
                std::thread::sleep(Duration::from_secs(1));
                moved.store(true, Ordering::Relaxed);
                outcome
            });
            let mut polls = 0;
            let mut wrong = Vec::new();
            // A busy machine gets to few of them meanwhile.
            while !moved.load(Ordering::Relaxed) || polls < 4 {
                polls += 1;
                let seen = look(&server, from)?;
                if seen != expected(spans) {
                    wrong.push((polls, seen));
                }
                std::thread::sleep(Duration::from_millis(50));
            }
            let expected = expected(spans);
            assert!(
                wrong.is_empty(),
                "{expected:?} expected, but (poll, seen): {wrong:?}"
            );
            waiting.join().map_err(|_| "the waiting thread panicked")?
        })?;
    }
    Ok(())
}

/// No gap, no double.
#[test]
fn counts_stay_the_same_while_data_move_to_blocks() -> Result {
    poll_while_moving(|server, from| count(server, "{}", from), |spans| spans)
}

#[test]
fn searches_find_every_trace_while_data_move_to_blocks() -> Result {
    poll_while_moving(
        |server, from| Ok(search(server, "{}", from)?.0),
        |spans| spans / SPANS_PER_TRACE,
    )
}

#[test]
fn searches_see_whole_traces_while_data_move_to_blocks() -> Result {
    poll_while_moving(
        |server, from| {
            // Right after another query it happens more often.
            let counted = count(server, "{}", from)?;
            Ok((counted, search(server, "{}", from)?))
        },
        |spans| (spans, (spans / SPANS_PER_TRACE, spans)),
    )
}
