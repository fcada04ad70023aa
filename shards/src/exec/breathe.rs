//! Giving way to others in the middle of long work.

use vivace_pause::Yield;

use super::Place;
use crate::context;
use crate::limits::BREATH;

/// Gives way if this poll has used up its turn, else returns at once. Loops that compute call it
/// at least every 200 us; it costs one look at the clock.
pub fn breathe() -> Yield {
    give_way(Place::Long)
}

/// The same in the middle of work that others wait for and that is short, such as acknowledging what is durable: it is not queued
/// behind long work.
pub fn breathe_short() -> Yield {
    give_way(Place::Short)
}

fn give_way(place: Place) -> Yield {
    let is_due = context::with(|shard| {
        let is_due = shard.out_of_breath(BREATH);
        if is_due {
            shard.place.set(place);
        }
        is_due
    });
    Yield::when(is_due)
}

/// Lets every other runnable task of the same class have a turn.
pub fn yield_now() -> Yield {
    Yield::when(true)
}
