//! How far an endpoint is, in a file of its own.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::error::Error;

const MAGIC: &[u8; 8] = b"VIVRWPO\x01";
const SLOT: usize = 28;
const SUFFIX: &str = ".position";

/// What has been sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The number of the first entry that was not.
    pub next: u64,
    /// Samples of all entries before it.
    pub samples: u64,
}

/// The file. It has two places that are written in turn, so that one of them is always whole.
#[derive(Debug)]
pub struct PositionFile {
    path: PathBuf,
    second: bool,
}

pub fn path(folder: &Path, endpoint: &str) -> PathBuf {
    folder.join(format!("{endpoint}{SUFFIX}"))
}

/// The endpoint whose position is in the file with this name.
pub fn endpoint_of(name: &str) -> Option<&str> {
    name.strip_suffix(SUFFIX)
}

impl Position {
    fn write(self) -> [u8; SLOT] {
        let mut out = [0; SLOT];
        out[..8].copy_from_slice(MAGIC);
        out[8..16].copy_from_slice(&self.next.to_le_bytes());
        out[16..24].copy_from_slice(&self.samples.to_le_bytes());
        let checksum = crc32c::crc32c(&out[..24]);
        out[24..].copy_from_slice(&checksum.to_le_bytes());
        out
    }

    fn read(slot: &[u8]) -> Option<Self> {
        let (body, checksum) = slot.split_at_checked(24)?;
        let right = body.starts_with(MAGIC) && *checksum == crc32c::crc32c(body).to_le_bytes();
        let number = |at: usize| body[at..at + 8].try_into().map(u64::from_le_bytes).ok();
        right
            .then(|| {
                Some(Self {
                    next: number(8)?,
                    samples: number(16)?,
                })
            })
            .flatten()
    }
}

/// Both places, and which of them counts.
fn newest(bytes: &[u8]) -> Option<(usize, Position)> {
    let slots = bytes.chunks(SLOT).take(2).map(Position::read).enumerate();
    let whole = slots.filter_map(|(place, position)| Some((place, position?)));
    whole.max_by_key(|(_, position)| position.next)
}

/// What a position file says. None: it is damaged.
pub fn read(path: &Path) -> Result<Option<Position>, Error> {
    let bytes = std::fs::read(path).map_err(Error::io("read", path))?;
    Ok(newest(&bytes).map(|(_, position)| position))
}

impl PositionFile {
    /// The file as it is, or made with this position in it.
    pub fn open(path: PathBuf, position: Position) -> Result<Self, Error> {
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            other => other.map_err(Error::io("read", &path))?,
        };
        let known = newest(&bytes);
        let mut opened = Self {
            second: matches!(known, Some((0, _))),
            path,
        };
        if known.is_none() {
            let written = opened.write(position, true);
            written.map_err(Error::io("write", &opened.path))?;
        }
        Ok(opened)
    }

    /// Survives the end of the process, and a power loss if it is `durable`.
    pub fn write(&mut self, position: Position, durable: bool) -> io::Result<()> {
        let mut options = OpenOptions::new();
        let options = options.write(true).create(true).truncate(false);
        let file = options.open(&self.path)?;
        let at = if self.second { SLOT as u64 } else { 0 };
        file.write_all_at(&position.write(), at)?;
        self.second = !self.second;
        match durable {
            true => file.sync_data(),
            false => Ok(()),
        }
    }
}
