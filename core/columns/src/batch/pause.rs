//! Letting others run while columns are made.

use std::ops::Range;

use vivace_pause::Pacer;

/// Cells made between two pauses: some 50 us of work.
pub(crate) const CELLS_PER_PAUSE: usize = 20_000;

/// Numbers up to `len` in parts, between which to pause.
pub(crate) fn parts(len: usize) -> impl Iterator<Item = Range<usize>> {
    (0..len)
        .step_by(CELLS_PER_PAUSE)
        .map(move |start| start..(start + CELLS_PER_PAUSE).min(len))
}

/// One cell for each number up to `len`.
pub(crate) async fn dense(len: usize, pause: &mut Pacer, bits: impl Fn(usize) -> u64) -> Vec<u64> {
    let mut all = Vec::with_capacity(len);
    for part in parts(len) {
        let count = part.len();
        all.extend(part.map(&bits));
        pause.after(count).await;
    }
    all
}
