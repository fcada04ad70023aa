//! What tells the series of a rollup apart.

use vivace_columns::{Column, Level};
use vivace_traceql::Intrinsic;

/// A set of the dimensions that a rollup may lack. Every rollup has kind, status, and whether a span lasts 0 ns, 1 ns or longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dimensions(pub(super) u8);

impl Dimensions {
    pub const NONE: Self = Self(0);
    pub const SERVICE: Self = Self(1);
    pub const NAME: Self = Self(2);
    pub const VERSION: Self = Self(4);
    pub const ROUTE: Self = Self(8);
    /// Whether `nestedSetParent` is -1.
    pub const ROOT: Self = Self(16);
    /// The sampling weight.
    pub const WEIGHT: Self = Self(32);
    pub(super) const ALL: Self = Self(63);

    /// Those with string values, in the order of `Series::texts`.
    pub(super) const TEXTS: [Self; 4] = [Self::SERVICE, Self::NAME, Self::VERSION, Self::ROUTE];

    /// What a rollup needs to stand in for a column. None: no rollup can.
    pub fn of_column(column: &Column) -> Option<Self> {
        match column {
            Column::Intrinsic(Intrinsic::Kind | Intrinsic::Status | Intrinsic::Duration) => {
                Some(Self::NONE)
            }
            Column::Intrinsic(Intrinsic::NestedSetParent) => Some(Self::ROOT),
            _ => {
                let mut texts = text_columns().into_iter().zip(Self::TEXTS);
                texts.find_map(|(text, dimension)| (text == *column).then_some(dimension))
            }
        }
    }

    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    #[must_use]
    pub fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(super) fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

/// The columns of `Dimensions::TEXTS`.
pub(super) fn text_columns() -> [Column; 4] {
    [
        Column::Attribute(Level::Resource, "service.name".into()),
        Column::Intrinsic(Intrinsic::Name),
        Column::Attribute(Level::Resource, "service.version".into()),
        Column::Attribute(Level::Span, "http.route".into()),
    ]
}

/// The values of all dimensions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Series {
    /// 0: nil. Otherwise one more than the index in the dimension's dictionary.
    pub texts: [u16; 4],
    pub kind: u8,
    pub status: u8,
    pub is_root: bool,
    /// Nanoseconds, capped at 2. Histograms skip shorter spans.
    pub duration: u8,
    /// The bits of an f64.
    pub weight: u64,
}

impl Series {
    /// Resets the dimensions that are not in the set.
    #[inline]
    pub fn restricted_to(mut self, dimensions: Dimensions) -> Self {
        for (text, dimension) in self.texts.iter_mut().zip(Dimensions::TEXTS) {
            *text *= u16::from(dimensions.contains(dimension));
        }
        self.is_root &= dimensions.contains(Dimensions::ROOT);
        if !dimensions.contains(Dimensions::WEIGHT) {
            self.weight = 1f64.to_bits();
        }
        self
    }
}
