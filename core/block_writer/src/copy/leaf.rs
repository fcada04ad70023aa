//! A leaf that is filled from columns of other blocks.

use std::ops::Range;

use vivace_block::schema::{self, AttributeLeaf, Column as Meaning, Logical, Physical};
use vivace_block_reader::Column;

use super::gather::Gather;
use super::pages::{Page, Piece};
use super::places::Places;
use super::values::Copies;
use crate::EncodeError;
use crate::column::{
    Booleans, ByteArrays, CopiedTexts, Doubles, Finished, Integers, Layout, Leaf, Numbered,
    Numbers, PageEnd, Presence, Values as _,
};

use crate::limits::UNITS_AT_ONCE;

/// In a leaf below its group a value is there or not.
const THERE: u8 = 1;

/// A leaf by the type of its values.
pub(super) enum CopiedLeaf {
    Texts(Filled<CopiedTexts>),
    Bytes(Filled<ByteArrays>),
    I32(Filled<Numbers<i32>>),
    U32(Filled<Numbers<u32>>),
    U64(Filled<Numbers<u64>>),
    Integers(Filled<Integers>),
    Numbered(Filled<Numbered>),
    Doubles(Filled<Doubles>),
    Booleans(Filled<Booleans>),
}

macro_rules! each {
    ($leaf:expr, $filled:ident => $what:expr) => {
        match $leaf {
            CopiedLeaf::Texts($filled) => $what,
            CopiedLeaf::Bytes($filled) => $what,
            CopiedLeaf::I32($filled) => $what,
            CopiedLeaf::U32($filled) => $what,
            CopiedLeaf::U64($filled) => $what,
            CopiedLeaf::Integers($filled) => $what,
            CopiedLeaf::Numbered($filled) => $what,
            CopiedLeaf::Doubles($filled) => $what,
            CopiedLeaf::Booleans($filled) => $what,
        }
    };
}

/// Whether each owner of the group has a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeated {
    Once,
    Optional,
    Several,
}

pub(super) struct Filled<V> {
    leaf: Leaf<V>,
    repeated: Repeated,
    presence: Presence,
}

impl CopiedLeaf {
    /// The leaf at a position of the schema, in a group of some level. Encodings are those that spans are written with.
    pub(super) fn new(position: usize, leaf: &schema::Leaf, level: u8) -> Self {
        let repeated = match (leaf.max_def > level, leaf.max_rep > level) {
            (false, _) => Repeated::Once,
            (true, false) => Repeated::Optional,
            (true, true) => Repeated::Several,
        };
        macro_rules! filled {
            ($values:expr) => {
                Filled {
                    leaf: Leaf::new(position, $values),
                    repeated,
                    presence: Presence::default(),
                }
            };
        }
        let is_blob = leaf.unbounded
            || matches!(
                leaf.column,
                Meaning::Attribute(_, AttributeLeaf::Unsupported)
            );
        match (leaf.column, leaf.physical, leaf.logical) {
            (Meaning::TraceId | Meaning::TraceIdText, ..) => {
                Self::Bytes(filled!(ByteArrays::sharing_prefixes()))
            }
            (
                Meaning::SpanId
                | Meaning::ParentSpanId
                | Meaning::LinkTraceId
                | Meaning::LinkSpanId,
                ..,
            ) => Self::Bytes(filled!(ByteArrays::of_ids())),
            (Meaning::Kind | Meaning::StatusCode, ..) => Self::Numbered(filled!(Numbered::new())),
            (
                Meaning::ParentId
                | Meaning::NestedSetLeft
                | Meaning::NestedSetRight
                | Meaning::ChildCount
                | Meaning::ScopeSpanCount,
                ..,
            ) => Self::I32(filled!(Numbers::new(Layout::Split))),
            (_, Physical::ByteArray, _) if is_blob => Self::Bytes(filled!(ByteArrays::new())),
            (_, Physical::ByteArray, _) => Self::Texts(filled!(CopiedTexts::default())),
            (_, Physical::Int32, Logical::Unsigned(_)) => {
                Self::U32(filled!(Numbers::new(Layout::Split)))
            }
            (_, Physical::Int32, _) => Self::I32(filled!(Numbers::new(Layout::Plain))),
            (_, Physical::Int64, Logical::Unsigned(_)) => {
                Self::U64(filled!(Numbers::new(Layout::Split)))
            }
            (_, Physical::Int64, _) => Self::Integers(filled!(Integers::new())),
            (_, Physical::Double, _) => Self::Doubles(filled!(Doubles::new())),
            (_, Physical::Boolean, _) => Self::Booleans(filled!(Booleans::new())),
        }
    }

    /// Whether its values decide where pages end.
    pub(super) fn is_heavy(&self) -> bool {
        matches!(self, Self::Bytes(filled) if filled.repeated != Repeated::Once)
    }

    /// Adds what pages get, and ends those that are full. `columns` by source.
    pub(super) async fn copy(
        &mut self,
        pages: &mut [Page],
        gather: Option<&Gather>,
        columns: &[Option<Column>],
        end: &mut PageEnd<'_, '_>,
    ) -> Result<(), EncodeError> {
        match gather.filter(|_| columns.iter().any(Option::is_some)) {
            Some(gather) => each!(self, filled => filled.gather(pages, gather, columns, end).await),
            None => each!(self, filled => filled.copy(pages, columns, end).await),
        }
    }

    pub(super) async fn end_page(
        &mut self,
        page: &mut Page,
        end: &mut PageEnd<'_, '_>,
    ) -> Result<(), EncodeError> {
        each!(self, filled => filled.end_page(page, end).await)
    }

    pub(super) async fn take(
        &mut self,
        end: &mut PageEnd<'_, '_>,
    ) -> Result<Finished, EncodeError> {
        each!(self, filled => filled.leaf.take(end).await)
    }

    pub(super) fn dictionary_bytes(&self) -> u64 {
        match self {
            Self::Texts(filled) => filled.leaf.values.kept_bytes() as u64,
            _ => 0,
        }
    }

    pub(super) fn kept_bytes(&self) -> usize {
        each!(self, filled => filled.leaf.kept_bytes())
    }
}

impl<V: Copies> Filled<V> {
    async fn copy(
        &mut self,
        pages: &mut [Page],
        columns: &[Option<Column>],
        end: &mut PageEnd<'_, '_>,
    ) -> Result<(), EncodeError> {
        let mut sources = Vec::with_capacity(columns.len());
        for (number, column) in columns.iter().enumerate() {
            if let Some(column) = column {
                self.leaf.values.begin(number, column);
            }
            sources.push(
                column
                    .as_ref()
                    .map(|column| Places::new(column, self.repeated)),
            );
        }
        let has_values = sources.iter().any(Option::is_some);
        for page in pages {
            let pieces = if has_values { &page.pieces[..] } else { &[] };
            if V::ARE_TEXTS {
                for pieces in pieces.chunks(UNITS_AT_ONCE) {
                    for piece in pieces {
                        if let Some(places) = &sources[piece.source] {
                            let values = self.values_of(places, piece);
                            let texts = &mut self.leaf.values;
                            texts.expect(piece.source, places.column, values);
                        }
                    }
                    end.pause.now().await;
                }
                self.leaf.values.look_up(end.pause).await;
            }
            let mut slots = page.old_slots;
            for pieces in pieces.chunks(UNITS_AT_ONCE) {
                for piece in pieces {
                    if let Some(places) = &sources[piece.source] {
                        self.add(places, piece, slots);
                    }
                    slots += piece.slots.len();
                }
                end.pause.now().await;
            }
            if page.is_full {
                self.end_page(page, end).await?;
            }
        }
        Ok(())
    }

    /// As `copy`, by index.
    async fn gather(
        &mut self,
        pages: &mut [Page],
        gather: &Gather,
        columns: &[Option<Column>],
        end: &mut PageEnd<'_, '_>,
    ) -> Result<(), EncodeError> {
        let values = &mut self.leaf.values;
        let mut all =
            Vec::with_capacity(columns.iter().flatten().map(|one| one.values.len()).sum());
        for (source, column) in columns.iter().enumerate() {
            if let Some(column) = column {
                values.begin(source, column);
                values.expect(source, column, 0..column.values.len());
                values.look_up(end.pause).await;
                values.list(source, column, &mut all);
                end.pause.now().await;
            }
        }
        let starts = (self.repeated != Repeated::Once).then(|| gather.starts(columns));
        for (page, taken) in pages.iter_mut().zip(&gather.pages) {
            match &starts {
                None => self.leaf.values.gather(&all, &taken.owners),
                Some(starts) => {
                    let indexes = taken.values(starts, page.old_slots, &mut self.presence);
                    self.leaf.values.gather(&all, &indexes);
                }
            }
            end.pause.now().await;
            if page.is_full {
                self.end_page(page, end).await?;
            }
        }
        Ok(())
    }

    /// Where the values of a piece are among those of its column.
    #[inline]
    fn values_of(&self, places: &Places<'_>, piece: &Piece) -> Range<usize> {
        match self.repeated {
            Repeated::Once => piece.owners.start as usize..piece.owners.end as usize,
            _ => places.of(&piece.slots),
        }
    }

    /// `slots` are in the page before the piece.
    #[inline]
    fn add(&mut self, places: &Places<'_>, piece: &Piece, slots: usize) {
        let (column, values) = (places.column, self.values_of(places, piece));
        if self.repeated == Repeated::Once {
            return self.leaf.values.copy(piece.source, column, values);
        }
        if !values.is_empty() {
            self.presence.fill_up(slots);
            let range = piece.slots.start as usize..piece.slots.end as usize;
            self.presence.extend(&column.presence[range]);
            if !column.more.is_empty() {
                self.presence
                    .extend_more(slots, column.more_of(&piece.slots));
            }
            self.leaf.values.copy(piece.source, column, values);
        }
    }

    async fn end_page(
        &mut self,
        page: &mut Page,
        end: &mut PageEnd<'_, '_>,
    ) -> Result<(), EncodeError> {
        end.rows = page.rows;
        if self.repeated == Repeated::Once {
            return self.leaf.end_page(&mut page.levels, end).await;
        }
        self.presence.fill_up(page.levels.len());
        let below = self
            .presence
            .below(THERE, self.repeated == Repeated::Several);
        let ended = self.leaf.end_page_below(&mut page.levels, below, end).await;
        self.presence.clear();
        ended
    }
}
