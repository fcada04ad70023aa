//! The requests of all inputs in a temporary file, until the time of the last span is known. Pipes cannot be read twice.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};

use super::report::SKEW;
use super::spans;

pub struct Spool {
    file: BufWriter<File>,
    now: u64,
    /// The last end, and the last that is not in the future: one span with a wrong time must not push the others far back.
    last: u64,
    last_past: Option<u64>,
}

pub fn describe(error: io::Error) -> String {
    format!(
        "failed to use a temporary file in {} (TMPDIR): {error}",
        std::env::temp_dir().display()
    )
}

impl Spool {
    pub fn new(now: u64) -> io::Result<Self> {
        Ok(Self {
            file: BufWriter::new(tempfile::tempfile()?),
            now,
            last: 0,
            last_past: None,
        })
    }

    pub fn add(&mut self, request: &[u8]) -> io::Result<()> {
        for (_, end) in spans::of_request(request).filter_map(|span| span.times()) {
            self.last = self.last.max(end);
            self.last_past = self.last_past.max((end <= self.now + SKEW).then_some(end));
        }
        self.file.write_all(&(request.len() as u64).to_le_bytes())?;
        self.file.write_all(request)
    }

    /// What makes the last span end now.
    pub fn shift(&self) -> i64 {
        match self.last_past.unwrap_or(self.last) {
            0 => 0,
            last => self.now.checked_signed_diff(last).unwrap_or(i64::MIN),
        }
    }

    pub fn replay(self, mut take: impl FnMut(&[u8]) -> Result<(), String>) -> Result<(), String> {
        let mut file = self
            .file
            .into_inner()
            .map_err(|error| describe(error.into_error()))?;
        file.rewind().map_err(describe)?;
        let (mut file, mut request) = (BufReader::new(file), Vec::new());
        while !file.fill_buf().map_err(describe)?.is_empty() {
            let mut length = [0; 8];
            file.read_exact(&mut length).map_err(describe)?;
            request.resize(u64::from_le_bytes(length) as usize, 0);
            file.read_exact(&mut request).map_err(describe)?;
            take(&request)?;
        }
        Ok(())
    }
}
