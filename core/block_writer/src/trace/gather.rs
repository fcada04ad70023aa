//! The spans of a trace, each once, sorted.

use vivace_model::Identity;

use super::merge::Fragment;
use super::source::Source;

/// A span where it lies, with what it is sorted by.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Placed {
    pub(crate) start: u64,
    /// Big-endian, so that the order is that of bytes.
    pub(crate) id: u64,
    pub(crate) kind: i32,
    pub(crate) batch: u32,
    pub(crate) row: u32,
}

/// The spans of the current trace; used again for every trace.
#[derive(Default)]
pub(crate) struct Gathered {
    /// By `Identity::order`.
    pub(crate) spans: Vec<Placed>,
    /// Ids with places in `spans`, by both.
    pub(crate) by_id: Vec<(u64, u32)>,
    doubles: Vec<u32>,
    /// IDs that spans of several kinds have, ascending.
    shared: Vec<u64>,
}

impl Gathered {
    /// Collects a trace and returns how many spans were there already.
    pub(crate) fn collect(&mut self, sources: &[Source<'_>], fragments: &[Fragment]) -> u64 {
        self.spans.clear();
        for Fragment { batch, rows } in fragments {
            let view = sources[*batch as usize].view;
            let (starts, ids, kinds) = (view.start_unix_nanos(), view.span_ids(), view.kinds());
            self.spans.extend(rows.clone().map(|row| Placed {
                start: starts.get(row),
                id: u64::from_be_bytes(ids.get(row)),
                kind: kinds.get(row),
                batch: *batch,
                row: row as u32,
            }));
        }
        self.arrange(&|span| {
            let view = sources[span.batch as usize].view;
            view.identity(span.row as usize)
        })
    }

    /// Sorts the spans, which may be in any order, and returns how many were there already. Of duplicates that of the earliest batch stays.
    pub(crate) fn arrange(&mut self, identity: &dyn Fn(&Placed) -> Identity) -> u64 {
        let key = |span: &Placed| (span.start, span.id, span.kind);
        if !self.spans.is_sorted_by_key(key) {
            self.spans
                .sort_unstable_by_key(|span| (key(span), span.batch, span.row));
        }
        self.index();
        self.shared.clear();
        if !self.by_id.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return 0;
        }
        self.find_doubles(identity);
        self.remove_doubles();
        for alike in (self.spans).chunk_by_mut(|a, b| (a.start, a.id) == (b.start, b.id)) {
            alike.sort_by_cached_key(|span| identity(span).order());
        }
        self.index();
        self.doubles.len() as u64
    }

    /// Whether all spans with this id are of one kind.
    pub(crate) fn is_alone(&self, id: [u8; 8]) -> bool {
        self.shared.binary_search(&u64::from_be_bytes(id)).is_err()
    }

    fn index(&mut self) {
        self.by_id.clear();
        let ids = self.spans.iter().enumerate();
        self.by_id
            .extend(ids.map(|(place, span)| (span.id, place as u32)));
        if !self.by_id.is_sorted() {
            self.by_id.sort_unstable();
        }
    }

    fn find_doubles(&mut self, identity: &dyn Fn(&Placed) -> Identity) {
        self.doubles.clear();
        let mut places: Vec<(Identity, u32)> = Vec::new();
        for same in self.by_id.chunk_by(|a, b| a.0 == b.0) {
            if same.len() == 1 {
                continue;
            }
            let of = |&(_, place): &(u64, u32)| (identity(&self.spans[place as usize]), place);
            places.clear();
            places.extend(same.iter().map(of));
            places.sort_unstable();
            if places[0].0.kind != places[places.len() - 1].0.kind {
                self.shared.push(same[0].0);
            }
            for equal in places.chunk_by(|a, b| a.0 == b.0) {
                self.doubles.extend(equal[1..].iter().map(|one| one.1));
            }
        }
        self.doubles.sort_unstable();
    }

    fn remove_doubles(&mut self) {
        let mut doubles = self.doubles.iter().peekable();
        let mut place = 0;
        self.spans.retain(|_| {
            let double = doubles.next_if(|double| **double == place).is_some();
            place += 1;
            !double
        });
    }
}
