//! Texts that stand in the configuration or in a file.

use std::io::Read;
use std::path::{Path, PathBuf};

use crate::limits::SECRET_FILE_BYTES;

/// A text or the file that has it. Files are read each time, so a change needs no restart.
#[derive(Clone, PartialEq, Eq)]
pub enum Secret {
    Inline(String),
    File(PathBuf),
}

impl std::fmt::Debug for Secret {
    /// Never what it says.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Inline(_) => f.write_str("Inline(..)"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

impl Secret {
    /// Of two keys, one of which may be set. None: neither is. Error: both are.
    pub fn one_of(inline: &str, file: &str) -> Result<Option<Self>, ()> {
        match (inline, file) {
            ("", "") => Ok(None),
            (text, "") => Ok(Some(Self::Inline(text.to_owned()))),
            ("", path) => Ok(Some(Self::File(path.into()))),
            _ => Err(()),
        }
    }

    /// The bytes as they are; blocks on a file.
    pub fn bytes(&self) -> Result<Vec<u8>, String> {
        match self {
            Self::Inline(text) => Ok(text.clone().into_bytes()),
            Self::File(path) => read(path),
        }
    }

    /// The text without space around it.
    pub async fn text(&self) -> Result<String, String> {
        let path = match self {
            Self::Inline(text) => return Ok(text.clone()),
            Self::File(path) => path.clone(),
        };
        let bytes = blocking(move || read(&path)).await?;
        let text = String::from_utf8(bytes).map_err(|_| format!("{self:?} is not text"))?;
        Ok(text.trim().to_owned())
    }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(SECRET_FILE_BYTES + 1).read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    if bytes.len() as u64 > SECRET_FILE_BYTES {
        let path = path.display();
        return Err(format!(
            "{path} is longer than the limit of {SECRET_FILE_BYTES} bytes"
        ));
    }
    Ok(bytes)
}

/// Runs what reads files on a thread that may block.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| error.to_string())?
}
