//! Assigns spans and other owners to series, and series to pages.

use foldhash::HashMap;

use crate::projection::limits::PAGE_OWNERS;

/// The owners of one service that are sorted together, and whose columns are left out together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Group(u32);

impl Group {
    const ORDINARY: u32 = 3;

    /// Roots, errors and server spans each make one range of bytes, or nearly.
    #[inline]
    pub fn of_span(is_root: bool, is_error: bool, kind: u64, service: u32) -> Self {
        /// By OTLP's code: server, consumer and client come first.
        const KIND_ORDER: [u32; 6] = [5, 4, 0, 2, 3, 1];
        let class = if is_root {
            u32::from(is_error)
        } else {
            Self::ORDINARY - u32::from(is_error)
        };
        Self(class << 20 | KIND_ORDER.get(kind as usize).unwrap_or(&KIND_ORDER[0]) << 16 | service)
    }

    pub fn of_table(service: u32) -> Self {
        Self(service)
    }

    pub fn has_roots(self) -> bool {
        self.0 >> 20 < 2
    }

    /// Whether it has roots, errors, or a table that they refer to. Queries ask for these most.
    pub fn is_preferred(self) -> bool {
        self.0 >> 20 < Self::ORDINARY
    }
}

/// A group, and the number of a span name or `OTHER_NAMES`.
pub(super) type Series = (Group, u32);

pub(super) const OTHER_NAMES: u32 = u32::MAX;

/// Where some owners go.
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub group: Group,
    pub page: u32,
    /// The position of the first in the page.
    pub first: u32,
}

/// The pages of one level, numbered in the order in which they began.
#[derive(Default)]
pub(super) struct Pages {
    /// With the number of owners in each.
    pub all: Vec<(Series, u32)>,
    /// The last page of each series.
    pub open: HashMap<Series, u32>,
}

impl Pages {
    /// Takes as many of the first owners as fit into the series' page.
    pub fn place<'o>(&mut self, series: Series, owners: &mut &'o [u32]) -> (Position, &'o [u32]) {
        let page = self.open.entry(series).or_insert(u32::MAX);
        if self
            .all
            .get(*page as usize)
            .is_none_or(|(_, count)| *count == PAGE_OWNERS)
        {
            *page = self.all.len() as u32;
            self.all.push((series, 0));
        }
        let count = &mut self.all[*page as usize].1;
        let (position, taken);
        (taken, *owners) = owners.split_at(owners.len().min((PAGE_OWNERS - *count) as usize));
        (position, *count) = (
            Position {
                group: series.0,
                page: *page,
                first: *count,
            },
            *count + taken.len() as u32,
        );
        (position, taken)
    }

    pub fn sorted(&self) -> SortedPages {
        let mut order: Vec<usize> = (0..self.all.len()).collect();
        order.sort_by_key(|page| self.all[*page].0);
        let mut sorted = SortedPages {
            numbers: vec![0; order.len()],
            ..SortedPages::default()
        };
        let mut total = 0;
        for (number, page) in (0..).zip(order) {
            let ((group, _), owners) = self.all[page];
            sorted.numbers[page] = number;
            sorted.groups.push(group);
            sorted.owners.push(owners);
            sorted.firsts.push(total);
            total += owners;
        }
        sorted
    }
}

/// The pages of one level in their stored order.
#[derive(Default)]
pub(super) struct SortedPages {
    /// The stored number of each page, by the builder's.
    pub numbers: Vec<u32>,
    pub groups: Vec<Group>,
    pub owners: Vec<u32>,
    /// The owners before each page.
    pub firsts: Vec<u32>,
}
