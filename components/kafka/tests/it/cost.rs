//! What records cost, with each compression.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use vivace_config::blocks::ingest::ProducerCompression;
use vivace_kafka::Kafka;
use vivace_kafka::testing::Cluster;
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{Class, spawn};

use crate::support::{Result, take, with_cluster};

/// Records of each measurement: 100 KB each, a hundred a second.
const RECORDS: usize = 1000;

/// Something like spans: names repeat, ids and times don't.
fn spans(seed: usize) -> Bytes {
    let mut text = String::new();
    let mut id = seed as u64 + 1;
    while text.len() < 100_000 {
        id = id.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        let (route, status) = (id >> 60, 200 + (id >> 58 & 3));
        let _ = write!(
            text,
            "{id:016x}GET /api/v1/orders/{route}http.response.status_code{status}service.namecheckout"
        );
    }
    text.into()
}

/// User and system time of this process.
fn cpu() -> Result<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = stat.rsplit_once(") ").ok_or("no end of the name")?;
    let ticks = fields.split(' ').skip(11).take(2);
    let ticks = ticks
        .map(str::parse::<u64>)
        .sum::<std::result::Result<u64, _>>();
    // Linux counts a hundred a second.
    Ok(Duration::from_millis(ticks? * 10))
}

#[test]
#[ignore = "measures: ./test.sh only -p vivace-kafka cost -- --ignored --nocapture"]
fn cost() -> Result {
    with_cluster(async |cluster| {
        use ProducerCompression::{Gzip, Lz4, None, Snappy, Zstd};
        for compression in [None, Snappy, Lz4, Zstd, Gzip] {
            measure(cluster, compression).await?;
        }
        Ok(())
    })
}

async fn measure(cluster: &Cluster, compression: ProducerCompression) -> Result {
    let mut config = cluster.config(&format!("cost-{compression}"));
    config.producer_compression = compression;
    let kafka = Kafka::new(&config)?;
    kafka.open().await?;
    let pool: Vec<Bytes> = (0..50).map(spans).collect();
    kafka.produce(0, "t", vec![pool[0].clone()]).await?;
    let times = Rc::new(RefCell::new(Vec::new()));
    let before = cpu()?;
    let mut tasks = Vec::new();
    for n in 0..RECORDS {
        let (kafka, times) = (kafka.clone(), Rc::clone(&times));
        let record = vec![pool[n % pool.len()].clone()];
        tasks.push(spawn(Class::Ingest, async move {
            let began = Instant::now();
            kafka.produce(0, "t", record).await?;
            times.borrow_mut().push(began.elapsed());
            Result::Ok(())
        }));
        sleep(Duration::from_millis(10)).await;
    }
    for task in tasks {
        task.await?;
    }
    let written = cpu()? - before;
    let before = cpu()?;
    take(&mut kafka.read(0, 0)?, RECORDS + 1).await?;
    let read = cpu()? - before;
    let mut times = times.take();
    times.sort();
    let megabytes = (RECORDS * 100_000 / 1_000_000) as u32;
    println!(
        "{compression}: write {:?} a MB, p50 {:?}, p99 {:?}; read {:?} a MB",
        written / megabytes,
        times[times.len() / 2],
        times[times.len() * 99 / 100],
        read / megabytes,
    );
    if compression == ProducerCompression::None {
        let _readers = [kafka.read(0, 0)?, kafka.read(1, 0)?];
        let before = cpu()?;
        sleep(Duration::from_secs(10)).await;
        println!("idle: {:?} a second", (cpu()? - before) / 10);
    }
    kafka.close().await;
    Ok(())
}
