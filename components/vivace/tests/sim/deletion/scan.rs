//! Looks for markers and trace IDs in every file and every object, whether or not anything refers to it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::Path;

use bytes::Bytes;
use futures_util::FutureExt as _;
use memchr::memmem;
use vivace_block::BlockMeta;
use vivace_block::keys::{self, BlockObject};
use vivace_block_reader::{OpenBlock, ReadError};
use vivace_pause::never;
use vivace_shards::disk::sim::SimDisk;
use vivace_sidecar::Directory;

use crate::common::Result;

const MARK: &str = ":marker:";
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// What only the span with this number has. It is still recognized if an encoding leaves out the prefix that it shares with another.
pub fn marker(span: usize) -> String {
    format!("{span}{MARK}{span}:")
}

/// The numbers of the spans whose markers these bytes have.
pub fn markers_in(bytes: &[u8]) -> impl Iterator<Item = usize> {
    memmem::find_iter(bytes, MARK).filter_map(|at| {
        let rest = &bytes[at + MARK.len()..];
        let end = rest.iter().take(8).position(|byte| *byte == b':')?;
        str::from_utf8(&rest[..end]).ok()?.parse().ok()
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Medium {
    Disk,
    /// Part of a block that is published, and not replaced.
    LiveBlock,
    /// Part of an upload that never got a meta.
    Orphan,
    OtherObject,
}

/// A file or an object, and what it has.
#[derive(Debug)]
pub struct Place {
    pub name: String,
    pub medium: Medium,
    pub spans: BTreeSet<usize>,
    /// Those of the wanted trace IDs.
    pub ids: BTreeSet<[u8; 16]>,
}

impl Place {
    /// Searches the bytes as they are, and whatever is compressed in them: pages of Parquet, sections of sidecars, records, indexes.
    fn of(name: String, medium: Medium, bytes: &[u8], wanted: &[[u8; 16]]) -> Self {
        let mut place = Self {
            name,
            medium,
            spans: BTreeSet::new(),
            ids: BTreeSet::new(),
        };
        place.search(bytes, wanted);
        // What comes out before an error counts too: a file may be torn, or partly overwritten.
        let (mut plain, mut context) = (Vec::new(), None);
        for at in memmem::find_iter(bytes, &ZSTD_MAGIC) {
            let context = context.get_or_insert_with(zstd::zstd_safe::DCtx::create);
            let _ = context.reset(zstd::zstd_safe::ResetDirective::SessionOnly);
            let frame = zstd::Decoder::with_context(&bytes[at..], context);
            let _ = frame.single_frame().read_to_end(&mut plain);
        }
        if bytes.starts_with(&GZIP_MAGIC) {
            let _ = flate2::read::GzDecoder::new(bytes).read_to_end(&mut plain);
        }
        place.search(&plain, wanted);
        place
    }

    fn search(&mut self, bytes: &[u8], wanted: &[[u8; 16]]) {
        self.spans.extend(markers_in(bytes));
        let is_there = |id: &&[u8; 16]| memmem::find(bytes, &id[..]).is_some();
        self.ids.extend(wanted.iter().filter(is_there));
    }
}

/// All files of a process.
pub fn scan_disk(owner: &str, disk: &SimDisk, wanted: &[[u8; 16]]) -> Vec<Place> {
    let (mut places, mut paths) = (Vec::new(), vec![Path::new("/").to_owned()]);
    while let Some(path) = paths.pop() {
        paths.extend(disk.names(&path).iter().map(|name| path.join(name)));
        if let Some(bytes) = disk.contents(&path) {
            let name = format!("{owner}:{}", path.display());
            places.push(Place::of(name, Medium::Disk, &bytes, wanted));
        }
    }
    places
}

/// All objects. The rows of a block are decoded too, if it has a meta of any state.
pub fn scan_bucket(objects: &BTreeMap<String, Bytes>, wanted: &[[u8; 16]]) -> Result<Vec<Place>> {
    let mut places = Vec::new();
    for (key, bytes) in objects {
        let tenant = key.split('/').next().unwrap_or_default();
        let Some((block, object)) = keys::parse_block_object(tenant, key) else {
            places.push(Place::of(key.clone(), Medium::OtherObject, bytes, wanted));
            continue;
        };
        use BlockObject::{CompactedMeta, Data, FreshMeta, Meta};
        let meta = [CompactedMeta, Meta, FreshMeta]
            .into_iter()
            .find_map(|state| {
                let json = objects.get(&keys::block_object(tenant, block, state))?;
                Some((state, json))
            });
        let medium = match meta {
            None => Medium::Orphan,
            Some((Meta, _)) => Medium::LiveBlock,
            Some(_) => Medium::OtherObject,
        };
        let name = format!("{key} ({:?})", meta.map(|(state, _)| state));
        let mut place = Place::of(name, medium, bytes, wanted);
        if let (Data, Some((_, json))) = (object, meta) {
            let meta = BlockMeta::from_json(json)?;
            let read = async {
                let open = OpenBlock::open(&meta, bytes).await?;
                let mut traces = open.traces(bytes);
                while let Some(trace) = traces.next(never).await? {
                    place.search(trace.as_bytes(), wanted);
                }
                Ok::<_, ReadError>(())
            };
            read.now_or_never().ok_or("reading from memory waits")??;
        }
        places.push(place);
        if let (BlockObject::Sidecar(0), Some((_, json))) = (object, meta)
            && let Ok(Some(directory)) = Directory::parse(bytes, &BlockMeta::from_json(json)?)
        {
            // In an object, checksums interrupt the compressed parts of a section.
            for entry in directory.entries() {
                let stored = match entry.object {
                    0 => Some(directory.inline()),
                    number => objects.get(&keys::block_object(
                        tenant,
                        block,
                        BlockObject::Sidecar(number),
                    )),
                };
                if let Some(Ok(section)) = stored.map(|stored| Directory::section(entry, stored)) {
                    places.push(Place::of(
                        format!("{key}, {} section", entry.id.kind.name()),
                        medium,
                        &section,
                        wanted,
                    ));
                }
            }
        }
    }
    Ok(places)
}
