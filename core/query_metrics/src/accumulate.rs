//! What a series holds while spans are counted: values by interval.

use std::ops::Range;

use crate::exponential::Step;
use crate::histogram::Histograms;
use crate::limits::MAX_POINTS;
use crate::reuse::Shift;

/// Values by interval that may still be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Room(pub(crate) usize);

impl Default for Room {
    fn default() -> Self {
        Self(MAX_POINTS)
    }
}

impl Room {
    pub(crate) fn take(&mut self, points: usize) -> bool {
        let left = self.0.checked_sub(points);
        self.0 = left.unwrap_or(self.0);
        left.is_some()
    }
}

/// The value of one interval.
pub(crate) trait Slot: Copy {
    /// Of an interval without spans.
    const EMPTY: Self;
    fn merge(&mut self, other: Self);
    /// For spans that stand for others that were not read.
    fn multiply(&mut self, factor: f64);
}

/// Spans, weighted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Count(pub(crate) f64);

/// NaN: none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Least(pub(crate) f64);

/// NaN: none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Greatest(pub(crate) f64);

/// Sum of weighted values with the error of that sum (Neumaier), and the sum of weights; absent while that is 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Total {
    pub(crate) sum: f64,
    pub(crate) error: f64,
    pub(crate) weight: f64,
}

impl Slot for Count {
    const EMPTY: Self = Self(0.0);

    #[inline]
    fn merge(&mut self, other: Self) {
        self.0 += other.0;
    }

    fn multiply(&mut self, factor: f64) {
        self.0 *= factor;
    }
}

impl Slot for Least {
    const EMPTY: Self = Self(f64::NAN);

    #[inline]
    fn merge(&mut self, other: Self) {
        self.0 = self.0.min(other.0);
    }

    fn multiply(&mut self, _: f64) {}
}

impl Slot for Greatest {
    const EMPTY: Self = Self(f64::NAN);

    #[inline]
    fn merge(&mut self, other: Self) {
        self.0 = self.0.max(other.0);
    }

    fn multiply(&mut self, _: f64) {}
}

impl Slot for Total {
    const EMPTY: Self = Self {
        sum: 0.0,
        error: 0.0,
        weight: 0.0,
    };

    #[inline]
    fn merge(&mut self, other: Self) {
        self.add(other.sum);
        self.error += other.error;
        self.weight += other.weight;
    }

    fn multiply(&mut self, factor: f64) {
        self.sum *= factor;
        self.error *= factor;
        self.weight *= factor;
    }
}

impl Total {
    #[inline]
    pub(crate) fn of(value: f64, weight: f64) -> Self {
        Self {
            sum: value * weight,
            error: 0.0,
            weight,
        }
    }

    /// Of spans whose durations add up to so many nanoseconds, in seconds. `sum` and `error` together have some 100 bits of the quotient,
    /// so a total rounds to the same number however its spans were split into parts.
    #[inline(always)]
    pub(crate) fn of_nanos(nanos: i128, spans: u64, weight: f64) -> Self {
        /// 10^-9 as the sum of two numbers.
        const NANO: (f64, f64) = (1e-9, -6.228159145777985e-26);
        let (high, low) = match i64::try_from(nanos) {
            Ok(exact) if exact.unsigned_abs() < 1 << 53 => (exact as f64, 0.0),
            _ => split(nanos),
        };
        let seconds = high * NANO.0;
        let rest = high.mul_add(NANO.0, -seconds) + (high * NANO.1 + low * NANO.0);
        let sum = seconds * weight;
        Self {
            sum,
            error: seconds.mul_add(weight, -sum) + rest * weight,
            weight: spans as f64 * weight,
        }
    }

    #[inline]
    fn add(&mut self, value: f64) {
        let sum = self.sum + value;
        // Knuth's two-sum: what rounding has lost, without a branch on which of the two is larger.
        let taken = sum - self.sum;
        let error = (self.sum - (sum - taken)) + (value - taken);
        // Infinite sums have no error to speak of; NaN would make them absent.
        if error.is_finite() {
            self.error += error;
        }
        self.sum = sum;
    }

    /// NaN: absent.
    pub(crate) fn sum(self) -> f64 {
        if self.weight == 0.0 {
            f64::NAN
        } else {
            self.sum + self.error
        }
    }

    /// NaN: absent.
    pub(crate) fn mean(self) -> f64 {
        self.sum() / self.weight
    }
}

/// An integer as the sum of two numbers.
#[cold]
fn split(number: i128) -> (f64, f64) {
    let high = number as f64;
    (high, (number - high as i128) as f64)
}

/// Values by interval, from the first that has one to the last: a job sees but a part of a long range.
#[derive(Clone, Debug)]
pub(crate) struct Window<T> {
    pub(crate) first: u32,
    pub(crate) slots: Vec<T>,
}

impl<T> Default for Window<T> {
    fn default() -> Self {
        Self {
            first: 0,
            slots: Vec::new(),
        }
    }
}

impl<T: Slot> Window<T> {
    pub(crate) fn get(&self, interval: u32) -> T {
        let index = interval.checked_sub(self.first);
        let slot = index.and_then(|index| self.slots.get(index as usize));
        slot.copied().unwrap_or(T::EMPTY)
    }

    /// With the numbers of the intervals.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, T)> {
        (self.first..).zip(self.slots.iter().copied())
    }

    /// False: there is no room for it.
    #[inline(always)]
    pub(crate) fn add(&mut self, interval: u32, value: T, room: &mut Room) -> bool {
        let slot = self.slot(interval, room);
        slot.map(|slot| slot.merge(value)).is_some()
    }

    /// It is made if it is not there. None: there is no room for it.
    #[inline(always)]
    pub(crate) fn slot(&mut self, interval: u32, room: &mut Room) -> Option<&mut T> {
        let index = interval.wrapping_sub(self.first) as usize;
        if index < self.slots.len() {
            return self.slots.get_mut(index);
        }
        self.new_slot(interval, room)
    }

    #[cold]
    fn new_slot(&mut self, interval: u32, room: &mut Room) -> Option<&mut T> {
        self.cover(interval, room).then_some(())?;
        self.slots.get_mut((interval - self.first) as usize)
    }

    /// Makes a slot for an interval if it has none.
    fn cover(&mut self, interval: u32, room: &mut Room) -> bool {
        let len = self.slots.len();
        if len == 0 {
            self.first = interval;
        }
        if interval < self.first {
            // As far again as there are slots, so that a walk backwards does not move them every time.
            let first = interval.min(self.first.saturating_sub(len as u32));
            let more = (self.first - first) as usize;
            if !room.take(more) {
                return false;
            }
            self.slots.splice(0..0, std::iter::repeat_n(T::EMPTY, more));
            self.first = first;
            return true;
        }
        let wanted = (interval - self.first) as usize + 1;
        if wanted > len {
            if !room.take(wanted - len) {
                return false;
            }
            self.slots.resize(wanted, T::EMPTY);
        }
        true
    }

    /// False: some of it had no room.
    pub(crate) fn merge(&mut self, other: &Self, room: &mut Room) -> bool {
        if other.slots.is_empty() {
            return true;
        }
        let last = other.first + other.slots.len() as u32 - 1;
        if self.cover(other.first, room) && self.cover(last, room) {
            let mine = &mut self.slots[(other.first - self.first) as usize..];
            for (slot, value) in mine.iter_mut().zip(&other.slots) {
                slot.merge(*value);
            }
            return true;
        }
        let mut fits = true;
        for (interval, value) in other.iter() {
            fits &= self.add(interval, value, room);
        }
        fits
    }

    pub(crate) fn multiply(&mut self, factor: f64) {
        for slot in &mut self.slots {
            slot.multiply(factor);
        }
    }

    /// How much room it takes.
    pub(crate) fn points(&self) -> usize {
        self.slots.len()
    }
}

impl Window<Count> {
    /// Counts the spans of a batch that has one group. False: some had no room.
    pub(crate) fn add_all(&mut self, intervals: &[u32], weights: &[f64], room: &mut Room) -> bool {
        let (mut first, mut slots, mut fits) = (self.first, &mut self.slots[..], true);
        for (&interval, &weight) in intervals.iter().zip(weights) {
            if let Some(count) = slots.get_mut(interval.wrapping_sub(first) as usize) {
                count.0 += weight;
            } else {
                fits &= self.add(interval, Count(weight), room);
                (first, slots) = (self.first, &mut self.slots[..]);
            }
        }
        fits
    }
}

/// Windows by power of two: counts by the numbers that `quantile` has, or tiles by octave.
#[derive(Clone, Debug)]
pub(crate) struct Buckets<T> {
    /// Ascending numbers.
    windows: Vec<(u16, Window<T>)>,
    /// A bit for each of the numbers below 64.
    present: u64,
}

impl<T> Default for Buckets<T> {
    fn default() -> Self {
        Self {
            windows: Vec::new(),
            present: 0,
        }
    }
}

impl<T: Slot> Buckets<T> {
    /// It is made if it is not there.
    #[inline(always)]
    pub(crate) fn window(&mut self, number: u16) -> &mut Window<T> {
        if number >= 64 {
            return self.search(number);
        }
        let bit = 1u64 << number;
        let place = (self.present & (bit - 1)).count_ones() as usize;
        if self.present & bit == 0 {
            self.present |= bit;
            self.insert(place, number);
        }
        &mut self.windows[place].1
    }

    /// That of a number below 64, or a neighbor if it is not there.
    #[inline(always)]
    pub(crate) fn common(&self, number: u16) -> Option<&Window<T>> {
        let place = (self.present & ((1 << (number % 64)) - 1)).count_ones();
        self.windows.get(place as usize).map(|(_, window)| window)
    }

    fn search(&mut self, number: u16) -> &mut Window<T> {
        let found = self.windows.binary_search_by_key(&number, |one| one.0);
        let (Ok(place) | Err(place)) = found;
        if found.is_err() {
            self.insert(place, number);
        }
        &mut self.windows[place].1
    }

    #[cold]
    fn insert(&mut self, place: usize, number: u16) {
        self.windows.insert(place, (number, Window::default()));
    }

    pub(crate) fn shifted(&self, shift: Shift) -> Self {
        let windows = self
            .iter()
            .map(|(number, window)| (number, shift.apply(window)));
        Self {
            windows: windows.collect(),
            present: self.present,
        }
    }

    /// From the first interval that any bucket has to the last.
    pub(crate) fn intervals(&self) -> Range<u32> {
        let windows = || self.iter().map(|(_, window)| window);
        let ends = windows().map(|window| window.first + window.slots.len() as u32);
        let first = windows().map(|window| window.first).min();
        first.unwrap_or(0)..ends.max().unwrap_or(0)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u16, &Window<T>)> {
        self.windows
            .iter()
            .map(|(exponent, window)| (*exponent, window))
    }

    pub(crate) fn points(&self) -> usize {
        self.iter().map(|(_, window)| window.points()).sum()
    }
}

impl Buckets<Count> {
    /// False: some of it had no room.
    fn merge(&mut self, other: &Self, room: &mut Room) -> bool {
        let mut fits = true;
        for (exponent, window) in other.iter() {
            fits &= self.window(exponent).merge(window, room);
        }
        fits
    }
}

/// The values of one series, by the function of its query.
#[derive(Clone, Debug)]
pub(crate) enum Points {
    Count(Window<Count>),
    Least(Window<Least>),
    Greatest(Window<Greatest>),
    Total(Window<Total>),
    Buckets(Buckets<Count>),
    Histograms(Histograms),
}

/// What was read of a span.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Reading {
    /// It counts, and has no value.
    Span,
    Number(f64),
    /// Durations of one span or more, for a sum or a mean.
    Nanos {
        sum: i128,
        spans: u64,
    },
    Bucket(u8),
    Step(Step),
}

impl Points {
    /// False: there is no room for it.
    #[inline(always)]
    pub(crate) fn add(
        &mut self,
        interval: u32,
        reading: Reading,
        weight: f64,
        room: &mut Room,
    ) -> bool {
        match (self, reading) {
            (Self::Count(window), _) => window.add(interval, Count(weight), room),
            (Self::Least(window), Reading::Number(value)) => {
                window.add(interval, Least(value), room)
            }
            (Self::Greatest(window), Reading::Number(value)) => {
                window.add(interval, Greatest(value), room)
            }
            (Self::Total(window), Reading::Number(value)) => {
                window.add(interval, Total::of(value, weight), room)
            }
            (Self::Total(window), Reading::Nanos { sum, spans }) => {
                window.add(interval, Total::of_nanos(sum, spans, weight), room)
            }
            (Self::Buckets(buckets), Reading::Bucket(exponent)) => {
                let window = buckets.window(exponent.into());
                window.add(interval, Count(weight), room)
            }
            (Self::Histograms(histograms), Reading::Step(step)) => {
                histograms.add(interval, step, weight, room)
            }
            // A leaf reads what its function takes.
            _ => true,
        }
    }

    /// False: some of it had no room. Points of another function are ignored.
    pub(crate) fn merge(&mut self, other: &Self, room: &mut Room) -> bool {
        // A process of release 0.2 answers with powers of two, whatever it is asked for.
        if let (Self::Histograms(histograms), Self::Buckets(_)) = (&*self, other) {
            *self = Self::Buckets(histograms.powers_of_two());
        }
        match (self, other) {
            (Self::Count(one), Self::Count(other)) => one.merge(other, room),
            (Self::Least(one), Self::Least(other)) => one.merge(other, room),
            (Self::Greatest(one), Self::Greatest(other)) => one.merge(other, room),
            (Self::Total(one), Self::Total(other)) => one.merge(other, room),
            (Self::Buckets(one), Self::Buckets(other)) => one.merge(other, room),
            (Self::Buckets(one), Self::Histograms(other)) => {
                one.merge(&other.powers_of_two(), room)
            }
            (Self::Histograms(one), Self::Histograms(other)) => one.merge(other, room),
            _ => true,
        }
    }

    pub(crate) fn multiply(&mut self, factor: f64) {
        match self {
            Self::Count(window) => window.multiply(factor),
            Self::Least(window) => window.multiply(factor),
            Self::Greatest(window) => window.multiply(factor),
            Self::Total(window) => window.multiply(factor),
            Self::Buckets(buckets) => {
                for (_, window) in &mut buckets.windows {
                    window.multiply(factor);
                }
            }
            Self::Histograms(histograms) => histograms.multiply(factor),
        }
    }

    pub(crate) fn points(&self) -> usize {
        match self {
            Self::Count(window) => window.points(),
            Self::Least(window) => window.points(),
            Self::Greatest(window) => window.points(),
            Self::Total(window) => window.points(),
            Self::Buckets(buckets) => buckets.points(),
            Self::Histograms(histograms) => histograms.points(),
        }
    }

    pub(crate) fn histograms(&self) -> Option<&Histograms> {
        match self {
            Self::Histograms(histograms) => Some(histograms),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_grow_both_ways() {
        let mut room = Room(100);
        let mut window = Window::default();
        for interval in [10, 12, 9, 3, 12, 30] {
            assert!(window.add(interval, Count(1.0), &mut room));
        }
        let found: Vec<_> = (0..40).filter(|&at| window.get(at) != Count(0.0)).collect();
        assert_eq!(found, [3, 9, 10, 12, 30]);
        assert_eq!(window.get(12), Count(2.0));
        assert_eq!(window.points(), 100 - room.0);
    }

    #[test]
    fn windows_stop_at_the_room() {
        let mut room = Room(5);
        let mut window = Window::default();
        assert!(window.add(3, Count(1.0), &mut room));
        assert!(!window.add(100, Count(1.0), &mut room));
        assert!(window.add(7, Count(1.0), &mut room));
        assert!(!window.add(8, Count(1.0), &mut room));
        assert!(window.add(5, Count(1.0), &mut room));
        assert_eq!(window.points(), 5);
    }

    #[test]
    fn sums_keep_small_parts() {
        let mut total = Total::EMPTY;
        for value in [1e16, 1.0, 1.0, -1e16] {
            total.merge(Total::of(value, 1.0));
        }
        assert_eq!(total.sum(), 2.0);
        assert_eq!(total.mean(), 0.5);
        assert!(Total::EMPTY.sum().is_nan());
        assert!(Total::EMPTY.mean().is_nan());
        let mut infinite = Total::of(f64::INFINITY, 1.0);
        infinite.merge(Total::of(1.0, 1.0));
        assert_eq!(infinite.sum(), f64::INFINITY);
    }

    proptest::proptest! {
        #[test]
        fn sums_of_durations_do_not_depend_on_the_split(
            durations in proptest::collection::vec((0..64u32, 0..i64::MAX), 1..300),
            part in 1..50usize,
            weight in proptest::sample::select(vec![1.0, 3.0, 1.5, 10.0]),
        ) {
            let nanos = durations.iter().map(|(shift, any)| i128::from(any >> shift));
            let nanos: Vec<i128> = nanos.collect();
            let in_parts = |size: usize| {
                let mut total = Total::EMPTY;
                for part in nanos.chunks(size) {
                    total.merge(Total::of_nanos(part.iter().sum(), part.len() as u64, weight));
                }
                (total.sum(), total.mean())
            };
            proptest::prop_assert_eq!(in_parts(1), in_parts(part));
            proptest::prop_assert_eq!(in_parts(1), in_parts(nanos.len()));
            let small = nanos[0] % (1 << 53);
            proptest::prop_assert_eq!(Total::of_nanos(small, 1, 1.0).sum(), small as f64 / 1e9);
        }
    }

    #[test]
    fn extremes_skip_what_is_absent() {
        let mut least = Least::EMPTY;
        least.merge(Least(3.0));
        least.merge(Least::EMPTY);
        least.merge(Least(-1.0));
        least.multiply(10.0);
        assert_eq!(least.0, -1.0);
        let mut greatest = Greatest::EMPTY;
        greatest.merge(Greatest(3.0));
        greatest.merge(Greatest(-1.0));
        assert_eq!(greatest.0, 3.0);
    }
}
