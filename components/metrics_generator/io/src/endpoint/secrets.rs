//! Texts that stand in the configuration or in a file.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use vivace_shards::watch::{Watched, read_text};

/// A text or the file that has it.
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

    pub fn file(&self) -> Option<PathBuf> {
        match self {
            Self::Inline(_) => None,
            Self::File(path) => Some(path.clone()),
        }
    }

    /// The text as it is; blocks on a file.
    pub fn read(&self) -> Result<String, String> {
        match self {
            Self::Inline(text) => Ok(text.clone()),
            Self::File(path) => read_text(path).map_err(|error| error.to_string()),
        }
    }

    /// Reads a file now, which blocks, and again when it changes. It may be missing at first.
    pub fn watch(self) -> WatchedSecret {
        let path = match self {
            Self::Inline(text) => return WatchedSecret::Inline(text),
            Self::File(path) => path,
        };
        // A password may be empty. But a file that becomes empty is being written.
        let had_text = AtomicBool::new(false);
        WatchedSecret::File(Watched::once_written(path, move |path| {
            let text = read_text(path).map_err(|error| error.to_string())?;
            let text = text.trim();
            // Relaxed: the flag guards no other memory.
            match had_text.fetch_or(!text.is_empty(), Relaxed) && text.is_empty() {
                true => Err(format!("{} is empty", path.display())),
                false => Ok(text.to_owned()),
            }
        }))
    }
}

/// A password or a token that follows its file.
pub enum WatchedSecret {
    Inline(String),
    File(Arc<Watched<Option<String>>>),
}

impl WatchedSecret {
    /// The text; that of a file without space around it.
    pub fn text(&self) -> Result<String, String> {
        match self {
            Self::Inline(text) => Ok(text.clone()),
            Self::File(file) => file.try_get(),
        }
    }

    /// Checks the file now: after a refusal, or before a rare use.
    pub async fn refresh_now(&self) {
        if let Self::File(file) = self {
            file.refresh_now().await;
        }
    }
}
