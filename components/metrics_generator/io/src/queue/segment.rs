//! Segments: files of entries, each named by the number of its first one.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::entry::{Entry, HEADER_BYTES, MARKER};
use crate::error::Error;

const MAGIC: &[u8; 7] = b"VIVRWSG";
pub const VERSION: u8 = 1;
/// Magic, version and their checksum.
pub const START: u64 = 12;
const SUFFIX: &str = ".segment";

pub fn path(folder: &Path, first: u64) -> PathBuf {
    folder.join(format!("{first:020}{SUFFIX}"))
}

/// The first number of the segment with this name.
pub fn first_of(name: &str) -> Option<u64> {
    name.strip_suffix(SUFFIX)?.parse().ok()
}

fn start() -> [u8; START as usize] {
    let mut out = [0; START as usize];
    out[..7].copy_from_slice(MAGIC);
    out[7] = VERSION;
    let checksum = crc32c::crc32c(&out[..8]);
    out[8..].copy_from_slice(&checksum.to_le_bytes());
    out
}

/// Makes an empty segment that survives a power loss.
pub fn create(folder: &Path, first: u64) -> Result<File, Error> {
    let path = path(folder, first);
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(&path)
        .and_then(|file| {
            file.write_all_at(&start(), 0)?;
            file.sync_all()?;
            sync_folder(folder)?;
            Ok(file)
        });
    file.map_err(Error::io("make", path))
}

/// Makes what was created, renamed or removed in a folder durable.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Refuses a segment of another version. One with a damaged start is read like any other.
pub fn check_version(folder: &Path, first: u64) -> Result<(), Error> {
    let path = path(folder, first);
    let mut found = [0; START as usize];
    let read = File::open(&path).and_then(|file| file.read_exact_at(&mut found, 0));
    match read {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
        other => other.map_err(Error::io("read", &path))?,
    }
    let checksum = crc32c::crc32c(&found[..8]).to_le_bytes();
    let version = found[7];
    if found[..7] == *MAGIC && found[8..] == checksum && version != VERSION {
        return Err(Error::Version { path, version });
    }
    Ok(())
}

/// Where entries begin. In a segment with a damaged start they may be anywhere.
pub fn begin(file: &File) -> io::Result<u64> {
    let mut found = [0; START as usize];
    match file.read_exact_at(&mut found, 0) {
        Ok(()) if found == start() => Ok(START),
        Ok(()) => Ok(0),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
        Err(error) => Err(error),
    }
}

/// What comes next in a segment.
#[derive(Debug, Default)]
pub struct Next {
    /// None at the end.
    pub entry: Option<Entry>,
    /// Bytes before it, or before the end, that are no entries.
    pub skipped: u64,
}

/// The first whole entry from `offset` on, wherever it begins.
pub fn next(file: &File, offset: u64, end: u64) -> io::Result<Next> {
    let found = |entry, skipped| Ok(Next { entry, skipped });
    if let Some(entry) = Entry::read(file, offset, end)? {
        return found(Some(entry), 0);
    }
    let room = end.saturating_sub(offset);
    // Rare enough to be read at once: a segment is not much longer than one entry.
    let mut rest = vec![0; usize::try_from(room).map_err(io::Error::other)?];
    file.read_exact_at(&mut rest, offset)?;
    let mut from = 1;
    while rest.len() >= from + HEADER_BYTES {
        let marker = rest[from..].windows(4).position(|four| four == MARKER);
        let Some(marker) = marker else { break };
        let at = (from + marker) as u64;
        if let Some(entry) = Entry::read(file, offset + at, end)? {
            return found(Some(entry), at);
        }
        from += marker + 1;
    }
    found(None, room)
}
