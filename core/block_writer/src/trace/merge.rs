//! All batches at once, trace by trace.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::ops::Range;

use vivace_model::TraceId;

use super::source::Source;

/// Rows of one trace in one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fragment {
    pub(crate) batch: u32,
    pub(crate) rows: Range<usize>,
}

/// Traces of a batch that are read in one go.
const AT_ONCE: usize = 8;

/// The next trace of each batch, the least id first; of equal ids the earlier batch first.
pub(crate) struct Merge {
    next: BinaryHeap<Reverse<(TraceId, u32)>>,
    /// By batch.
    heads: Vec<Head>,
}

/// The next traces of a batch. By the time that it is its turn again, the batch itself has left the CPU's caches.
#[derive(Default)]
struct Head {
    /// The number of the next trace in the batch, and its first row.
    run: u32,
    start: u32,
    runs: u32,
    /// By number modulo `AT_ONCE`: id, and where its rows end.
    read: [(TraceId, u32); AT_ONCE],
}

impl Head {
    fn new(source: &Source<'_>, runs: &Range<usize>) -> Self {
        let first = runs.clone().next();
        let mut head = Self {
            run: runs.start as u32,
            start: first.map_or(0, |run| source.view.trace_run(run).1.start as u32),
            runs: runs.end as u32,
            ..Self::default()
        };
        head.read_ahead(source);
        head
    }

    fn read_ahead(&mut self, source: &Source<'_>) {
        let (run, runs) = (self.run as usize, self.runs as usize);
        for (read, run) in self.read[run % AT_ONCE..].iter_mut().zip(run..runs) {
            let (id, rows) = source.view.trace_run(run);
            *read = (id, rows.end as u32);
        }
    }

    /// Of the next trace.
    fn id(&mut self, source: &Source<'_>) -> Option<TraceId> {
        let run = self.run as usize;
        if run.is_multiple_of(AT_ONCE) {
            self.read_ahead(source);
        }
        (self.run < self.runs).then(|| self.read[run % AT_ONCE].0)
    }

    /// Goes past the next trace.
    fn rows(&mut self) -> Range<usize> {
        let end = self.read[self.run as usize % AT_ONCE].1;
        self.run += 1;
        std::mem::replace(&mut self.start, end) as usize..end as usize
    }
}

impl Merge {
    /// `runs`: by batch, the numbers of the traces that are taken.
    pub(crate) fn new(sources: &[Source<'_>], runs: &[Range<usize>]) -> Self {
        let heads = sources
            .iter()
            .zip(runs)
            .map(|(source, runs)| Head::new(source, runs));
        let mut heads: Vec<Head> = heads.collect();
        let firsts = heads.iter_mut().zip(sources).zip(0..);
        let firsts =
            firsts.filter_map(|((head, source), batch)| Some(Reverse((head.id(source)?, batch))));
        Self {
            next: firsts.collect(),
            heads,
        }
    }

    /// The next trace; `fragments` becomes what there is of it, by batch.
    pub(crate) fn next(
        &mut self,
        sources: &[Source<'_>],
        fragments: &mut Vec<Fragment>,
    ) -> Option<TraceId> {
        fragments.clear();
        let id = self.next.peek()?.0.0;
        while let Some(mut top) = self.next.peek_mut()
            && top.0.0 == id
        {
            let batch = top.0.1;
            let head = &mut self.heads[batch as usize];
            fragments.push(Fragment {
                batch,
                rows: head.rows(),
            });
            match head.id(&sources[batch as usize]) {
                Some(next) => top.0.0 = next,
                None => drop(PeekMut::pop(top)),
            }
        }
        Some(id)
    }
}
