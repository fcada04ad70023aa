//! What a comparison with a number lets through, by value: neither integers nor doubles are rounded to the other type.

use std::cmp::Ordering;

use vivace_traceql::Compare;
use vivace_traceql::fold::int_with_float;

use crate::required::Needle;

/// Integers and doubles from a first to a last one, or all others.
#[derive(Clone, Copy, Debug)]
pub struct Numbers {
    ints: (i64, i64),
    floats: (f64, f64),
    are_others: bool,
}

/// Numbers of a type in their order.
trait Ordered: Copy + PartialOrd {
    const FIRST: Self;
    const LAST: Self;
    fn previous(self) -> Option<Self>;
    fn next(self) -> Option<Self>;
}

impl Ordered for i64 {
    const FIRST: Self = Self::MIN;
    const LAST: Self = Self::MAX;

    fn previous(self) -> Option<Self> {
        self.checked_sub(1)
    }

    fn next(self) -> Option<Self> {
        self.checked_add(1)
    }
}

impl Ordered for f64 {
    const FIRST: Self = Self::NEG_INFINITY;
    const LAST: Self = Self::INFINITY;

    fn previous(self) -> Option<Self> {
        (self > Self::FIRST).then(|| self.next_down())
    }

    fn next(self) -> Option<Self> {
        (self < Self::LAST).then(|| self.next_up())
    }
}

/// The last number of a type that is not above a value, and the first that is not below it: twice the same if the type has the value.
type Around<T> = (Option<T>, Option<T>);

/// From the first number that passes to the last; the wrong way round if none does.
fn passing<T: Ordered>(op: Compare, (below, above): Around<T>) -> (T, T) {
    let is_exact = below.is_some() && below == above;
    let range = match op {
        Compare::Equal | Compare::NotEqual => below.filter(|_| is_exact).zip(above),
        Compare::Less if is_exact => Some(T::FIRST).zip(below.and_then(T::previous)),
        Compare::Less | Compare::LessEqual => Some(T::FIRST).zip(below),
        Compare::Greater if is_exact => above.and_then(T::next).zip(Some(T::LAST)),
        Compare::Greater | Compare::GreaterEqual => above.zip(Some(T::LAST)),
        Compare::Regex | Compare::NotRegex => None,
    };
    range.unwrap_or((T::LAST, T::FIRST))
}

impl Numbers {
    fn new(op: Compare, ints: Around<i64>, floats: Around<f64>) -> Self {
        Self {
            ints: passing(op, ints),
            floats: passing(op, floats),
            are_others: op == Compare::NotEqual,
        }
    }

    /// Those that stand in a relation to an integer.
    pub fn of_int(op: Compare, literal: i64) -> Self {
        let near = literal as f64;
        let floats = match int_with_float(literal, near) {
            Some(Ordering::Less) => (near.previous(), Some(near)),
            Some(Ordering::Greater) => (Some(near), near.next()),
            _ => (Some(near), Some(near)),
        };
        Self::new(op, (Some(literal), Some(literal)), floats)
    }

    /// Those that stand in a relation to a double; NaN only differs.
    pub fn of_float(op: Compare, literal: f64) -> Self {
        /// 2^63, the least double above all integers.
        const END: f64 = 9_223_372_036_854_775_808.0;
        if literal.is_nan() {
            return Self::new(op, (None, None), (None, None));
        }
        // Conversions stop at the ends.
        let ints = (
            (literal >= -END).then(|| literal.floor() as i64),
            (literal < END).then(|| literal.ceil() as i64),
        );
        Self::new(op, ints, (Some(literal), Some(literal)))
    }

    #[inline]
    pub fn has_int(&self, value: i64) -> bool {
        (self.ints.0 <= value && value <= self.ints.1) != self.are_others
    }

    /// Whether `has_int` is `outcome` for some integer from `min` to `max`.
    pub fn has_outcome_between(&self, outcome: bool, min: i64, max: i64) -> bool {
        let (first, last) = self.ints;
        match outcome != self.are_others {
            true => first.max(min) <= last.min(max),
            false => first > last || min < first || last < max,
        }
    }

    /// The bits of the first integer, and how many more follow it, with the least one behind the greatest. None: there is none.
    pub fn of_ints(&self) -> Option<(u64, u64)> {
        let (first, last) = self.ints;
        match (first <= last, self.are_others) {
            (true, false) => Some((first.cast_unsigned(), last.abs_diff(first))),
            (true, true) => Some((
                last.wrapping_add(1).cast_unsigned(),
                (!last.abs_diff(first)).checked_sub(1)?,
            )),
            (false, true) => Some((0, u64::MAX)),
            (false, false) => None,
        }
    }

    #[inline]
    pub fn has_float(&self, value: f64) -> bool {
        (self.floats.0 <= value && value <= self.floats.1) != self.are_others
    }

    /// The only number among them, if there is one.
    pub fn only(&self) -> Option<Needle> {
        let (ints, floats) = (self.ints, self.floats);
        match self.are_others {
            false if ints.0 == ints.1 && floats.0 >= floats.1 => Some(Needle::Int(ints.0)),
            false if ints.0 > ints.1 && floats.0 == floats.1 => Some(Needle::Float(floats.0)),
            _ => None,
        }
    }

    /// Doubles between which all of them lie once they are rounded. None: they are all others, or there are none.
    pub fn bounds(&self) -> Option<(f64, f64)> {
        let ints = (self.ints.0 <= self.ints.1).then_some((self.ints.0 as f64, self.ints.1 as f64));
        let floats = (self.floats.0 <= self.floats.1).then_some(self.floats);
        let both = ints.into_iter().chain(floats);
        let bounds = both.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)));
        bounds.filter(|_| !self.are_others)
    }

    /// Whether -1 is the greatest integer among them.
    pub fn end_below_0(&self) -> bool {
        !self.are_others && self.ints.0 <= -1 && self.ints.1 == -1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::holds;

    const OPS: [Compare; 6] = [
        Compare::Equal,
        Compare::NotEqual,
        Compare::Less,
        Compare::LessEqual,
        Compare::Greater,
        Compare::GreaterEqual,
    ];

    /// Around 0, where doubles become sparser than integers, and at the ends.
    fn ints() -> Vec<i64> {
        let near = |place: i64| (-3..=3).filter_map(move |step: i64| place.checked_add(step));
        let places = [
            0,
            5,
            1 << 53,
            -(1 << 53),
            (1 << 62) + 512,
            i64::MAX,
            i64::MIN,
        ];
        places.into_iter().flat_map(near).collect()
    }

    fn floats() -> Vec<f64> {
        let near = |int: i64| {
            let float = int as f64;
            [float.next_down(), float, float.next_up(), float + 0.5]
        };
        let special = [
            f64::NAN,
            f64::INFINITY,
            f64::NEG_INFINITY,
            -0.0,
            f64::MAX,
            1e300,
        ];
        let all = ints().into_iter().flat_map(near);
        all.chain(special).collect()
    }

    #[test]
    fn ranges_say_what_comparing_says() {
        for op in OPS {
            for literal in ints() {
                let numbers = Numbers::of_int(op, literal);
                for value in ints() {
                    let expected = holds(op, Some(value.cmp(&literal)));
                    assert_eq!(numbers.has_int(value), expected, "{value} {op:?} {literal}");
                }
                for value in floats() {
                    let ordering = int_with_float(literal, value).map(Ordering::reverse);
                    let expected = holds(op, ordering);
                    assert_eq!(
                        numbers.has_float(value),
                        expected,
                        "{value} {op:?} {literal}"
                    );
                }
            }
            for literal in floats() {
                let numbers = Numbers::of_float(op, literal);
                for value in ints() {
                    let expected = holds(op, int_with_float(value, literal));
                    assert_eq!(numbers.has_int(value), expected, "{value} {op:?} {literal}");
                }
                for value in floats() {
                    let expected = holds(op, value.partial_cmp(&literal));
                    assert_eq!(
                        numbers.has_float(value),
                        expected,
                        "{value} {op:?} {literal}"
                    );
                }
            }
        }
    }

    #[test]
    fn only_roots_have_negative_parents() {
        let is = |op, literal| Numbers::of_int(op, literal).end_below_0();
        assert!(is(Compare::Less, 0) && is(Compare::Equal, -1) && is(Compare::LessEqual, -1));
        assert!(!is(Compare::Less, 1) && !is(Compare::Equal, -2) && !is(Compare::NotEqual, 0));
        assert!(Numbers::of_float(Compare::Less, -0.5).end_below_0());
    }
}
