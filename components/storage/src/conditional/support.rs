//! What a process has found out about the conditional writes of its store.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::version::{ObjectVersion, Spelling};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Support {
    #[default]
    Unknown,
    /// A write whose condition did not hold has failed.
    Enforced,
    /// The store refuses or ignores the condition.
    Missing,
}

/// Shared by all clones of a `Storage`. Methods take the expected version to tell the two kinds of conditions apart: a store may have
/// create-if-absent and no compare-and-swap.
#[derive(Debug, Default)]
pub(crate) struct Fencing(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    create: Support,
    update: Support,
    spelling: Spelling,
}

impl State {
    fn of(&mut self, expected: Option<&ObjectVersion>) -> &mut Support {
        match expected {
            None => &mut self.create,
            Some(_) => &mut self.update,
        }
    }
}

impl Fencing {
    /// For a store that either enforces a condition or fails.
    pub(crate) fn trusted() -> Self {
        Self(Mutex::new(State {
            create: Support::Enforced,
            update: Support::Enforced,
            ..State::default()
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // What is behind the lock is valid between any two statements.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn support(&self, expected: Option<&ObjectVersion>) -> Support {
        *self.state().of(expected)
    }

    pub(super) fn set_enforced(&self, expected: Option<&ObjectVersion>) {
        *self.state().of(expected) = Support::Enforced;
    }

    pub(super) fn is_missing(&self) -> bool {
        let state = self.state();
        [state.create, state.update].contains(&Support::Missing)
    }

    /// Logs it the first time.
    pub(super) fn set_missing(&self, expected: Option<&ObjectVersion>, store: &str, cause: &str) {
        let mut state = self.state();
        let is_logged = [state.create, state.update].contains(&Support::Missing);
        *state.of(expected) = Support::Missing;
        drop(state);
        if !is_logged {
            tracing::warn!(
                store,
                cause,
                "the object store does not support conditional writes; continuing without fencing. Run only one backend-scheduler, and only one block-builder for each partition"
            );
        }
    }

    pub(super) fn spelling(&self) -> Spelling {
        self.state().spelling
    }

    pub(super) fn set_spelling(&self, spelling: Spelling) {
        self.state().spelling = spelling;
    }
}
