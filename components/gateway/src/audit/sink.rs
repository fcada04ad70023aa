//! Where lines of the audit log go. Every call blocks.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use vivace_access::chain::Head;
use vivace_config::blocks::gateway::{Audit as Settings, AuditSink};

use super::Event;
use crate::limits::AUDIT_LINE_BYTES;

pub struct Sink {
    settings: Settings,
    replica: String,
    /// None: stdout.
    file: Option<File>,
    head: Head,
}

impl Sink {
    /// The chain of a file goes on where the last run left it.
    pub fn open(settings: &Settings, replica: &str) -> io::Result<Self> {
        let (mut file, mut head) = (None, None);
        if settings.sink == AuditSink::File {
            let opened = open(&settings.path)?;
            let (whole, last) = last_line(&opened)?;
            // What a crash has left of a line was never acknowledged.
            if whole < opened.metadata()?.len() {
                opened.set_len(whole)?;
            }
            head = match File::open(format!("{}.1", settings.path)) {
                Ok(rotated) if last.is_none() => last_line(&rotated)?.1,
                _ => last,
            };
            file = Some(opened);
        }
        Ok(Self {
            settings: settings.clone(),
            replica: replica.to_owned(),
            file,
            head: head.unwrap_or_default(),
        })
    }

    /// After an error the chain goes on from where it was.
    pub fn write(&mut self, events: Vec<Event>, must_sync: bool) -> io::Result<Head> {
        let mut head = self.head;
        let lines = events
            .into_iter()
            .map(|event| head.append(&event.with("replica", &*self.replica).0));
        let lines: Vec<String> = lines.collect();
        match &mut self.file {
            // A line at a time, so that lines of the process log in the same pipe don't land inside one.
            None => lines
                .iter()
                .try_for_each(|line| io::stdout().write_all(line.as_bytes()))?,
            Some(file) => {
                rotate(file, &self.settings)?;
                let length = file.metadata()?.len();
                let written = file.write_all(lines.concat().as_bytes());
                if let Err(error) =
                    written.and_then(|()| if must_sync { file.sync_data() } else { Ok(()) })
                {
                    file.set_len(length)?;
                    return Err(error);
                }
            }
        }
        self.head = head;
        Ok(head)
    }
}

fn open(path: &str) -> io::Result<File> {
    let folder = Path::new(path)
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.unwrap_or(Path::new("."));
    fs::create_dir_all(folder)?;
    let file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)?;
    match file.try_lock() {
        Err(fs::TryLockError::WouldBlock) => {
            return Err(io::Error::other(
                "another process writes to it; each needs its own file",
            ));
        }
        // Some network file systems have no locks.
        Ok(()) | Err(fs::TryLockError::Error(_)) => {}
    }
    File::open(folder)?.sync_all()?;
    Ok(file)
}

/// Starts a new file if this one is full, or if somebody has moved or deleted it.
fn rotate(file: &mut File, settings: &Settings) -> io::Result<()> {
    let (path, own) = (&settings.path, file.metadata()?);
    if fs::metadata(path).is_ok_and(|there| there.ino() == own.ino()) {
        if settings.max_size.0 == 0 || own.len() < settings.max_size.0 {
            return Ok(());
        }
        file.sync_data()?;
        let name = |age: u32| {
            if age == 0 {
                path.clone()
            } else {
                format!("{path}.{age}")
            }
        };
        let free = (1..settings.max_files).find(|age| !Path::new(&name(*age)).exists());
        for age in (0..free.unwrap_or(settings.max_files)).rev() {
            fs::rename(name(age), name(age + 1))?;
        }
    }
    *file = open(path)?;
    Ok(())
}

/// Where the last whole line ends, and the head after it.
fn last_line(file: &File) -> io::Result<(u64, Option<Head>)> {
    let length = file.metadata()?.len();
    let start = length.saturating_sub(AUDIT_LINE_BYTES);
    let mut tail = vec![0; (length - start) as usize];
    file.read_exact_at(&mut tail, start)?;
    let mut lines = tail.rsplit(|byte| *byte == b'\n');
    let torn = lines.next().unwrap_or_default();
    let head = match lines.next() {
        Some(line) => Head::of(&String::from_utf8_lossy(line)).map(Some),
        None if torn.first().is_none_or(|byte| matches!(byte, b'{' | 0)) => Ok(None),
        None => Err("it is not a line of the audit log"),
    };
    let invalid = |why| {
        io::Error::other(format!(
            "can't continue after its last line: {why}; move the file away"
        ))
    };
    Ok((length - torn.len() as u64, head.map_err(invalid)?))
}
