//! Prints the peak heap of a sampler as the number of distinct operation names grows.

use serde_json::json;
use vivace_allocations::{Counting, measure};
use vivace_sampling_bench::{Result, checked, cpu_time, flood};

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const MILLION: u32 = 1_000_000;

fn main() -> Result<()> {
    let floor =
        json!({"name": "floor", "type": "probabilistic", "body": {"sampling_percentage": 5}});
    let (uniform, adaptive) = (json!({"policies": [floor]}), json!({"keep": "5%"}));
    println!(
        "| policies | traces | names | services | peak heap, MB | kept, % | CPU, s |\n|---|---|---|---|---|---|---|"
    );
    for (name, document, traces, names, services) in [
        ("uniform", &uniform, MILLION, MILLION, 40),
        ("adaptive", &adaptive, MILLION, 600, 40),
        ("adaptive", &adaptive, MILLION, MILLION, 40),
        ("adaptive", &adaptive, MILLION, MILLION, MILLION),
        ("uniform", &uniform, 2 * MILLION, 2 * MILLION, 40),
        ("adaptive", &adaptive, 2 * MILLION, 2 * MILLION, 2 * MILLION),
    ] {
        let (set, before) = (checked(document)?, cpu_time());
        let (kept, heap) = measure(|| flood(set, traces, names, services));
        println!(
            "| {name} | {traces} | {names} | {services} | {:.1} | {:.2} | {:.1} |",
            heap.peak_bytes as f64 / 1e6,
            100.0 * kept?.ratio(),
            (cpu_time() - before).as_secs_f64(),
        );
    }
    Ok(())
}
