//! From the paths of a command line to files.

use std::collections::HashSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use vivace_sort::ColdSort;

use super::report::Report;

pub const STDIN: &str = "-";

pub struct Input {
    pub path: PathBuf,
    /// `None` for a pipe.
    pub bytes: Option<u64>,
}

impl Input {
    pub fn is_stdin(&self) -> bool {
        self.path.as_os_str() == STDIN
    }

    pub fn name(&self) -> String {
        match self.is_stdin() {
            true => "standard input".to_owned(),
            false => self.path.display().to_string(),
        }
    }
}

/// Folders are read recursively in the order of names, without hidden entries. Nothing is listed twice, so links cannot loop.
pub fn list(paths: &[PathBuf], report: &mut Report) -> Vec<Input> {
    let (mut inputs, mut seen) = (Vec::new(), HashSet::new());
    let mut pending: Vec<_> = paths
        .iter()
        .rev()
        .map(|path| (path.clone(), true))
        .collect();
    while let Some((path, is_named)) = pending.pop() {
        if !seen.insert(fs::canonicalize(&path).unwrap_or_else(|_| path.clone())) {
            continue;
        }
        if path.as_os_str() == STDIN {
            inputs.push(Input { path, bytes: None });
            continue;
        }
        let listed = fs::metadata(&path).and_then(|metadata| {
            if metadata.is_dir() {
                pending.extend(
                    entries(&path)?
                        .into_iter()
                        .rev()
                        .map(|entry| (entry, false)),
                );
            } else if metadata.is_file() || is_named {
                let bytes = metadata.is_file().then_some(metadata.len());
                inputs.push(Input {
                    path: path.clone(),
                    bytes,
                });
            } else {
                return Err(io::Error::other("not a regular file"));
            }
            Ok(())
        });
        if let Err(error) = listed {
            report.problem(format!("{}: {error}", path.display()));
        }
    }
    inputs
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.push(entry.path());
        }
    }
    paths.cold_sort();
    Ok(paths)
}
