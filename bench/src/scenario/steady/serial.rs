//! What limits a partition: the work that only one thread can do, and how fast an empty live store catches up.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use super::cost::micros;
use super::deployment::{Deployment, Member, SINGLE};
use crate::load::{Process, Thread};
use crate::scenario::Error;
use crate::scenario::summary::{MIB, Measured};

const BUSY: &str = "vivace_partition_busy_seconds_total";
/// Threads that take less for each span are left out.
const LEAST_MICROS: f64 = 0.05;

/// Of each kind of thread, the CPU time of the busiest one.
fn busiest(member: &Member) -> BTreeMap<&'static str, Duration> {
    let kind = |thread: &Thread| match thread.name.starts_with("rdk:") {
        _ if thread.is_shard() => "shard",
        true => "librdkafka thread",
        false => "other thread",
    };
    let mut busiest = BTreeMap::new();
    for thread in Process::threads(member.pid) {
        let most: &mut Duration = busiest.entry(kind(&thread)).or_default();
        *most = thread.cpu.max(*most);
    }
    busiest
}

/// For each span that passes a thread or stage. `copies`: the number of live stores that have each span.
pub fn stages(deployment: &Deployment, spans: u64, copies: u64) -> Result<Vec<Measured>, Error> {
    let mut sums: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for member in deployment.members.iter().filter(|one| one.target != SINGLE) {
        for (kind, time) in busiest(member) {
            let name = format!("{}: busiest {kind}", member.target);
            sums.entry(name).or_default().push(time);
        }
        for (stage, seconds) in member.samples()?.by(BUSY, "stage") {
            let time = Duration::from_secs_f64(seconds);
            sums.entry(format!("{stage}: partitions' busy time"))
                .or_default()
                .push(time);
        }
    }
    let figures = sums.into_iter().map(|(name, times)| {
        let is_copied = ["live-store", "scalable", "ingest"]
            .iter()
            .any(|of| name.starts_with(of));
        let all = micros(times.iter().sum(), spans);
        (name, if is_copied { all / copies as f64 } else { all })
    });
    let figures = figures.filter(|(_, each)| *each >= LEAST_MICROS);
    Ok(figures
        .map(|(name, each)| Measured::new(name, "us/span", each))
        .collect())
}

/// Of a partition with so many spans.
pub fn catch_up(
    deployment: &mut Deployment,
    program: &Path,
    spans: u64,
) -> Result<Vec<Measured>, Error> {
    let began = Instant::now();
    let Some(member) = deployment.add_live_store(program)? else {
        return Ok(Vec::new());
    };
    let rate = spans as f64 / began.elapsed().as_secs_f64();
    let mut figures = vec![Measured::new("catch-up", "spans/s", rate)];
    for (kind, time) in busiest(&member) {
        let name = format!("catch-up: busiest {kind}");
        figures.push(Measured::new(name, "us/span", micros(time, spans)));
    }
    let peak = Process::read(member.pid).map_or(0, |process| process.peak_rss);
    figures.push(Measured::new(
        "catch-up: peak RSS",
        "MiB",
        peak as f64 / MIB,
    ));
    Ok(figures)
}
