//! The lists of a row, and which of them a leaf stands in.

use vivace_block::WellKnown;
use vivace_block::dedicated::Scope;
use vivace_block::schema::{AttributeOwner, Column};

use crate::open::{OldColumn, Part};

/// A list of the tree, or what a row has once. Its levels, repetition and definition alike, are the same number in every
/// format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    Row,
    Stats,
    Resources,
    Scopes,
    Spans,
    Events,
    Links,
    Attributes(AttributeOwner),
}

impl Group {
    /// Each behind the one that holds it.
    pub const ALL: [Self; 12] = [
        Self::Row,
        Self::Stats,
        Self::Resources,
        Self::Attributes(AttributeOwner::Resource),
        Self::Scopes,
        Self::Attributes(AttributeOwner::Scope),
        Self::Spans,
        Self::Attributes(AttributeOwner::Span),
        Self::Events,
        Self::Attributes(AttributeOwner::Event),
        Self::Links,
        Self::Attributes(AttributeOwner::Link),
    ];

    /// Its number in [`Group::ALL`].
    pub(crate) fn place(self) -> usize {
        let place = Self::ALL.iter().position(|one| *one == self);
        place.unwrap_or_default()
    }

    /// The group that a leaf stands in directly. Lists of values are none.
    pub fn of(column: Column) -> Self {
        match column {
            Column::TraceId
            | Column::TraceIdText
            | Column::TraceStartUnixNano
            | Column::TraceEndUnixNano
            | Column::TraceDurationNano
            | Column::RootServiceName
            | Column::RootSpanName => Self::Row,
            Column::StatsServiceName | Column::StatsSpanCount | Column::StatsErrorCount => {
                Self::Stats
            }
            Column::Attribute(owner, _) => Self::Attributes(owner),
            Column::Dedicated(slot) => match slot.scope {
                Scope::Resource => Self::Resources,
                Scope::Span => Self::Spans,
                Scope::Event => Self::Events,
            },
            Column::WellKnown(known) if WellKnown::OF_SPAN.contains(&known) => Self::Spans,
            Column::WellKnown(_) | Column::ResourceDroppedAttributes => Self::Resources,
            Column::ScopeName
            | Column::ScopeVersion
            | Column::ScopeDroppedAttributes
            | Column::ScopeSpanCount => Self::Scopes,
            Column::EventTimeSinceStartNano
            | Column::EventName
            | Column::EventDroppedAttributes => Self::Events,
            Column::LinkTraceId
            | Column::LinkSpanId
            | Column::LinkTraceState
            | Column::LinkDroppedAttributes => Self::Links,
            Column::SpanId
            | Column::ParentSpanId
            | Column::ParentId
            | Column::NestedSetLeft
            | Column::NestedSetRight
            | Column::ChildCount
            | Column::SpanName
            | Column::Kind
            | Column::TraceState
            | Column::SpanStartUnixNano
            | Column::SpanDurationNano
            | Column::StatusCode
            | Column::StatusMessage
            | Column::SpanDroppedAttributes
            | Column::DroppedEvents
            | Column::DroppedLinks
            | Column::StartTimeRounded(_) => Self::Spans,
        }
    }

    /// The group that holds what has these attributes.
    pub(crate) fn with(owner: AttributeOwner) -> Self {
        match owner {
            AttributeOwner::Resource => Self::Resources,
            AttributeOwner::Scope => Self::Scopes,
            AttributeOwner::Span => Self::Spans,
            AttributeOwner::Event => Self::Events,
            AttributeOwner::Link => Self::Links,
        }
    }

    pub fn level(self) -> u8 {
        match self {
            Self::Row => 0,
            Self::Stats | Self::Resources => 1,
            Self::Scopes => 2,
            Self::Spans => 3,
            Self::Events | Self::Links => 4,
            Self::Attributes(owner) => Self::with(owner).level() + 1,
        }
    }

    /// The group one level above.
    pub(crate) fn parent(self) -> Option<Self> {
        match self {
            Self::Row => None,
            Self::Stats | Self::Resources => Some(Self::Row),
            Self::Scopes => Some(Self::Resources),
            Self::Spans => Some(Self::Scopes),
            Self::Events | Self::Links => Some(Self::Spans),
            Self::Attributes(owner) => Some(Self::with(owner)),
        }
    }

    /// Whether `self` is `other` or hangs below it.
    pub(super) fn is_within(self, other: Self) -> bool {
        let mut group = Some(self);
        while let Some(this) = group {
            if this == other {
                return true;
            }
            group = this.parent();
        }
        false
    }
}

impl Part {
    pub(crate) fn group(self) -> Group {
        match self {
            Self::Column(column) => Group::of(column),
            Self::Old(OldColumn::ValueArray(owner) | OldColumn::ValueKvList(owner)) => {
                Group::Attributes(owner)
            }
            Self::Old(OldColumn::EventTimeUnixNano) => Group::Events,
            Self::Old(OldColumn::EventAttributeValue) => Group::Attributes(AttributeOwner::Event),
            Self::Old(OldColumn::Links) => Group::Spans,
        }
    }
}
