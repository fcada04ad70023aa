//! A value of the baseline with the same value of the observed traces.

use std::ops::{AddAssign, Div, Mul};

use crate::sums::Sum;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sides<T> {
    pub baseline: T,
    pub observed: T,
}

impl<T> Sides<T> {
    pub fn new(baseline: T, observed: T) -> Self {
        Self { baseline, observed }
    }

    pub fn as_ref(&self) -> Sides<&T> {
        Sides::new(&self.baseline, &self.observed)
    }

    pub(crate) fn as_mut(&mut self) -> Sides<&mut T> {
        Sides::new(&mut self.baseline, &mut self.observed)
    }

    pub(crate) fn side_mut(&mut self, is_observed: bool) -> &mut T {
        match is_observed {
            true => &mut self.observed,
            false => &mut self.baseline,
        }
    }

    /// The baseline comes first.
    pub fn iter(&self) -> std::array::IntoIter<&T, 2> {
        [&self.baseline, &self.observed].into_iter()
    }

    pub fn map<U>(self, mut convert: impl FnMut(T) -> U) -> Sides<U> {
        Sides::new(convert(self.baseline), convert(self.observed))
    }

    /// Combines each side with the same side of other values.
    pub(crate) fn zip<U, V>(self, other: Sides<U>, mut combine: impl FnMut(T, U) -> V) -> Sides<V> {
        let baseline = combine(self.baseline, other.baseline);
        Sides::new(baseline, combine(self.observed, other.observed))
    }

    pub(crate) fn swapped(self) -> Self {
        Self::new(self.observed, self.baseline)
    }
}

impl<T> Sides<Option<T>> {
    pub(crate) fn both(self) -> Option<Sides<T>> {
        Some(Sides::new(self.baseline?, self.observed?))
    }
}

impl<V> Sides<Option<&V>> {
    /// Returns a part of the values, or its default for a side that has none.
    pub(crate) fn get<T: Default>(self, part: impl Fn(&V) -> T) -> Sides<T> {
        self.map(|side| side.map(&part).unwrap_or_default())
    }
}

impl Sides<f64> {
    pub(crate) fn growth(self) -> f64 {
        self.observed - self.baseline
    }

    /// Returns the logarithm of the factor by which it has grown. The `offset` keeps a baseline near 0 from making that huge.
    pub(crate) fn shift(self, offset: f64) -> f64 {
        ((offset + self.observed) / (offset + self.baseline)).ln()
    }

    pub(crate) fn sum(self) -> f64 {
        self.baseline + self.observed
    }

    pub(crate) fn min(self) -> f64 {
        self.baseline.min(self.observed)
    }
}

impl<'s, T> IntoIterator for &'s Sides<T> {
    type Item = &'s T;
    type IntoIter = std::array::IntoIter<&'s T, 2>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T: Sum> Sum for Sides<T> {
    fn add(&mut self, other: &Self) {
        self.baseline.add(&other.baseline);
        self.observed.add(&other.observed);
    }
}

impl AddAssign for Sides<f64> {
    fn add_assign(&mut self, other: Self) {
        *self = self.zip(other, |own, other| own + other);
    }
}

impl Mul<f64> for Sides<f64> {
    type Output = Self;

    fn mul(self, factor: f64) -> Self {
        self.map(|value| value * factor)
    }
}

impl Div<f64> for Sides<f64> {
    type Output = Self;

    fn div(self, divisor: f64) -> Self {
        self.map(|value| value / divisor)
    }
}
