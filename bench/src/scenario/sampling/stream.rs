//! The stream that every server gets, and the check of what was stored of it.

use std::collections::HashSet;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Parser;
use vivace_block::BlockMeta;
use vivace_block_reader::OpenBlock;
use vivace_pause::{block_on, never};

use crate::data::Shape;
use crate::load;
use crate::scenario::Error;
use crate::scenario::bucket::Bucket;
use crate::scenario::ingest::{arguments, load_at};
use crate::scenario::options::Options;
use crate::scenario::server::{External, Server};

const SEED: u64 = 1;
/// A server that takes the stream more slowly than it is due gets so many times as long.
const PATIENCE: u64 = 10;
/// Spans are counted when their block is built, and are in the bucket at most so much later.
const UPLOAD_MAX: Duration = Duration::from_secs(30);

pub type Ids = HashSet<[u8; 16]>;

pub struct Stream {
    pub spans: u64,
    pub traces: u64,
    pub traces_per_second: u64,
    /// Of the load generator.
    arguments: Vec<String>,
    /// The traces that failed or are slow.
    incidents: Ids,
}

impl Stream {
    pub fn new(options: &Options) -> Result<Self, Error> {
        let shape = Shape::default();
        let (rate, seconds) = (options.sampling_rate, options.sampling_seconds);
        let pairs = (rate * seconds).div_ceil(shape.spans_per_pair() as u64);
        let spans = pairs * shape.spans_per_pair() as u64;
        let mut arguments = arguments(&[
            ("rate", rate),
            ("spans", spans),
            ("seconds", (spans / rate + 1) * PATIENCE),
            ("seed", SEED),
        ]);
        arguments.extend(["--rare-incidents", "--retry-refused"].map(String::from));

        // The generator makes the same ids again.
        let line = std::iter::once("vivace-load").chain(arguments.iter().map(String::as_str));
        let load = load::Options::try_parse_from(line)
            .map_err(|error| Error::Failed(error.to_string()))?;
        let (mut generator, mut incidents) = (load.generator(load.seed_of(0)), Ids::new());
        for _ in 0..pairs * 2 {
            generator.next_request(0);
            let ids = generator.trace_ids().iter().enumerate();
            incidents.extend(ids.filter_map(|(trace, id)| generator.incident(trace).map(|_| id)));
        }
        Ok(Self {
            spans,
            traces: pairs * shape.traces_per_pair() as u64,
            traces_per_second: rate.div_ceil(shape.spans_per_trace as u64),
            arguments,
            incidents,
        })
    }

    /// Returns when every span is acknowledged.
    pub fn send(&self, at: &External, options: &Options) -> Result<(), Error> {
        let report = load_at(at, options.sampling_protocol, options, &self.arguments)?;
        if report.spans != self.spans {
            let (spans, text) = (self.spans, report.text());
            return Err(Error::Failed(format!(
                "not all {spans} spans were acknowledged:\n{text}"
            )));
        }
        if report.spans_per_second < 0.95 * options.sampling_rate as f64 {
            eprintln!("    it took only {:.0} spans/s", report.spans_per_second);
        }
        Ok(())
    }

    /// The traces in the bucket of a server that has put `spans` into blocks. Fails if an incident or a span of a trace is missing.
    pub fn stored(&self, name: &str, server: &Server, spans: f64) -> Result<Ids, Error> {
        let began = Instant::now();
        loop {
            match self.check(name, server, spans) {
                Err(_) if began.elapsed() < UPLOAD_MAX => sleep(UPLOAD_MAX / 10),
                checked => return checked,
            }
        }
    }

    fn check(&self, name: &str, server: &Server, spans: f64) -> Result<Ids, Error> {
        let failed = |what: String| Error::Failed(format!("{name}: {what}"));
        let bucket = server.bucket().ok_or_else(|| failed("no blocks".into()))?;
        let mut ids = Ids::new();
        for data in Bucket::read(&bucket)?.data {
            trace_ids(&data, &mut ids)
                .map_err(|error| failed(format!("{}: {error}", data.display())))?;
        }
        let (missing, all) = (
            self.incidents.difference(&ids).count(),
            self.incidents.len(),
        );
        if missing > 0 {
            return Err(failed(format!(
                "{missing} of {all} failed or slow traces are not stored"
            )));
        }
        let whole = ids.len() * Shape::default().spans_per_trace;
        if spans != whole as f64 {
            return Err(failed(format!(
                "the stored traces have {spans} spans instead of {whole}"
            )));
        }
        Ok(ids)
    }
}

fn meta_of(data: &Path) -> Result<BlockMeta, Box<dyn std::error::Error>> {
    let json = fs::read(data.with_file_name("meta.json"))?;
    Ok(BlockMeta::from_json(&json)?)
}

fn trace_ids(data: &Path, ids: &mut Ids) -> Result<(), Box<dyn std::error::Error>> {
    let file = Bytes::from(fs::read(data)?);
    let block = block_on(OpenBlock::open(&meta_of(data)?, &file))?;
    for group in block.row_groups() {
        let of_group = block_on(block.trace_ids(group, 0..group.rows, &file, never))?;
        ids.extend(of_group.iter().map(|id| id.0));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ids_of_a_block_are_read() -> Result<(), Box<dyn std::error::Error>> {
        let blocks = Bucket::read(&vivace_test_data::stored("de7f96c"))?.data;
        assert!(!blocks.is_empty());
        for data in blocks {
            let mut ids = Ids::new();
            trace_ids(&data, &mut ids)?;
            assert_eq!(ids.len() as u64, meta_of(&data)?.total_objects);
        }
        Ok(())
    }

    #[test]
    fn two_traces_in_a_hundred_have_an_incident() -> Result<(), Error> {
        let options = Options::parse_from(["vivace-bench", "--sampling-seconds", "2"]);
        let stream = Stream::new(&options)?;
        let counts = (stream.spans, stream.traces, stream.incidents.len());
        assert_eq!(counts, (40_000, 2_000, 40));
        Ok(())
    }
}
