//! Which spans a size has, and where its buckets are kept.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use vivace_shards::time::unix_nanos;

use crate::data::fleet::{CHUNK_SPANS, Fleet};
use crate::data::shop::{Order, TRACE_NANOS_MOST, Window};
use crate::scenario::Error;

pub const SEED: u64 = 20_261_227;
const SECOND: u64 = 1_000_000_000;
const HOUR_SECONDS: u64 = 3_600;
/// Metrics queries cover a day at most.
const HOURS: std::ops::RangeInclusive<u64> = 1..=23;
/// The scheduler finishes a compaction window once its data is 15 minutes old.
const AGE_SECONDS: u64 = 16 * 60;

/// The spans of one size.
#[derive(Debug, Clone)]
pub struct Dataset {
    pub chunks: u64,
    /// Unix seconds, both on the hour.
    pub start: u64,
    pub end: u64,
    /// Has its buckets, and its ClickHouse table.
    pub folder: PathBuf,
}

impl Dataset {
    /// The first run in a folder fixes the time range, so that all buckets there have the same spans.
    pub fn open(keep: &Path, spans: u64, hour_spans: u64) -> Result<Self, Error> {
        let chunks = (spans / CHUNK_SPANS).max(1);
        let hours = spans
            .div_ceil(hour_spans)
            .clamp(*HOURS.start(), *HOURS.end());
        let folder = keep.join(format!("{}-spans-{hours}-hours", chunks * CHUNK_SPANS));
        fs::create_dir_all(&folder).map_err(Error::at(&folder))?;
        let path = folder.join("end");
        if !path.exists() {
            let end = (unix_nanos() / SECOND - AGE_SECONDS) / HOUR_SECONDS * HOUR_SECONDS;
            fs::write(&path, end.to_string()).map_err(Error::at(&path))?;
        }
        let text = fs::read_to_string(&path).map_err(Error::at(&path))?;
        let end: u64 = (text.trim().parse())
            .map_err(|error| Error::Failed(format!("{}: {error}", path.display())))?;
        Ok(Self {
            chunks,
            start: end.saturating_sub(hours * HOUR_SECONDS),
            end,
            folder,
        })
    }

    pub fn spans(&self) -> u64 {
        self.chunks * CHUNK_SPANS
    }

    /// `300k` or `6M`.
    pub fn name(&self) -> String {
        match self.spans() % 1_000_000 {
            0 => format!("{}M", self.spans() / 1_000_000),
            _ => format!("{}k", self.spans() / 1_000),
        }
    }

    /// When its traces start. All of them end before the last hour does.
    pub fn window(&self) -> Window {
        Window {
            from: self.start * SECOND,
            to: self.end * SECOND - TRACE_NANOS_MOST,
        }
    }

    pub fn hours(&self) -> u64 {
        (self.end - self.start) / HOUR_SECONDS
    }

    /// An order from the first third of the time range.
    pub fn order(&self) -> Order {
        let mut order = Order::default();
        Fleet::new(SEED).spans(self.chunks / 3, self.window(), |span| {
            if span.parent == 0 {
                order.id = span.value("order.id").0.into();
                order.number = span.value("order.number").1;
                order.trace_id = span.trace_id.to_be_bytes();
            }
        });
        order
    }
}

/// Leaves an empty folder.
pub fn clear(folder: &Path) -> Result<(), Error> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::at(folder)(error)),
        _ => fs::create_dir_all(folder).map_err(Error::at(folder)),
    }
}

/// The paths in a folder.
pub fn entries(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = fs::read_dir(folder).map_err(Error::at(folder))?;
    let paths: std::io::Result<_> = entries.map(|entry| Ok(entry?.path())).collect();
    paths.map_err(Error::at(folder))
}
