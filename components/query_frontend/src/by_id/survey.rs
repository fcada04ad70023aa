//! The first pass of a lookup. It keeps a small trace in memory, and of a large one only a stub of each span.

use vivace_messages::{fragment_bytes, no_memory_for_trace};
use vivace_protocol::trace::Fragment;
use vivace_shards::memory::{Charge, Kind, charge};

use super::held::Held;
use super::scan::Receiver;
use super::stub::{Rank, Stub, describe};
use crate::jobs::QuerySource;
use crate::params::TraceByIdParams;
use crate::prune::Looks;
use crate::source::TraceSourceError;
use crate::trace_filter::SpanIds;

pub struct Survey<'a> {
    /// None: the trace is too large for it.
    pub held: Option<Held>,
    /// None: the trace is held, or the lookup fails.
    hold_bytes: Option<u64>,
    pub stubs: Stubs<'a>,
    /// Of all pieces that count.
    pub inspected_bytes: u64,
    pending_bytes: u64,
}

/// Stubs of spans, not deduplicated.
pub struct Stubs<'a> {
    params: &'a TraceByIdParams,
    /// Of a lookup with a filter.
    source: Option<&'a dyn QuerySource>,
    looks: Option<Looks<'a>>,
    pub all: Vec<Stub>,
    pub memory: Charge,
}

impl<'a> Survey<'a> {
    pub fn new(
        params: &'a TraceByIdParams,
        source: Option<&'a dyn QuerySource>,
        looks: Option<Looks<'a>>,
        hold_bytes: Option<u64>,
    ) -> Self {
        Self {
            held: Some(Held::new()),
            hold_bytes,
            stubs: Stubs {
                params,
                source,
                looks,
                all: Vec::new(),
                memory: charge(0, Kind::Lookup),
            },
            inspected_bytes: 0,
            pending_bytes: 0,
        }
    }
}

impl Receiver for Survey<'_> {
    async fn add(&mut self, rank: Rank, fragments: Vec<Fragment>) -> Result<(), TraceSourceError> {
        if fragments.is_empty() {
            return Ok(());
        }
        let bytes: u64 = fragments.iter().map(fragment_bytes).sum();
        match rank {
            Rank::PendingOutline => self.pending_bytes += bytes,
            _ => self.inspected_bytes += bytes,
        }
        let Some(held) = &mut self.held else {
            return self.stubs.add(rank, &fragments).await;
        };
        let charged = held.push(rank, fragments);
        let Some(most) = self.hold_bytes else {
            return charged;
        };
        if let Some(held) = self
            .held
            .take_if(|held| charged.is_err() || held.bytes() > most)
        {
            for (rank, fragments) in &held.pieces {
                self.stubs.add(*rank, fragments).await?;
            }
        }
        Ok(())
    }

    fn settle(&mut self, has_visible: bool) {
        if let Some(held) = &mut self.held {
            held.settle(has_visible);
        }
        self.inspected_bytes += std::mem::take(&mut self.pending_bytes) * u64::from(has_visible);
        self.stubs.all.retain_mut(|stub| {
            let is_pending = stub.rank == Rank::PendingOutline;
            if is_pending {
                stub.rank = Rank::Outline;
            }
            has_visible || !is_pending
        });
    }
}

impl Stubs<'_> {
    /// Describes a trace that is in memory. The filter sees all of it at once: it may ask for a span's relatives.
    pub async fn add_whole(
        &mut self,
        held: &Held,
        merged: &[Fragment],
    ) -> Result<(), TraceSourceError> {
        let matching = self.matching(merged).await?;
        for (rank, fragments) in &held.pieces {
            self.describe(*rank, fragments, &matching).await?;
        }
        Ok(())
    }

    async fn add(&mut self, rank: Rank, fragments: &[Fragment]) -> Result<(), TraceSourceError> {
        let matching = self.matching(fragments).await?;
        self.describe(rank, fragments, &matching).await
    }

    async fn matching(&self, fragments: &[Fragment]) -> Result<SpanIds, TraceSourceError> {
        match (&self.params.filter, self.source) {
            (Some(filter), Some(source)) if !fragments.is_empty() => {
                let found = source.matching_spans(&filter.query, self.params.trace_id, fragments);
                Ok(found.await?.into_iter().map(u64::from_be_bytes).collect())
            }
            _ => Ok(SpanIds::new()),
        }
    }

    async fn describe(
        &mut self,
        rank: Rank,
        fragments: &[Fragment],
        matching: &SpanIds,
    ) -> Result<(), TraceSourceError> {
        let more: usize = fragments.iter().map(|fragment| fragment.rows.len()).sum();
        if self.all.len() + more > self.all.capacity() {
            let more = more.max(self.all.len() / 4);
            let bytes = (self.all.len() + more) * size_of::<Stub>();
            let charged = self.memory.try_resize(bytes as u64);
            charged.map_err(no_memory_for_trace)?;
            self.all.reserve_exact(more);
        }
        for fragment in fragments {
            describe(fragment, rank, matching, self.looks.as_ref(), &mut self.all).await;
            vivace_shards::breathe().await;
        }
        Ok(())
    }
}
