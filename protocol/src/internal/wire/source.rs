//! Version 1 of what jobs look at. Batches and metas of blocks have versions of their own: they travel as they are stored.

use std::sync::Arc;

use bytes::Bytes;
use rkyv::vec::ArchivedVec;
use rkyv::{Archive, Serialize};
use vivace_block::BlockMeta;
use vivace_model::{SpanBatch, TraceId};
use vivace_traceql::wire::Damage;

use crate::internal::Source;

#[derive(Archive, Serialize)]
pub(super) enum SourceForm {
    Live(Vec<Bytes>),
    Block {
        /// JSON.
        meta: Bytes,
        part: u32,
        parts: u32,
    },
    Traces {
        ids: Vec<[u8; 16]>,
        live: Vec<Bytes>,
        /// Each as JSON.
        blocks: Vec<Bytes>,
    },
    /// Releases that don't know this variant or a later one refuse it. None may be larger than the others.
    Slice {
        meta: Bytes,
        part: u32,
        parts: u32,
        /// First and last ID of each.
        ranges: Vec<([u8; 16], [u8; 16])>,
    },
    Ids(Box<IdsForm>),
    SortKeys {
        meta: Bytes,
        part: u32,
        parts: u32,
    },
}

#[derive(Archive, Serialize)]
pub(super) struct IdsForm {
    first: [u8; 16],
    last: [u8; 16],
    /// Each as JSON.
    blocks: Vec<Bytes>,
    others: Vec<[u8; 16]>,
    most: u32,
}

impl From<&Source> for SourceForm {
    fn from(source: &Source) -> Self {
        let bytes = |batch: &SpanBatch| batch.as_bytes().clone();
        match source {
            Source::Live(batches) => Self::Live(batches.iter().map(bytes).collect()),
            Source::Block { meta, part, parts } => Self::Block {
                meta: meta.to_json(),
                part: *part,
                parts: *parts,
            },
            Source::SortKeys { meta, part, parts } => Self::SortKeys {
                meta: meta.to_json(),
                part: *part,
                parts: *parts,
            },
            Source::Traces { ids, live, blocks } => Self::Traces {
                ids: ids.iter().map(|id| id.0).collect(),
                live: live.iter().map(bytes).collect(),
                blocks: blocks.iter().map(|meta| meta.to_json()).collect(),
            },
            Source::Slice {
                meta,
                part,
                parts,
                ranges,
            } => Self::Slice {
                meta: meta.to_json(),
                part: *part,
                parts: *parts,
                ranges: ranges
                    .iter()
                    .map(|ids| (ids.start().0, ids.end().0))
                    .collect(),
            },
            Source::Ids {
                range,
                blocks,
                others,
                most,
            } => Self::Ids(Box::new(IdsForm {
                first: range.start().0,
                last: range.end().0,
                blocks: blocks.iter().map(|meta| meta.to_json()).collect(),
                others: others.iter().map(|id| id.0).collect(),
                most: *most,
            })),
        }
    }
}

impl ArchivedSourceForm {
    /// `message` is the one that it lies in.
    pub(super) fn read(&self, message: &Bytes) -> Result<Source, Damage> {
        Ok(match self {
            Self::Live(batches) => Source::Live(read_batches(batches, message)?),
            Self::Block { meta, part, parts } => {
                let (part, parts) = read_part(part.to_native(), parts.to_native())?;
                let meta = Arc::new(read_meta(meta)?);
                Source::Block { meta, part, parts }
            }
            Self::SortKeys { meta, part, parts } => {
                let (part, parts) = read_part(part.to_native(), parts.to_native())?;
                let meta = Arc::new(read_meta(meta)?);
                Source::SortKeys { meta, part, parts }
            }
            Self::Traces { ids, live, blocks } => Source::Traces {
                ids: ids.iter().map(|id| TraceId(*id)).collect(),
                live: read_batches(live, message)?.into(),
                blocks: read_metas(blocks)?.into(),
            },
            Self::Slice {
                meta,
                part,
                parts,
                ranges,
            } => {
                let (part, parts) = read_part(part.to_native(), parts.to_native())?;
                let ranges = ranges.iter().map(|ids| TraceId(ids.0)..=TraceId(ids.1));
                Source::Slice {
                    meta: Arc::new(read_meta(meta)?),
                    part,
                    parts,
                    ranges: ranges.collect(),
                }
            }
            Self::Ids(form) => Source::Ids {
                range: TraceId(form.first)..=TraceId(form.last),
                blocks: read_metas(&form.blocks)?.into(),
                others: form.others.iter().map(|id| TraceId(*id)).collect(),
                most: form.most.to_native(),
            },
        })
    }
}

fn read_part(part: u32, parts: u32) -> Result<(u32, u32), Damage> {
    match part < parts {
        true => Ok((part, parts)),
        false => Err(Damage("block part out of range")),
    }
}

pub(super) fn read_batches(
    batches: &ArchivedVec<ArchivedVec<u8>>,
    message: &Bytes,
) -> Result<Vec<SpanBatch>, Damage> {
    let batches = batches.iter().map(|bytes| {
        let batch = SpanBatch::verify(message.slice_ref(bytes));
        batch.map_err(|_| Damage("invalid span batch"))
    });
    batches.collect()
}

fn read_meta(json: &[u8]) -> Result<BlockMeta, Damage> {
    BlockMeta::from_json(json).map_err(|_| Damage("invalid block meta"))
}

fn read_metas(blocks: &ArchivedVec<ArchivedVec<u8>>) -> Result<Vec<Arc<BlockMeta>>, Damage> {
    let mut metas: Vec<Arc<BlockMeta>> = Vec::with_capacity(blocks.len());
    for json in blocks.iter() {
        let mut meta = read_meta(json)?;
        if let Some(last) = metas.last() {
            meta.share_columns(last);
        }
        metas.push(Arc::new(meta));
    }
    Ok(metas)
}
