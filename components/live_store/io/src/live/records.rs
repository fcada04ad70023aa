//! The live store's way to the log: replay at start, and reading back what it no longer holds.

use std::any::Any;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_block_builder::BlockBuilder;
use vivace_ingest_log::{Error as LogError, Handle as Log, IngestLogReader, LogEntry};
use vivace_live_store::{BoxError, RecordReader, RecordSource, RunRecord};

/// Reads records by their offsets.
pub struct LogReader(pub Log);

impl RecordReader for LogReader {
    fn read(
        &self,
        partition: u32,
        offset: u64,
    ) -> LocalBoxFuture<'_, Result<Option<Bytes>, BoxError>> {
        async move {
            match self.0.read_one(partition, offset).await {
                Ok(entry) => Ok(Some(entry.payload)),
                Err(LogError::NotFound { .. }) => Ok(None),
                Err(error) => Err(error.into()),
            }
        }
        .boxed_local()
    }

    fn read_all<'a>(
        &'a self,
        partition: u32,
        records: &'a [RunRecord],
    ) -> LocalBoxFuture<'a, Result<Vec<Option<Bytes>>, BoxError>> {
        async move {
            let from = records.first().map_or(0, |first| first.offset);
            let reader = self.0.read(partition, from)?;
            let mut reader = reader.expecting(RunRecord::total(records));
            let (mut payloads, mut last) = (Vec::new(), None::<LogEntry>);
            for record in records {
                while last.as_ref().is_none_or(|last| last.offset < record.offset) {
                    match reader.next().await? {
                        Some(entry) => last = Some(entry),
                        None => break,
                    }
                }
                let entry = last.take_if(|last| last.offset == record.offset);
                payloads.push(entry.map(|entry| Bytes::copy_from_slice(&entry.payload)));
            }
            Ok(payloads)
        }
        .boxed_local()
    }

    fn hold(&self, partition: u32, from: u64) -> Box<dyn Any> {
        let reader = self.0.read(partition, from).ok();
        Box::new(reader.map(|reader| reader.hold()))
    }
}

/// All records of a partition from some offset on, until its end at this moment. The block builder is told of each. Empty ones had spans beyond
/// the limits of their tenant only.
pub struct LogRecords {
    pub reader: IngestLogReader,
    pub partition: u32,
    pub blocks: Option<BlockBuilder>,
}

impl RecordSource for LogRecords {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, BoxError> {
        while let Some(entry) = self.reader.next().await? {
            let bytes = entry.payload.len() as u64;
            if let Some(blocks) = &self.blocks {
                blocks.observe(self.partition, entry.offset, bytes);
            }
            if bytes > 0 {
                return Ok(Some((entry.offset, entry.payload)));
            }
        }
        Ok(None)
    }
}
