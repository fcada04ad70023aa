//! Child processes with their files in one temporary folder.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::scenario::{Error, Options};

const READY_MAX: Duration = Duration::from_secs(300);
const PROBE_EVERY: Duration = Duration::from_millis(100);
/// Lines of each log that an error quotes.
const LOG_LINES: usize = 10;

/// They are killed, and their folder is removed, when this is dropped.
pub struct Processes {
    children: Vec<(String, Child)>,
    folder: tempfile::TempDir,
}

impl Processes {
    pub fn new(options: &Options) -> Result<Self, Error> {
        let folder = match &options.data {
            Some(data) => tempfile::tempdir_in(data),
            None => tempfile::tempdir(),
        };
        Ok(Self {
            children: Vec::new(),
            folder: folder.map_err(Error::io("data folder"))?,
        })
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Writes a file into the folder, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> Result<PathBuf, Error> {
        let path = self.folder().join(name);
        fs::write(&path, text).map_err(Error::at(&path))?;
        Ok(path)
    }

    /// Returns the process ID.
    pub fn spawn(&mut self, name: &str, command: &mut Command) -> Result<u32, Error> {
        let log = File::create(self.log(name)).map_err(Error::io("log"))?;
        let child = command
            .current_dir(self.folder())
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(Error::io("log"))?)
            .stderr(log)
            .spawn()
            .map_err(Error::io(format!("start {name}")))?;
        let pid = child.id();
        self.children.push((name.to_owned(), child));
        Ok(pid)
    }

    /// Fails as soon as one of the processes has ended.
    pub fn wait_until(&mut self, is_ready: &dyn Fn() -> bool) -> Result<(), Error> {
        let began = Instant::now();
        while !is_ready() {
            let mut children = self.children.iter_mut();
            let has_ended = children.any(|(_, child)| !matches!(child.try_wait(), Ok(None)));
            if has_ended || began.elapsed() > READY_MAX {
                let logs = self.logs();
                return Err(Error::Failed(format!("a process is not ready:\n{logs}")));
            }
            std::thread::sleep(PROBE_EVERY);
        }
        Ok(())
    }

    /// The end of each log.
    pub fn logs(&self) -> String {
        let mut text = String::new();
        for (name, _) in &self.children {
            let log = fs::read_to_string(self.log(name)).unwrap_or_default();
            let earlier = log.lines().count().saturating_sub(LOG_LINES);
            for line in log.lines().skip(earlier) {
                text.push_str(&format!("{name}: {line}\n"));
            }
        }
        text
    }

    fn log(&self, name: &str) -> PathBuf {
        self.folder().join(format!("{name}.log"))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for (_, child) in &mut self.children {
            let _already_gone = child.kill();
            let _reaped = child.wait();
        }
    }
}
