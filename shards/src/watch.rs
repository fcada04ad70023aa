//! Values that are made of files, and made again when the files change: certificates and keys that are rotated in place.
//!
//! One thread of the process compares the files' contents. Times and inodes would not do: Kubernetes swaps symbolic links.

use std::fmt::{Debug, Display};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Once, PoisonError, RwLock, Weak};

use ring::digest::{Context, Digest, SHA256};

use crate::limits::FILE_CHECK_INTERVAL;
use crate::metrics::counter_vec;

static WATCHED: Mutex<Vec<Weak<dyn Refresh>>> = Mutex::new(Vec::new());

type Load<T> = Box<dyn Fn() -> Result<T, String> + Send + Sync>;

/// The last good value of some files.
pub struct Watched<T> {
    files: Vec<PathBuf>,
    load: Load<T>,
    /// Of the contents that were loaded last, with or without success.
    seen: Mutex<Digest>,
    value: RwLock<Arc<T>>,
}

trait Refresh: Send + Sync {
    fn refresh(&self);
}

impl<T: Send + Sync + 'static> Watched<T> {
    /// Loads the value now, with blocking reads, and again whenever one of `files` has changed.
    pub fn new<E: Display>(
        files: Vec<PathBuf>,
        load: impl Fn() -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, E> {
        let watched = Arc::new(Self {
            // Before the value, so that a change in between is seen.
            seen: Mutex::new(digest(&files)),
            value: RwLock::new(Arc::new(load()?)),
            load: Box::new(move || load().map_err(|error| error.to_string())),
            files,
        });
        if !watched.files.is_empty() {
            register(Arc::downgrade(&watched) as Weak<dyn Refresh>);
        }
        Ok(watched)
    }

    /// The current value.
    pub fn get(&self) -> Arc<T> {
        Arc::clone(&self.value.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<T: Send + Sync> Refresh for Watched<T> {
    fn refresh(&self) {
        let now = digest(&self.files);
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(&mut *seen, now).as_ref() == now.as_ref() {
            return;
        }
        let files = &self.files;
        let result = match (self.load)() {
            Ok(value) => {
                *self.value.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(value);
                tracing::info!(?files, "reloaded certificates or keys");
                "success"
            }
            Err(error) => {
                tracing::warn!(?files, %error, "failed to reload certificates or keys; keeping the previous ones");
                "failure"
            }
        };
        let help = "Reloads of certificates and keys whose files have changed.";
        let reloads = counter_vec("vivace_file_reloads_total", help, &["result"]);
        reloads.with_label_values(&[result]).inc();
    }
}

impl<T> Debug for Watched<T> {
    /// Says where from, never what: it may be a key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Watched").field(&self.files).finish()
    }
}

/// A file that can't be read counts as empty.
fn digest(files: &[PathBuf]) -> Digest {
    let mut digest = Context::new(&SHA256);
    for file in files {
        digest.update(&std::fs::read(file).unwrap_or_default());
    }
    digest.finish()
}

fn register(watched: Weak<dyn Refresh>) {
    static THREAD: Once = Once::new();
    let all = || WATCHED.lock().unwrap_or_else(PoisonError::into_inner);
    all().push(watched);
    THREAD.call_once(|| {
        let run = move || {
            loop {
                std::thread::sleep(FILE_CHECK_INTERVAL);
                all().retain(|one| one.strong_count() > 0);
                let alive: Vec<_> = all().iter().filter_map(Weak::upgrade).collect();
                alive.iter().for_each(|one| one.refresh());
            }
        };
        let thread = std::thread::Builder::new().name("file-watch".into());
        if let Err(error) = thread.spawn(run) {
            tracing::error!(
                %error,
                "failed to start the thread that watches certificates and keys; they are not reloaded until a restart"
            );
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_loaded_and_a_bad_one_keeps_the_last_value() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("number");
        std::fs::write(&file, "1").unwrap();
        let own = file.clone();
        let load = move || {
            let text = std::fs::read_to_string(&own).unwrap_or_default();
            text.parse::<u32>()
        };
        let watched = Watched::new(vec![file.clone()], load).unwrap();
        for (text, want) in [("2", 2), ("two", 2), ("3", 3)] {
            std::fs::write(&file, text).unwrap();
            watched.refresh();
            assert_eq!(*watched.get(), want, "{text}");
        }
        std::fs::remove_file(&file).unwrap();
        watched.refresh();
        assert_eq!(*watched.get(), 3);
    }
}
