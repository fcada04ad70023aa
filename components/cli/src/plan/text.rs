//! The plan for a person: a table, then all that it rests on.

use crate::plan::cluster::{KAFKA_REPLICAS, partitions, writes_once};
use crate::plan::deployment::{Component, Plan};
use crate::plan::laws::{COMPACTION_CPU, OTLP_BYTES, QUERY_CPU, SCANNED_ONE_IN};
use crate::plan::quantity::{bytes, grouped, percent, time};
use crate::plan::requests::{READ_PRICE, WRITE_PRICE};
use crate::plan::single;
use crate::plan::workload::{Mode, Workload};

pub fn title(load: &Workload, plan: &Plan) -> String {
    let kind = match plan.mode {
        Mode::Monolithic => "One process",
        Mode::ScalableSingleBinary => "Three processes",
        Mode::Auto | Mode::Distributed => "A cluster",
    };
    let (rate, retention) = (grouped(load.spans_per_second), time(load.kept_for()));
    format!("{kind} for {rate} spans/s, kept for {retention}")
}

pub fn print(load: &Workload, plan: &Plan) -> String {
    let mut lines = vec![title(load, plan), String::new()];
    lines.extend(table(plan));
    lines.push(String::new());
    lines.extend(stores(load, plan));
    lines.extend([String::new(), "Assumptions".to_owned()]);
    let assumed = assumptions(load, plan).into_iter();
    lines.extend(assumed.map(|(flag, meaning)| format!("  {flag:26} {meaning}")));
    lines.push(String::new());
    for one in &plan.components {
        if let Some(other) = one.sized_like {
            lines.push(format!(
                "* {} was not measured; it has the cost per span of target {other}.",
                one.target
            ));
        }
    }
    if plan.mode == Mode::ScalableSingleBinary {
        lines.push(
            "Each has the costs of a cluster's components, and can do all the work that any one of them may get.".to_owned(),
        );
    }
    if plan.kafka.is_some() {
        lines.push(
            "Caches are not included. The metrics generator has span metrics and service graphs."
                .to_owned(),
        );
    }
    lines.push("This is extrapolated from benchmarks on a machine with 2 CPUs. They are those of a 2.0 GHz Xeon.\nCheck it on your hardware with vivace-load.\n".to_owned());
    lines.join("\n")
}

/// A warning if the load may be too high for the plan's mode.
pub fn overload_warning(load: &Workload, plan: &Plan) -> Option<String> {
    let count = partitions(load);
    let advice = match plan.mode {
        Mode::ScalableSingleBinary if count > 1 => {
            "and three processes have one. Use faster CPUs, or --mode distributed"
        }
        Mode::Monolithic if count > single::partitions(&plan.components[0]) => {
            "more than the default. Set ingest_log.embedded.partitions before the first start"
        }
        _ => return None,
    };
    Some(format!(
        "Warning: on the benchmarks' CPUs this load needs {count} partitions, {advice}."
    ))
}

fn table(plan: &Plan) -> Vec<String> {
    let row = |name: &str, [replicas, cpus, memory, disk]: [String; 4]| {
        format!("{name:22} {replicas:>8} {cpus:>9} {memory:>12} {disk:>12}")
    };
    let cells = |[replicas, cpus, memory, disk]: [u64; 4]| {
        let count = |number: u64| grouped(number as f64);
        let gib = |size| {
            if size == 0 {
                "-".to_owned()
            } else {
                format!("{} GiB", count(size))
            }
        };
        [count(replicas), count(cpus), gib(memory), gib(disk)]
    };
    let mut rows = vec![row(
        "target",
        ["replicas", "CPUs each", "memory each", "disk each"].map(str::to_owned),
    )];
    for one in &plan.components {
        let name = format!(
            "{}{}",
            one.target,
            if one.sized_like.is_some() { " *" } else { "" }
        );
        rows.push(row(
            &name,
            cells([one.replicas, one.cpus, one.memory_gib, one.disk_gib]),
        ));
    }
    if plan.mode != Mode::Monolithic {
        let sum = |of: fn(&Component) -> u64| {
            let all = plan
                .components
                .iter()
                .map(|one| one.replicas.saturating_mul(of(one)));
            all.fold(0, u64::saturating_add)
        };
        let sums = [
            sum(|_| 1),
            sum(|one| one.cpus),
            sum(|one| one.memory_gib),
            sum(|one| one.disk_gib),
        ];
        rows.push(row("total", cells(sums)));
    }
    rows
}

fn stores(load: &Workload, plan: &Plan) -> Vec<String> {
    let place = match plan.kafka.is_none() && !load.object_store {
        true => ", on the disk above; with --object-store, in S3, GCS or Azure",
        false => "",
    };
    let busy: f64 = plan.components.iter().map(|one| one.busy_cpus).sum();
    let mut lines = vec![format!(
        "Work        {busy:.1} CPUs are busy on average, queries included"
    )];
    if let Some(count) = plan.machines {
        let others = match plan.mode {
            Mode::Distributed => ", in two zones, and those of Kafka",
            Mode::ScalableSingleBinary => ", and those of Kafka",
            Mode::Auto | Mode::Monolithic => "",
        };
        lines.push(format!("Machines    {}{others}", grouped(count as f64)));
    }
    lines.push(format!(
        "Bucket      {}{place}",
        bytes(plan.bucket_bytes as f64)
    ));
    if let Some(requests) = &plan.requests_per_day {
        let [put, list, get] = [requests.put, requests.list, requests.get];
        let [put, list, get] = [put, list, get].map(|count| grouped(count as f64));
        lines.push(format!(
            "Requests    {put} PUT, {list} LIST and {get} GET a day, without the reads of queries and compaction"
        ));
        lines.push(format!(
            "            ${:.2} a day, at S3's ${WRITE_PRICE} for 1,000 PUT or LIST and ${READ_PRICE} for 1,000 GET",
            requests.dollars
        ));
    }
    if let Some(gib) = plan.ingest_log_gib {
        let partitions = single::partitions(&plan.components[0]);
        lines.push(format!(
            "Ingest log  {gib} GiB of that disk; partitions: {partitions}; no Kafka"
        ));
    }
    if let Some(kafka) = &plan.kafka {
        let sampling = kafka
            .adaptive_partitions
            .map(|count| format!("; {count} in each topic of sampling"));
        let consumers = match plan.mode {
            Mode::ScalableSingleBinary => "of which each process is a live store",
            _ => "each with a block builder and a live store in two zones",
        };
        lines.push(format!(
            "Partitions  {}, {consumers}{}",
            kafka.partitions,
            sampling.unwrap_or_default()
        ));
        lines.push(format!(
            "Kafka       {}/s, and {} of disk with {KAFKA_REPLICAS} replicas, before compression; CPUs: {}, more with replication",
            bytes(kafka.bytes_per_second as f64),
            bytes(kafka.disk_bytes as f64),
            kafka.cpus
        ));
    }
    let traces = match plan.mode {
        Mode::Monolithic => String::new(),
        _ => format!(", max_traces_per_user: {}", plan.max_traces_per_user),
    };
    lines.push(format!(
        "Limits      rate_limit_bytes: {}{traces} (overrides.defaults.ingestion)",
        plan.rate_limit_bytes
    ));
    if plan.mode == Mode::Monolithic {
        lines.push("            Leave max_traces_per_user unset in one process, unless it should discard spans.".to_owned());
    }
    lines
}

/// Each as its flag, and what follows from it.
pub fn assumptions(load: &Workload, plan: &Plan) -> Vec<(String, String)> {
    let sampling = match load.is_sampled() {
        true => "tail sampling stores",
        false => "no sampling; stores",
    };
    let mut builders = plan
        .components
        .iter()
        .filter(|one| one.target == "block-builder");
    let compacted = match builders.any(|builders| writes_once(load, builders)) {
        true => "written once, into a final block".to_owned(),
        false => format!("compacted at {COMPACTION_CPU:.1} us in all"),
    };
    let mut all = vec![
        (
            format!("--span-bytes {}", load.span_bytes),
            format!(
                "as OTLP; {:.0} in the bucket, with projections. Costs are scaled from spans of {OTLP_BYTES}",
                load.bucket_span_bytes()
            ),
        ),
        (
            format!("--spans-per-request {}", load.spans_per_request),
            "smaller requests cost more CPU".to_owned(),
        ),
        (
            format!("--spans-per-trace {}", load.spans_per_trace),
            "in two requests; smaller traces cost more memory".to_owned(),
        ),
        (
            format!("--keep {}", percent(load.keep)),
            format!(
                "{sampling} {} spans/s, each {compacted}",
                grouped(load.stored())
            ),
        ),
        (
            format!("--queries-per-second {}", load.queries_per_second),
            format!(
                "each takes {QUERY_CPU:.3} us of CPU for a span in its range, cold; 1 in {SCANNED_ONE_IN} is scanned"
            ),
        ),
        (
            format!("--query-range {}", time(load.query_range)),
            format!("{} spans", grouped(load.stored() * load.query_seconds())),
        ),
        (
            format!("--headroom {}", percent(load.headroom)),
            "on CPU, memory, disk and limits; not on the bucket or Kafka".to_owned(),
        ),
    ];
    let cpus = load
        .machine_cpus
        .map(|cpus| format!("--machine-cpus {cpus}"));
    let memory = load
        .machine_memory
        .map(|gib| format!("--machine-memory {gib}GiB"));
    for flag in cpus.into_iter().chain(memory) {
        all.push((flag, "for Vivace, without what the system takes".to_owned()));
    }
    if plan.requests_per_day.is_some() {
        all.push((
            format!("--tenants {}", load.tenants),
            "each gets a block from each section of each partition".to_owned(),
        ));
    }
    if plan.kafka.is_some() {
        let flag = format!("--kafka-retention {}", time(load.kafka_retention));
        all.push((
            flag,
            "the longest outage of a block builder that loses nothing".to_owned(),
        ));
    } else if load.object_store {
        let flag = format!("--outage {}", time(load.outage));
        all.push((
            flag,
            "of the object store, without rejecting spans".to_owned(),
        ));
    }
    all
}
