//! Names or values of tags: jobs until there are enough of them.

use vivace_columns::Level;
use vivace_engine::FoundTags;
use vivace_shards::breathe;
use vivace_shards::time::{Instant, timeout};

use super::runner::{Progress, Runner};
use crate::error::QueryError;

/// When an answer has enough.
#[derive(Clone, Copy, Debug, Default)]
pub struct TagBounds {
    /// Bytes of text; 0: any.
    pub bytes: u64,
    /// Names of a level, or values; 0: any.
    pub limit: u32,
    /// Jobs in a row that find nothing new; 0: any.
    pub stale: u32,
}

/// A search for tags under way.
pub struct TagsRun {
    runner: Runner<FoundTags>,
    found: Collected,
    stale: u32,
    full: bool,
}

/// Names and values, each once.
struct Collected {
    bounds: TagBounds,
    bytes: u64,
    all: FoundTags,
    /// Not given out yet.
    news: FoundTags,
    /// Names by level.
    of_level: [u32; Level::ALL.len()],
}

impl TagsRun {
    pub fn new(runner: Runner<FoundTags>, bounds: TagBounds) -> Self {
        Self {
            runner,
            found: Collected {
                bounds,
                bytes: 0,
                all: FoundTags::default(),
                news: FoundTags::default(),
                of_level: [0; Level::ALL.len()],
            },
            stale: 0,
            full: false,
        }
    }

    pub fn progress(&self) -> Progress {
        self.runner.progress()
    }

    /// Runs until the answer is there (true) or the time has come.
    pub async fn advance(&mut self, until: Option<Instant>) -> Result<bool, QueryError> {
        while !self.full {
            let next = match until {
                None => self.runner.next().await,
                Some(until) if until <= Instant::now() => return Ok(false),
                Some(until) => match timeout(until - Instant::now(), self.runner.next()).await {
                    Ok(next) => next,
                    Err(_) => return Ok(false),
                },
            };
            let Some(found) = next else {
                break;
            };
            let (_, found) = found?;
            let (added, full) = self.found.add(found).await;
            self.stale = if added { 0 } else { self.stale + 1 };
            let most = self.found.bounds.stale;
            self.full = full || (most > 0 && self.stale >= most);
        }
        Ok(true)
    }

    /// Waits for something else while jobs go on.
    pub async fn during<F: Future>(&mut self, other: F) -> F::Output {
        self.runner.during(other).await
    }

    /// Begins with what an earlier attempt has streamed, so that it is in the answer.
    pub async fn resume(&mut self, streamed: FoundTags) {
        self.found.add(streamed).await;
        self.news();
    }

    /// What was found since this was asked last.
    pub fn news(&mut self) -> FoundTags {
        std::mem::take(&mut self.found.news)
    }

    /// Whether it has stopped at one of its bounds, or a job may have.
    pub fn is_full(&self) -> bool {
        self.full || (1..=self.found.bytes).contains(&self.found.bounds.bytes)
    }

    /// Everything.
    pub async fn into_answer(mut self) -> FoundTags {
        self.runner.stop();
        super::discard(self.found.news.values).await;
        self.found.all
    }
}

impl Collected {
    /// Whether anything was new, and whether it is enough.
    async fn add(&mut self, found: FoundTags) -> (bool, bool) {
        let mut added = false;
        for name in found.names {
            breathe().await;
            if self.all.names.contains(&name) {
                continue;
            }
            if !self.has_room(&name.1) || self.is_level_full(name.0) {
                return (added, true);
            }
            self.of_level[name.0 as usize] += 1;
            self.news.names.insert(name.clone());
            self.all.names.insert(name);
            added = true;
        }
        for value in found.values {
            breathe().await;
            if self.all.values.contains(&value) {
                continue;
            }
            let limit = self.bounds.limit as usize;
            if !self.has_room(&value.1) || (limit > 0 && self.all.values.len() >= limit) {
                return (added, true);
            }
            self.news.values.insert(value.clone());
            self.all.values.insert(value);
            added = true;
        }
        (added, false)
    }

    fn is_level_full(&self, level: Level) -> bool {
        self.bounds.limit > 0 && self.of_level[level as usize] >= self.bounds.limit
    }

    /// Counts a text, if there is room for it.
    fn has_room(&mut self, text: &str) -> bool {
        let bytes = self.bytes.saturating_add(text.len() as u64);
        if self.bounds.bytes > 0 && bytes > self.bounds.bytes {
            return false;
        }
        self.bytes = bytes;
        true
    }
}
