//! CPU time, requests and bytes of queries over a folder of blocks, run by one querier with the default cache.
//!
//! `cargo bench -p vivace-querier --bench queries -- FOLDER [NAME=VALUE]... [QUERY]...`
//!
//! A query is TraceQL, `tags`, `values:FIELD`, or the name of one in `queries/shop.rs`; without any, all of those run.
//! FOLDER is a local bucket. If it does not exist, it is written first.
//!
//! | option | default | |
//! |---|---|---|
//! | `data`, `spans`, `blocks` | `shop`, 3000000, 3 | what a new folder holds; or `varied` |
//! | `sidecars` | `on` | `off`, or `write` to build them first |
//! | `store` | `local` | `object`: ranges are joined as for an object store |
//! | `limit`, `order` | 50, any | of searches; `newest` or `slowest` |
//! | `keys` | `on` | `off`: jobs of ordered searches return full results, as for a restricted reader |
//! | `step`, `exemplars` | 10, 100 | of metrics; seconds |
//! | `cache` | 512 | MiB |
//! | `cold`, `warm` | 1, 3 | runs with an empty cache of their own, and with one that all queries share |

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use vivace_engine::{AnswerOptions, Order};
use vivace_protocol::internal::{
    Caller, Cost, JobOutput, MetricsQuestion, QueryJob, Question, SearchQuestion, TagsQuestion,
    TraceSet, WantedTags,
};
use vivace_querier::{Caches, Querier, View, block_of_sort_key, with_sort_keys};
use vivace_query_metrics::MetricsRequest;
use vivace_shards::runtime::{Config, run};
use vivace_traceql::Field;

#[path = "../../../bench/src/data/mod.rs"]
#[allow(
    dead_code,
    unused_imports,
    reason = "the load generator uses all of it"
)]
mod data;
#[path = "queries/folder.rs"]
mod folder;
#[path = "queries/shop.rs"]
mod shop;

use folder::{Folder, TENANT};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const SECOND: u64 = 1_000_000_000;
/// The default of `target_bytes_per_job`.
const JOB_BYTES: u64 = 100 << 20;
/// What a server takes a read of a local file to cost.
const FILE_READ_BYTES: u64 = 16 << 10;

fn option(name: &str) -> Option<String> {
    std::env::args().find_map(|word| Some(word.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

fn number(name: &str, default: u64) -> Result<u64> {
    option(name).map_or(Ok(default), |text| Ok(text.parse()?))
}

#[allow(unsafe_code, reason = "std has no clock of CPU time")]
fn cpu_millis() -> f64 {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the call writes to `time` and nothing else.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6
}

fn question(query: &str, folder: &Folder) -> Result<Question> {
    let (start, end) = folder.window();
    let tags = |wanted| {
        Question::Tags(TagsQuestion {
            wanted,
            filter: None,
            window: start..=end,
            max_bytes: 0,
            limit: 0,
        })
    };
    if query == "tags" {
        return Ok(tags(WantedTags::Names(None)));
    }
    if let Some(field) = query.strip_prefix("values:") {
        return Ok(tags(WantedTags::Values(Field::parse(field)?)));
    }
    if ["rate(", "_over_time(", "compare("]
        .iter()
        .any(|function| query.contains(function))
    {
        let step = number("step", 10)? * SECOND;
        return Ok(Question::Metrics(MetricsQuestion {
            query: query.into(),
            request: MetricsRequest {
                start: start / step * step,
                end: end.next_multiple_of(step),
                step,
                is_instant: false,
                exemplars: number("exemplars", 100)? as u32,
                max_series: 0,
            },
            allow_unsafe_hints: false,
        }));
    }
    Ok(Question::Search(SearchQuestion {
        query: query.into(),
        window: start..=end,
        options: AnswerOptions {
            spans_per_set: 3,
            limit: number("limit", 50)? as u32,
            order: match option("order").as_deref() {
                Some("newest") => Order::Newest,
                Some("slowest") => Order::Slowest,
                _ => Order::Any,
            },
            ..AnswerOptions::default()
        },
    }))
}

/// Runs one job after the other until a search has enough. Returns how many traces, series or tags were found.
async fn ask(querier: &Querier, folder: &Folder, question: &Question) -> Result<(usize, Cost)> {
    let view = View::new(TENANT.into(), Vec::new(), folder.metas(), 0, u64::MAX);
    let mut cost = Cost::default();
    let mut job = QueryJob {
        caller: Caller::unrestricted(TENANT),
        question: match question {
            Question::Search(search) if option("keys").as_deref() != Some("off") => {
                Question::Search(with_sort_keys(search))
            }
            other => other.clone(),
        },
        dedicated: Arc::new(folder.dedicated()),
        apart: TraceSet::default(),
    };
    let plan = querier.plan(&Arc::new(job.clone()))?;
    if plan.needs_whole_traces() {
        job.apart = querier.overlap(&view, &[], &mut cost).await?.traces;
    }
    let job = Arc::new(job);
    let enough = match question {
        Question::Search(search) => search.options.enough(),
        _ => None,
    };
    let units = querier.units(&job, &view, JOB_BYTES, 1).await?.into_iter();
    let mut sources = units.map(|unit| unit.source);
    let mut series = plan.metrics().map(|plan| (plan, plan.no_partials()));
    let (mut traces, mut apart) = (Vec::new(), BTreeSet::new());
    let mut tags = vivace_engine::FoundTags::default();
    while enough.is_none_or(|enough| traces.len() < enough) {
        let source = match sources.next() {
            Some(source) => source,
            None if apart.is_empty() => break,
            None => view.traces(std::mem::take(&mut apart).into_iter().collect()),
        };
        let partial = querier.run(&job, source).await?.partial;
        cost.add(partial.cost);
        let parts = partial.apart.iter().filter(|part| plan.may_match(part.met));
        apart.extend(parts.map(|part| part.trace));
        match (partial.found, &mut series) {
            (JobOutput::Traces(found), _) => traces.extend(found),
            (JobOutput::Tags(found), _) => {
                tags.names.extend(found.names);
                tags.values.extend(found.values);
            }
            (JobOutput::Metrics(found), Some((_, merged))) => merged.merge(found),
            (JobOutput::Metrics(_), None) => return Err("series without a metrics query".into()),
        }
    }
    if let Question::Search(search) = question {
        traces.sort_by_key(|trace| trace.place(search.options.order));
        let first = traces.iter().take(search.options.limit as usize);
        // The results for sort keys, as the coordinator asks for them.
        for meta in view.blocks.iter() {
            let own = first.clone();
            let own = own.filter(|trace| block_of_sort_key(trace) == Some(meta.block_id));
            let ids: Vec<_> = own.map(|trace| trace.trace_id).collect();
            if !ids.is_empty() {
                let block = View::new(TENANT.into(), Vec::new(), vec![meta.clone()], 0, u64::MAX);
                cost.add(querier.run(&job, block.traces(ids)).await?.partial.cost);
            }
        }
    }
    let traces = traces.len();
    let series = series.map_or(0, |(plan, merged)| plan.finish(&merged).series.len());
    Ok((traces + series + tags.names.len() + tags.values.len(), cost))
}

async fn measure(path: PathBuf, queries: Vec<(String, String)>) -> Result {
    let mut folder = Folder::open(path)?;
    if option("store").as_deref() != Some("object") {
        folder.request_bytes = FILE_READ_BYTES;
    }
    match option("sidecars").as_deref() {
        Some("off") => folder.reads_sidecars = false,
        Some("write") => folder.write_sidecars().await?,
        _ => {}
    }
    let folder = Rc::new(folder);
    let querier = || -> Result<Querier> {
        let caches = Caches::new(number("cache", 512)? << 20);
        Ok(Querier::new(folder.clone(), caches))
    };
    let shared = querier()?;
    let (mut cold_logs, mut warm_logs) = (0.0, 0.0);
    println!(
        "  cold ms  trips  requests       MB |  warm ms  ns/span  requests |     spans  found"
    );
    for (name, query) in &queries {
        let question = question(query, &folder)?;
        let timed = async |querier: &Querier| -> Result<_> {
            folder.take_reads();
            let began = cpu_millis();
            let (found, cost) = ask(querier, &folder, &question).await?;
            Ok((cpu_millis() - began, folder.take_reads(), found, cost))
        };
        let mut cold = timed(&querier()?).await?;
        for _ in 1..number("cold", 1)? {
            cold.0 = cold.0.min(timed(&querier()?).await?.0);
        }
        let mut warm = cold;
        for run in 0..number("warm", 3)? {
            if run == 0 {
                timed(&shared).await?;
            }
            let last = timed(&shared).await?;
            if run == 0 || last.0 < warm.0 {
                warm = last;
            }
        }
        let spans = warm.3.inspected_spans;
        println!(
            "{:9.2} {:6} {:9} {:8.2} | {:8.2} {:8.1} {:9} | {spans:9} {:6}  {name}",
            cold.0,
            cold.1.round_trips,
            cold.1.requests,
            cold.1.bytes as f64 / 1e6,
            warm.0,
            warm.0 * 1e6 / spans.max(1) as f64,
            warm.1.requests,
            warm.2,
        );
        cold_logs += cold.0.ln();
        warm_logs += warm.0.ln();
    }
    let mean = |logs: f64| (logs / queries.len() as f64).exp();
    let (cold, warm) = (mean(cold_logs), mean(warm_logs));
    println!("geometric mean: {cold:.2} ms cold, {warm:.2} ms warm");
    Ok(())
}

fn main() -> Result {
    let is_option = |word: &String| {
        let name = word.split_once('=').map(|(name, _)| name);
        word.starts_with("--")
            || name.is_some_and(|name| name.bytes().all(|b| b.is_ascii_lowercase()))
    };
    let mut words = std::env::args().skip(1).filter(|word| !is_option(word));
    let Some(path) = words.next().map(PathBuf::from) else {
        println!("usage: queries FOLDER [NAME=VALUE]... [QUERY]...");
        return Ok(());
    };
    let named = |word: String| {
        let known = shop::QUERIES.iter().find(|(name, _)| *name == word);
        (word.clone(), known.map_or(word, |known| known.1.to_owned()))
    };
    let mut queries: Vec<_> = words.map(named).collect();
    if queries.is_empty() {
        queries.extend(shop::QUERIES.iter().map(|(name, _)| named((*name).into())));
    }
    let config = Config {
        shards: 1,
        pin: false,
        memory_limit_bytes: 4 << 30,
        ..Config::default()
    };
    run(config, move || {
        let (path, queries) = (path.clone(), queries.clone());
        async move {
            if !path.exists() {
                let data = option("data").unwrap_or_else(|| "shop".into());
                let (spans, blocks) = (number("spans", 3_000_000)?, number("blocks", 3)?);
                folder::write(&path, &data, spans, blocks).await?;
            }
            measure(path, queries).await
        }
    })?;
    Ok(())
}
