//! Series and cells while a block is read, and how they are kept within their limits.

use foldhash::{HashMap, HashSet};
use vivace_pause::Pause;

use super::cells::{CellTable, Key};
use super::limits::{CELLS, FINE_CELLS, SERIES, TEXT_BYTES};
use super::series::{Dimensions, Series};

/// Dimensions in the order in which they are given up.
const EXPENDABLE: [Dimensions; 5] = [
    Dimensions::VERSION,
    Dimensions::ROUTE,
    Dimensions::WEIGHT,
    Dimensions::NAME,
    Dimensions::SERVICE,
];

/// The distinct values of a dimension.
#[derive(Default)]
pub(super) struct Texts {
    codes: HashMap<Box<[u8]>, u16>,
    bytes: usize,
}

impl Texts {
    /// From 1 on. None: a limit is reached.
    pub fn code(&mut self, text: &[u8]) -> Option<u16> {
        if let Some(&code) = self.codes.get(text) {
            return Some(code);
        }
        if self.codes.len() >= SERIES || self.bytes + text.len() > TEXT_BYTES {
            return None;
        }
        self.bytes += text.len();
        let code = self.codes.len() as u16 + 1;
        self.codes.insert(text.into(), code);
        Some(code)
    }

    /// By code.
    pub fn all(&self) -> Vec<&[u8]> {
        let mut all = vec![&[][..]; self.codes.len()];
        for (text, &code) in &self.codes {
            all[usize::from(code) - 1] = text;
        }
        all
    }
}

pub(super) struct Table {
    pub dimensions: Dimensions,
    pub texts: [Texts; 4],
    pub series: Vec<Series>,
    numbers: HashMap<Series, u16>,
    pub cells: CellTable,
    /// The same spans for the fine tiers. None: they do not fit at any resolution.
    pub fine: Option<CellTable>,
    pub spans: u64,
    /// The earliest and the latest start of a span.
    pub starts: (u64, u64),
}

impl Table {
    pub fn new() -> Self {
        Self {
            dimensions: Dimensions::ALL,
            texts: Default::default(),
            series: Vec::new(),
            numbers: HashMap::default(),
            cells: CellTable::default(),
            fine: Some(CellTable::fine()),
            spans: 0,
            starts: (u64::MAX, 0),
        }
    }

    /// Whether `make_room` has to come before the next `add`.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.series.len() >= SERIES
            || self.cells.len() >= CELLS
            || self
                .fine
                .as_ref()
                .is_some_and(|fine| fine.len() >= FINE_CELLS)
    }

    #[inline]
    pub fn add(&mut self, series: Series, start: u64, duration: u64, row: u32) {
        let series = self.number_of(series);
        self.cells.add_span(series, start, duration, row);
        if let Some(fine) = &mut self.fine {
            fine.add_span(series, start, duration, row);
        }
        self.spans += 1;
        self.starts = (self.starts.0.min(start), self.starts.1.max(start));
    }

    #[inline]
    fn number_of(&mut self, series: Series) -> u16 {
        let series = series.restricted_to(self.dimensions);
        *self.numbers.entry(series).or_insert_with(|| {
            self.series.push(series);
            self.series.len() as u16 - 1
        })
    }

    /// Gives up detail until the table is not full. None: there is none left to give up.
    pub async fn make_room(&mut self, pause: Pause) -> Option<()> {
        while self.series.len() >= SERIES {
            // If no dimension helps alone, some vary together.
            let mut present = EXPENDABLE.into_iter();
            let first = present.find(|dimension| self.dimensions.contains(*dimension));
            let dimension = self.that_leaves(&EXPENDABLE, SERIES / 2).or(first)?;
            self.drop_dimension(dimension, pause).await;
        }
        while self.cells.len() >= CELLS {
            match self.that_leaves(&EXPENDABLE[..2], self.series.len() * 3 / 4) {
                Some(dimension) => self.drop_dimension(dimension, pause).await,
                None => self.cells.coarsen(pause).await?,
            }
        }
        while let Some(fine) = self.fine.as_mut().filter(|fine| fine.len() >= FINE_CELLS) {
            if fine.coarsen(pause).await.is_none() {
                self.fine = None;
            }
        }
        Some(())
    }

    /// The first of some dimensions without which there are at most so many series.
    fn that_leaves(&self, candidates: &[Dimensions], at_most: usize) -> Option<Dimensions> {
        candidates.iter().copied().find(|&dimension| {
            let rest = self.dimensions.without(dimension);
            let series = self.series.iter().map(|series| series.restricted_to(rest));
            rest != self.dimensions && series.collect::<HashSet<_>>().len() <= at_most
        })
    }

    pub async fn drop_dimension(&mut self, dropped: Dimensions, pause: Pause) {
        if !self.dimensions.contains(dropped) {
            return;
        }
        self.dimensions = self.dimensions.without(dropped);
        for (texts, dimension) in self.texts.iter_mut().zip(Dimensions::TEXTS) {
            if dimension == dropped {
                *texts = Texts::default();
            }
        }
        self.numbers.clear();
        let before = std::mem::take(&mut self.series).into_iter();
        let numbers: Vec<u16> = before.map(|series| self.number_of(series)).collect();
        let change = |key: &mut Key| key.series = numbers[usize::from(key.series)];
        for cells in std::iter::once(&mut self.cells).chain(&mut self.fine) {
            cells.regroup(change, pause).await;
        }
    }

    pub fn memory_bytes(&self) -> usize {
        const TEXT_OVERHEAD: usize = 64;
        let texts = self.texts.iter();
        let texts = texts.map(|texts| texts.bytes + texts.codes.len() * TEXT_OVERHEAD);
        // The encoder sorts a word for each cell.
        let tables = std::iter::once(&self.cells).chain(&self.fine);
        let tables = tables.map(|cells| cells.memory_bytes() + cells.len() * size_of::<u64>());
        tables.sum::<usize>() + self.series.len() * 4 * size_of::<Series>() + texts.sum::<usize>()
    }
}
