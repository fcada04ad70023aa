//! What the bucket of a simulated world has in the end.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt as _;
use vivace_block::BlockMeta;
use vivace_block::bloom::BloomShard;
use vivace_block::keys::{self, BlockObject};
use vivace_block_reader::{OpenBlock, ReadError};
use vivace_model::TraceId;
use vivace_pause::never;
use vivace_storage::sim::SimStore;

use super::common::{Result, hex};
use super::load::Spans;
use super::world::World;

pub const TENANT: &str = "single-tenant";

/// What the bucket has after everything has settled: whole blocks, nothing else, and each acknowledged span once.
pub fn every_span_is_in_one_block(world: &World, store: &SimStore) -> Result {
    let stored = spans_of_blocks(store, &world.sent(), &world.acknowledged())?;
    if let Some((trace, span)) = stored.iter().find(|one| !(world.kept.is_kept)(&one.0)) {
        return Err(format!("span {span} of trace {trace} has expired, and is still there").into());
    }
    let left = world.files("/data/wal/blocks");
    if !left.is_empty() {
        return Err(format!("local blocks are left: {left:?}").into());
    }
    Ok(())
}

/// Deletes the uploads that never got a meta, as retention does after a day.
pub fn remove_orphans(store: &SimStore) {
    let objects = store.objects();
    let parsed = || {
        objects
            .keys()
            .filter_map(|key| Some((key, keys::parse_block_object(TENANT, key)?)))
    };
    let is_meta = |object| {
        matches!(
            object,
            BlockObject::Meta | BlockObject::FreshMeta | BlockObject::CompactedMeta
        )
    };
    let blocks: BTreeSet<_> = parsed()
        .filter(|(_, (_, object))| is_meta(*object))
        .map(|(_, (block, _))| block)
        .collect();
    for (key, _) in parsed().filter(|(_, (block, _))| !blocks.contains(block)) {
        store.remove(key);
    }
}

/// Publishes all fresh blocks, as any builder or worker does after a day.
pub fn publish_abandoned(store: &SimStore) {
    for (key, bytes) in store.objects() {
        if let Some(folder) = key.strip_suffix(keys::FRESH_META) {
            store.insert(&format!("{folder}{}", keys::META), bytes);
        }
    }
}

/// Trace and span ids of all blocks, which are whole, have none of these spans twice, and all that were acknowledged.
pub fn spans_of_blocks(
    store: &SimStore,
    sent: &Spans,
    acknowledged: &Spans,
) -> Result<BTreeSet<(String, String)>> {
    let mut blocks: BTreeMap<_, BTreeMap<BlockObject, bytes::Bytes>> = BTreeMap::new();
    for (key, bytes) in store.objects() {
        let Some((block, object)) = keys::parse_block_object(TENANT, &key) else {
            continue;
        };
        blocks.entry(block).or_default().insert(object, bytes);
    }
    blocks.retain(|_, objects| !objects.contains_key(&BlockObject::CompactedMeta));
    let mut stored: BTreeSet<(String, String)> = BTreeSet::new();
    for (block, objects) in &blocks {
        for object in [BlockObject::Meta, BlockObject::Data, BlockObject::Bloom(0)] {
            if !objects.contains_key(&object) {
                return Err(
                    format!("block {block} is an orphan: it has {:?}", objects.keys()).into(),
                );
            }
        }
        let meta = vivace_block::BlockMeta::from_json(&objects[&BlockObject::Meta])?;
        if meta.total_records > 1 && !objects.contains_key(&BlockObject::Index) {
            return Err(format!("block {block} has several row groups and no index").into());
        }
        for span in spans_of_block(objects, sent)? {
            if !stored.insert(span.clone()) {
                return Err(format!("span {span:?} is in two blocks").into());
            }
        }
    }
    for (trace, spans) in acknowledged {
        for span in spans {
            if !stored.contains(&(trace.clone(), span.clone())) {
                return Err(format!("span {span} of trace {trace} is in no block").into());
            }
        }
    }
    Ok(stored)
}

/// Trace and span ids of those traces that a block has, in hex.
fn spans_of_block(
    objects: &BTreeMap<BlockObject, bytes::Bytes>,
    traces: &Spans,
) -> Result<Vec<(String, String)>> {
    let meta = BlockMeta::from_json(&objects[&BlockObject::Meta])?;
    let bloom = BloomShard::parse(objects[&BlockObject::Bloom(0)].clone())?;
    let data = objects[&BlockObject::Data].clone();
    let read = async {
        let open = OpenBlock::open(&meta, &data).await?;
        let mut spans = Vec::new();
        for trace in traces.keys() {
            let Ok(id) = TraceId::from_hex(trace) else {
                continue;
            };
            if !bloom.contains(id) {
                continue;
            }
            let Some(found) = open.find_trace(id, &data, never).await? else {
                continue;
            };
            let view = found.batch.view();
            for row in 0..view.span_count() {
                spans.push((trace.clone(), hex(&view.span(row).span_id().0)));
            }
        }
        Ok::<_, ReadError>(spans)
    };
    Ok(read.now_or_never().ok_or("reading from memory waits")??)
}
