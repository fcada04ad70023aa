//! Remote write: encoding samples, appending them to the queue on disk, and sending them.

use std::cell::LazyCell;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use criterion::{BatchSize, Criterion, SamplingMode, Throughput};
use tokio::runtime::Runtime;
use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_metrics_generator_io::{
    Endpoints, RemoteMetricKind, RemoteValue, RemoteWriter, Samples, TenantSettings,
};
use vivace_testkit::{PATIENCE, Result};

const SERIES: usize = 100_000;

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
fn collection() -> Samples {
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
        let value = RemoteValue::Number(series as f64);
        samples.push(&labels, RemoteMetricKind::Histogram, now_ms, value, &[]);
    }
    samples
}

/// Opens writers that send to one [`endpoint`].
struct WriterFactory {
    runtime: Runtime,
    endpoints: Arc<Endpoints>,
}

impl WriterFactory {
    fn start() -> Result<Self> {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let write = RemoteWrite {
            url: endpoint()?,
            ..RemoteWrite::default()
        };
        let endpoints = Endpoints::new(&[write], Duration::from_secs(3600));
        Ok(Self {
            runtime: builder.worker_threads(1).enable_all().build()?,
            endpoints: Arc::new(endpoints.map_err(|problem| problem.message)?),
        })
    }

    fn open(&self, folder: &Path) -> RemoteWriter {
        let settings = TenantSettings::default();
        let opened = RemoteWriter::open(folder, &self.endpoints, settings, self.runtime.handle());
        opened.unwrap().0
    }

    fn print_queue_size(&self, samples: &Samples) -> Result {
        let folder = tempfile::tempdir()?;
        let mut writer = self.open(folder.path());
        writer.append(b"", samples)?;
        self.runtime.block_on(writer.close(PATIENCE));
        let mut bytes = 0;
        for file in std::fs::read_dir(folder.path())? {
            bytes += file?.metadata()?.len();
        }
        println!(
            "\n{:.1} bytes per sample on disk",
            bytes as f64 / SERIES as f64
        );
        Ok(())
    }
}

pub fn write(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("remote_write");
    group.sampling_mode(SamplingMode::Flat);
    group.throughput(Throughput::Elements(SERIES as u64));
    group.bench_function("encode", |bencher| bencher.iter(collection));
    let input = LazyCell::new(|| {
        let (factory, samples) = (WriterFactory::start().unwrap(), collection());
        factory.print_queue_size(&samples).unwrap();
        (factory, samples)
    });
    group.bench_function("append_and_send", |bencher| {
        let (factory, samples) = &*input;
        bencher.iter_batched(
            || {
                let folder = tempfile::tempdir().unwrap();
                (factory.open(folder.path()), folder)
            },
            |(mut writer, folder)| {
                writer.append(b"", samples).unwrap();
                factory.runtime.block_on(writer.close(PATIENCE));
                folder
            },
            BatchSize::PerIteration,
        );
    });
}
