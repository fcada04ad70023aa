//! A stable sort that is compiled once, for lists of blocks, tenants, findings and the like.
//!
//! rustc compiles the standard library's sorts again for every element type and closure, in every crate. These methods sort
//! indices in one shared function instead. They allocate, and call the comparison through a pointer, so spans, rows and trace IDs
//! keep the standard sorts.

use std::cmp::Ordering;

/// The stable sorts of slices, in the same order and with little code for each use.
pub trait ColdSort<T> {
    fn cold_sort(&mut self)
    where
        T: Ord;

    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    fn cold_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> ColdSort<T> for [T] {
    fn cold_sort(&mut self)
    where
        T: Ord,
    {
        self.cold_sort_by(T::cmp);
    }

    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let swaps = sorting_swaps(self.len(), &|one, other| compare(&self[one], &self[other]));
        for (position, &other) in swaps.iter().enumerate() {
            self.swap(position, other);
        }
    }

    fn cold_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.cold_sort_by(|one, other| key(one).cmp(&key(other)));
    }
}

/// For each position in turn, the position to swap it with. Empty if the items are sorted already.
#[inline(never)]
fn sorting_swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..len).all(|position| compare(position - 1, position).is_le()) {
        return Vec::new();
    }
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|&one, &other| compare(one, other));
    for position in 0..len {
        // The swap of an earlier position has moved that position's item away. Each swap is followed at most once.
        let mut source = order[position];
        while source < position {
            source = order[source];
        }
        order[position] = source;
    }
    order
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_order_is_that_of_the_stable_sort(keys in vec(0..20u8, 0..200)) {
            let items: Vec<(u8, usize)> = keys.into_iter().zip(0..).collect();
            let (mut expected, mut by_key, mut whole) = (items.clone(), items.clone(), items);
            expected.sort_by_key(|item| item.0);
            by_key.cold_sort_by_key(|item| item.0);
            whole.cold_sort();
            prop_assert_eq!(&by_key, &expected);
            prop_assert_eq!(&whole, &expected);
        }
    }

    #[test]
    fn a_million_items_in_one_cycle_take_linear_time_to_move() {
        for shift in [1, 999_999] {
            let mut items: Vec<u32> = (0..1_000_000).collect();
            items.rotate_left(shift);
            items.cold_sort();
            assert!(items.into_iter().eq(0..1_000_000));
        }
    }
}
