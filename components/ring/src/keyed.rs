//! A ring in its store: changes to it, and what this process has seen of it.

use std::sync::Arc;

use vivace_limits::Backoff;
use vivace_shards::SharedThrottle;
use vivace_shards::rand;

use crate::desc::Desc;
use crate::error::Error;
use crate::limits::{
    CHANGE_PAUSE, CHANGE_TRIES, DELETED_KEPT, MAX_BACKOFF, OWN_CHANGE_SEEN, READ_PAUSE,
};
use crate::store::{Store, Versioned};
use crate::watched::Watched;
use crate::world::{World, now};

/// The value of one key.
pub struct Keyed<D> {
    store: Arc<dyn Store>,
    world: World,
    /// The version that this process has seen last. None: it has seen nothing yet.
    seen: Watched<Option<u64>>,
    trouble: SharedThrottle,
    of: std::marker::PhantomData<fn() -> D>,
}

impl<D: Desc> Keyed<D> {
    pub fn new(store: Arc<dyn Store>, world: World) -> Self {
        Self {
            store,
            world,
            seen: Watched::default(),
            trouble: SharedThrottle::per_minute(1),
            of: std::marker::PhantomData,
        }
    }

    /// Waits until this process has seen what is in the store.
    pub async fn read(&self) {
        let mut backoff = Backoff::new(READ_PAUSE, MAX_BACKOFF);
        let version = loop {
            match self.store.get().await {
                Ok(found) => break found.version,
                // The log has it from whoever follows the value.
                Err(_) => self.world.sleep(backoff.next_delay()).await,
            }
        };
        self.seen.until(|seen| *seen >= Some(version)).await;
    }

    /// Changes the value, and waits until this process sees the change. `change` may be called several times, with what others have
    /// left. It gives back `None` if there is nothing to change.
    pub async fn change<T>(
        &self,
        mut change: impl FnMut(&mut D) -> Result<Option<T>, Error> + Send,
    ) -> Result<Option<T>, Error> {
        for _ in 0..CHANGE_TRIES {
            let last = self.store.get().await?;
            let mut desc = decoded::<D>(&last)?;
            let Some(result) = change(&mut desc)? else {
                return Ok(None);
            };
            desc.drop_deleted(match self.store.merges() {
                true => now().saturating_sub(DELETED_KEPT.as_secs() as i64),
                false => i64::MAX,
            });
            let value = desc.to_value().map_err(unreadable::<D>)?;
            if self.store.put(last.version, value.into()).await? {
                // Versions grow.
                let is_seen = self.seen.until(|seen| *seen > Some(last.version));
                // If not, it is in the store all the same.
                self.world.timeout(OWN_CHANGE_SEEN, is_seen).await;
                return Ok(Some(result));
            }
            let pause = CHANGE_PAUSE.mul_f64(rand::below(1000) as f64 / 1000.0);
            self.world.sleep(pause).await;
        }
        Err(Error::Contended {
            tries: CHANGE_TRIES,
        })
    }

    /// Shows each value, as long as the process runs.
    pub async fn follow(&self, mut show: impl FnMut(D) + Send) {
        let mut last = None;
        let mut backoff = Backoff::new(READ_PAUSE, MAX_BACKOFF);
        loop {
            let read = match last {
                None => self.store.get().await,
                Some(version) => self.store.next(version).await,
            };
            self.world.travel().await;
            let shown = read.and_then(|found| {
                let is_new = last != Some(found.version);
                if is_new {
                    show(decoded(&found)?);
                    last = Some(found.version);
                    self.seen.set(last);
                }
                Ok(is_new)
            });
            match shown {
                Ok(is_new) => {
                    if backoff.failures() > 0 {
                        backoff.reset();
                        tracing::info!(
                            key = D::KEY,
                            "reading the ring succeeded after earlier failures"
                        );
                    }
                    if !is_new {
                        self.world.sleep(READ_PAUSE).await;
                    }
                }
                Err(error) => {
                    self.trouble.log(|suppressed| {
                        tracing::warn!(
                            key = D::KEY,
                            %error,
                            suppressed,
                            "failed to read the ring; retrying with backoff"
                        );
                    });
                    self.world.sleep(backoff.next_delay()).await;
                }
            }
        }
    }
}

fn decoded<D: Desc>(found: &Versioned) -> Result<D, Error> {
    match found.value.is_empty() {
        true => Ok(D::default()),
        false => D::from_value(&found.value).map_err(unreadable::<D>),
    }
}

fn unreadable<D: Desc>(source: crate::desc::Unreadable) -> Error {
    Error::Unreadable {
        key: D::KEY,
        source,
    }
}
