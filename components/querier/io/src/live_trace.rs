//! A trace in the live data of this process's shards, page by page.

use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::future::try_join_all;
use vivace_boxed::boxed;
use vivace_messages::{FragmentSink, Message, Origin, TraceSourceError, ask_error, lookup_error};
use vivace_model::TraceId;
use vivace_protocol::internal::{ALL_RECORDS, Caller, LiveData, RecordPosition, TracePage};
use vivace_shards::peer::Peers;

/// A trace that shards are asked for.
pub struct LiveTrace<'a> {
    pub shards: &'a Peers<Message>,
    pub caller: &'a Caller,
    pub trace_id: TraceId,
    /// The records that a shard must have before it answers.
    pub known: Option<Arc<LiveData>>,
}

impl LiveTrace<'_> {
    /// Hands over everything that the shards have.
    #[boxed]
    pub async fn scan(&self, sink: &mut dyn FragmentSink) -> Result<(), TraceSourceError> {
        let first = self.pages(ALL_RECORDS).await?;
        for (shard, mut page) in first.into_iter().enumerate() {
            loop {
                sink.take(Origin::Stored, page.fragments).await?;
                let Some(next) = page.next else { break };
                page = self.page(shard, next..=*ALL_RECORDS.end()).await?;
            }
        }
        Ok(())
    }

    /// The first page of each shard among some records.
    pub(crate) async fn pages(
        &self,
        records: RangeInclusive<RecordPosition>,
    ) -> Result<Vec<TracePage>, TraceSourceError> {
        let asked = (0..self.shards.count()).map(|shard| self.page(shard, records.clone()));
        try_join_all(asked).await
    }

    async fn page(
        &self,
        shard: usize,
        records: RangeInclusive<RecordPosition>,
    ) -> Result<TracePage, TraceSourceError> {
        let found = self.shards.ask(shard, |reply| Message::FindTrace {
            caller: self.caller.clone(),
            trace_id: self.trace_id,
            known: self.known.clone(),
            records,
            reply,
        });
        let found = found.await.map_err(ask_error)?;
        found.map_err(|error| lookup_error(&error))
    }
}
