//! How often long work yields to the executor.

/// Steps between two pauses: some 50 us of work when a step is a span.
pub(crate) const STEPS_PER_PAUSE: usize = 64;
