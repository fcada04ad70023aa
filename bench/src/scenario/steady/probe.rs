//! Single spans beside the traffic: whether a deployment takes them, and how soon they are found.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use vivace_shards::time::unix_nanos;

use crate::scenario::Error;
use crate::scenario::connection::Connection;

/// Between two spans that are looked for.
const PAUSE: Duration = Duration::from_millis(250);
/// Between two looks for one.
const LOOK_AGAIN: Duration = Duration::from_millis(2);
/// A span that is not found by then never is.
const FOUND_MAX: Duration = Duration::from_secs(30);

/// The ID of a new trace of one span that has this age, and its OTLP/JSON.
fn single_span(age: Duration) -> (String, String) {
    let now = unix_nanos() - age.as_nanos() as u64;
    let trace = format!("{:016x}{now:016x}", 0x5eed_u64);
    let body = format!(
        r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{{"traceId":"{trace}","spanId":"{now:016x}","name":"look","startTimeUnixNano":"{now}","endTimeUnixNano":"{now}"}}]}}]}}]}}"#
    );
    (trace, body)
}

/// Waits until clients are answered: partitions become active some time after their live stores have come.
pub fn taken_in(otlp: &str, age: Duration) -> Result<(), Error> {
    let mut clients = Connection::new(otlp)?;
    let began = Instant::now();
    let (_, body) = single_span(age);
    while clients
        .post("/v1/traces", "application/json", body.as_bytes())?
        .0
        != 200
    {
        if began.elapsed() > FOUND_MAX {
            return Err(Error::Failed("no span is taken in".into()));
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// Sends single spans until told to stop. Milliseconds from the moment before a span is sent until the front end has it.
pub fn look(otlp: &str, query: &str, stop: &AtomicBool) -> Result<Vec<f64>, Error> {
    let mut clients = Connection::new(otlp)?;
    let mut queries = Connection::new(query)?;
    let mut took = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let (trace, body) = single_span(Duration::ZERO);
        let began = Instant::now();
        let (status, said) = clients.post("/v1/traces", "application/json", body.as_bytes())?;
        if status != 200 {
            let said = String::from_utf8_lossy(&said);
            return Err(Error::Failed(format!("a span: {status} {said}")));
        }
        // Version 2 answers 200 for a trace that is not there.
        while queries.get(&format!("/api/traces/{trace}"))?.0 != 200 {
            if began.elapsed() > FOUND_MAX {
                return Err(Error::Failed(format!("trace {trace} is not found")));
            }
            std::thread::sleep(LOOK_AGAIN);
        }
        took.push(began.elapsed().as_secs_f64() * 1e3);
        std::thread::sleep(PAUSE);
    }
    Ok(took)
}
