//! Finds slow tails. To a mean of logarithms, a third of the calls that wait for a lock look like a busy host.

use std::rc::Rc;

use super::Signal;
use super::rises::Rise;
use super::search::Sign;
use super::track::Track;
use crate::harm::NOISE_TIME;
use crate::report::SECOND;

/// A span is slow if it takes so many times as long as a typical one, and longer than noise can make it.
const SLOW_FACTOR: f64 = 5.0;
const SLOW_SECONDS: f64 = 2.0 * NOISE_TIME / SECOND;
/// A tail shows in so many of ten parts of its time. A few pauses, each with many slow spans, do not.
const LEAST_TENTHS: usize = 7;
/// What a tail must add to the mean, as a multiple of it. One that has ended within `LONG_SECONDS` needs the second, since bursts
/// and pauses lie close together somewhere in many hours.
const LEAST_GROWTH: [f64; 2] = [0.5, 6.0];
const LONG_SECONDS: u64 = 600;
/// If more spans are slow, the logarithms show it better.
const MOST_SHARE: f64 = 0.6;
/// A normal deviate that is significant among any number of tracks.
pub(super) const CERTAIN_EVIDENCE: f64 = 6.0;

/// Returns a track whose errors are the slow spans of another, if that has enough of them.
pub(super) fn slow_spans(track: &Track) -> Option<Track> {
    let typical = track.value(Signal::Latency, track.all());
    let slow = SLOW_SECONDS.max(SLOW_FACTOR * typical);
    let longest = |at: usize| f64::from(track.longest_millis[at]) / 1000.0;
    (0..track.len())
        .filter(|at| longest(*at) > slow)
        .nth(LEAST_TENTHS)?;
    // An interval knows only its longest span and its sum, which give a lower bound.
    Some(track.with_error_ratios(|at, totals| {
        match longest(at) > slow {
            true => ((track.mean_value(Signal::Latency, totals) - typical) / longest(at))
                .max(1.0 / totals.traces)
                .min(1.0),
            false => 0.0,
        }
    }))
}

/// Turns a sign of [`slow_spans`] into one of the latency on the original `track`. Returns None if it is no tail.
pub(super) fn as_latency<'t>(sign: Sign<'t>, track: &Rc<Track>) -> Option<Sign<'t>> {
    let stretch = sign.rise.stretch.clone();
    if sign.is_brief || stretch.len() < 10 || sign.rise.height() > MOST_SHARE {
        return None;
    }
    let tenths = sign
        .track
        .parts(stretch.clone(), 10)
        .filter(|part| 3.0 * sign.rise.excess(sign.track.of(part.clone())) >= sign.rise.height());
    // The two tracks differ only in their errors.
    let mut rise = Rise::new(Signal::Latency, stretch, sign.rise.sides);
    rise.evidence = sign.rise.evidence;
    let added = track.added(&rise);
    let is_short = !sign.is_lasting && sign.period.seconds() < LONG_SECONDS;
    let least_growth = LEAST_GROWTH[usize::from(is_short)];
    let is_tail = tenths.count() >= LEAST_TENTHS
        && added > least_growth * track.mean_value(Signal::Latency, rise.sides[0]);
    is_tail.then(|| Sign {
        track: Rc::clone(track),
        rise,
        added,
        ..sign
    })
}

/// Adds a tail to the other signs of its operation. It replaces those that it explains, which may have begun with mere noise.
pub(super) fn merge<'t>(signs: &mut Vec<Sign<'t>>, tail: Sign<'t>) {
    let is_overlapped = |other: &Sign<'_>| {
        other.rise.signal == Signal::Latency && other.period.overlap(tail.period) > 0
    };
    // All spans have slowed, and only some beyond the threshold; or the tail may yet fail the correction for all tests.
    let is_shift = |other: &Sign<'_>| {
        let [before, after] = other
            .rise
            .sides
            .map(|side| other.track.value(Signal::Latency, side));
        is_overlapped(other)
            && !other.is_brief
            && (4.0 * (after - before) > tail.added
                || tail.rise.evidence < CERTAIN_EVIDENCE.min(other.rise.evidence))
    };
    if !signs.iter().any(is_shift) {
        signs.retain(|other| !is_overlapped(other));
        signs.push(tail);
    }
}
