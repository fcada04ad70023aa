//! What a sample costs: encoded, on the disk, sent. `cargo bench -p vivace-metrics-generator-io` prints it.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_metrics_generator_io::{
    Endpoints, RemoteMetricKind, RemoteValue, RemoteWriter, Samples, TenantSettings,
};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const SERIES: usize = 100_000;
const RUNS: usize = 11;
const TENANTS: usize = 500;

/// Takes every request, and reads nothing but its length.
fn endpoint() -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}/write", listener.local_addr()?);
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // A client that has gone is no error.
            std::thread::spawn(move || serve(client).ok());
        }
    });
    Ok(url)
}

fn serve(mut client: TcpStream) -> Result {
    let mut buffer = Vec::new();
    loop {
        let head = loop {
            if let Some(at) = buffer.windows(4).position(|four| four == b"\r\n\r\n") {
                break at + 4;
            }
            let mut part = [0; 16 << 10];
            let read = client.read(&mut part)?;
            if read == 0 {
                return Ok(());
            }
            buffer.extend(&part[..read]);
        };
        let text = String::from_utf8_lossy(&buffer[..head]).to_lowercase();
        let length = text.split("content-length: ").nth(1);
        let length = length.and_then(|rest| rest.lines().next()?.parse().ok());
        let missing = (head + length.unwrap_or(0usize)).saturating_sub(buffer.len());
        std::io::copy(
            &mut (&mut client).take(missing as u64),
            &mut std::io::sink(),
        )?;
        buffer.clear();
        client.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
    }
}

/// Buckets of histograms, as a generator makes them: 14 of each of some services and operations.
fn collection(round: usize) -> Samples {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now_ms = now.map_or(0, |now| now.as_millis() as i64);
    let mut samples = Samples::new();
    for series in 0..SERIES {
        let service = format!("service-{}", series / 1400);
        let operation = format!("GET /items/{}", series / 14 % 100);
        let le = format!("{}", 0.002 * f64::from(1 << (series % 14)));
        let labels = [
            ("__name__", "traces_spanmetrics_latency_bucket"),
            ("le", &le),
            ("service", &service),
            ("span_kind", "SPAN_KIND_SERVER"),
            ("span_name", &operation),
            ("status_code", "STATUS_CODE_UNSET"),
        ];
        let value = RemoteValue::Number((round * series) as f64);
        samples.push(&labels, RemoteMetricKind::Histogram, now_ms, value, &[]);
    }
    samples
}

/// Prints the median for one sample.
fn tell(what: &str, mut times: Vec<Duration>) {
    times.sort_unstable();
    let each = times[times.len() / 2].as_nanos() as f64 / SERIES as f64;
    println!("{what}: {each:.0} ns a sample");
}

/// Memory of this process, in bytes.
fn resident() -> Result<usize> {
    let sizes = std::fs::read_to_string("/proc/self/statm")?;
    let pages: usize = sizes.split(' ').nth(1).ok_or("no size")?.parse()?;
    Ok(pages * 4096)
}

/// What a tenant takes that has sent everything.
fn idle(endpoints: &Arc<Endpoints>, runtime: &tokio::runtime::Runtime) -> Result {
    let folder = tempfile::tempdir()?;
    let mut writers = Vec::new();
    let before = resident()?;
    for tenant in 0..TENANTS {
        let folder = folder.path().join(tenant.to_string());
        let settings = TenantSettings::default();
        let (mut writer, _) = RemoteWriter::open(&folder, endpoints, settings, runtime.handle())?;
        let mut samples = Samples::new();
        let labels = [("__name__", "m")];
        samples.push(
            &labels,
            RemoteMetricKind::Gauge,
            1,
            RemoteValue::Number(1.0),
            &[],
        );
        writer.append(b"", &samples)?;
        writers.push(writer);
    }
    std::thread::sleep(Duration::from_secs(1));
    let each = resident()?.saturating_sub(before) / TENANTS;
    println!("a tenant without work: {} KiB", each / 1024);
    Ok(())
}

fn main() -> Result {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let write = RemoteWrite {
        url: endpoint()?,
        ..RemoteWrite::default()
    };
    let age = Duration::from_secs(3600);
    let endpoints = Endpoints::new(&[write], age).map_err(|problem| problem.message)?;
    let endpoints = Arc::new(endpoints);
    let (mut encoded, mut appended, mut sent) = (Vec::new(), Vec::new(), Vec::new());
    let mut bytes = 0;
    for round in 0..RUNS {
        let folder = tempfile::tempdir()?;
        let settings = TenantSettings::default();
        let (mut writer, _) =
            RemoteWriter::open(folder.path(), &endpoints, settings, runtime.handle())?;
        let began = Instant::now();
        let samples = collection(round);
        encoded.push(began.elapsed());
        let began = Instant::now();
        writer.append(b"", &samples)?;
        appended.push(began.elapsed());
        let began = Instant::now();
        runtime.block_on(writer.close(Duration::from_secs(60)));
        sent.push(began.elapsed());
        for file in std::fs::read_dir(folder.path())? {
            bytes += file?.metadata()?.len();
        }
    }
    tell("encoded", encoded);
    tell("appended", appended);
    tell("sent", sent);
    let each = bytes as f64 / (SERIES * RUNS) as f64;
    println!("on the disk: {each:.1} bytes a sample");
    idle(&endpoints, &runtime)
}
