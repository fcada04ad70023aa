//! `sidecar-0`: a header, the directory of sections, a checksum of both, and the inline sections. Integers are little-endian.

use bytes::{Buf as _, BufMut as _, Bytes};
use vivace_block::BlockMeta;
use xxhash_rust::xxh64::xxh64;

use crate::limits::{HEAD_BYTES, SECTION_BYTES, SECTIONS};
use crate::pages::stored_bytes;
use crate::section::{Damaged, Kind, SectionId};

const MAGIC: &[u8; 4] = b"VVSC";
const FORMAT: u32 = 1;
const IDENTITY_BYTES: usize = 36;
/// Magic, format, identity, row groups, sections.
const HEADER_BYTES: usize = 8 + IDENTITY_BYTES + 8;
const ENTRY_BYTES: usize = 32;

/// Ties a sidecar to one `data.parquet`, using only fields that every version of Tempo keeps in metas and tenant indexes.
pub(crate) fn identity(meta: &BlockMeta) -> [u8; IDENTITY_BYTES] {
    let mut identity = [0; IDENTITY_BYTES];
    let mut out = &mut identity[..];
    out.put_slice(meta.block_id.as_bytes());
    out.put_u64_le(meta.size);
    out.put_u64_le(meta.total_objects);
    out.put_u32_le(meta.footer_size);
    identity
}

/// Where a section is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: SectionId,
    /// The `n` of `sidecar-<n>`.
    pub object: u32,
    /// In the object; in object 0, counted from the end of the directory.
    pub offset: u64,
    /// Without page checksums.
    pub length: u64,
    pub(crate) hash: u64,
}

/// A parsed `sidecar-0`.
#[derive(Debug)]
pub struct Directory {
    row_groups: u32,
    /// Sorted by ID.
    entries: Vec<Entry>,
    inline: Bytes,
}

/// `entries` are sorted by ID, and within the limits.
pub(crate) fn encode(meta: &BlockMeta, row_groups: u32, entries: &[Entry], inline: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(HEADER_BYTES + entries.len() * ENTRY_BYTES + 8 + inline.len());
    out.put_slice(MAGIC);
    out.put_u32_le(FORMAT);
    out.put_slice(&identity(meta));
    out.put_u32_le(row_groups);
    out.put_u32_le(entries.len() as u32);
    for entry in entries {
        out.put_u16_le(entry.id.kind.0);
        out.put_u16_le(entry.id.version);
        out.put_u32_le(entry.id.index);
        out.put_u32_le(entry.object);
        out.put_u64_le(entry.offset);
        out.put_u32_le(entry.length as u32);
        out.put_u64_le(entry.hash);
    }
    out.put_u64_le(xxh64(&out, 0));
    out.put_slice(inline);
    out.into()
}

impl Directory {
    /// Parses the `sidecar-0` of a block. None: it has a later format.
    pub fn parse(head: &[u8], meta: &BlockMeta) -> Result<Option<Self>, Damaged> {
        const TRUNCATED: Damaged = Damaged("directory is truncated");
        if head.len() > HEAD_BYTES {
            return Err(Damaged("directory exceeds the size limit"));
        }
        let mut header = head.get(..HEADER_BYTES).ok_or(TRUNCATED)?;
        if !header.starts_with(MAGIC) {
            return Err(Damaged("not a sidecar: wrong magic number"));
        }
        header.advance(MAGIC.len());
        if header.get_u32_le() != FORMAT {
            return Ok(None);
        }
        let (block, mut counts) = header.split_at(IDENTITY_BYTES);
        let (row_groups, count) = (counts.get_u32_le(), counts.get_u32_le() as usize);
        if count > SECTIONS {
            return Err(Damaged("directory exceeds the section limit"));
        }
        let length = HEADER_BYTES + count * ENTRY_BYTES;
        let (directory, rest) = head.split_at_checked(length).ok_or(TRUNCATED)?;
        let (checksum, inline) = rest.split_first_chunk().ok_or(TRUNCATED)?;
        if u64::from_le_bytes(*checksum) != xxh64(directory, 0) {
            return Err(Damaged("directory checksum mismatch"));
        }
        if block != identity(meta) {
            return Err(Damaged("sidecar belongs to another block"));
        }
        let (entries, _) = directory[HEADER_BYTES..].as_chunks::<ENTRY_BYTES>();
        let entries: Vec<Entry> = entries.iter().map(|entry| parse_entry(entry)).collect();
        let is_valid = |entry: &Entry| {
            let end = entry.offset.checked_add(stored_bytes(entry.length));
            entry.length <= SECTION_BYTES as u64 && end.is_some()
        };
        if !entries.iter().all(is_valid) || !entries.is_sorted_by(|a, b| a.id < b.id) {
            return Err(Damaged("directory has an invalid entry"));
        }
        Ok(Some(Self {
            row_groups,
            entries,
            inline: Bytes::copy_from_slice(inline),
        }))
    }

    /// Row groups of the block.
    pub fn row_groups(&self) -> u32 {
        self.row_groups
    }

    /// All sections, sorted by ID.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub fn entry(&self, id: SectionId) -> Option<&Entry> {
        let found = self.entries.binary_search_by_key(&id, |entry| entry.id);
        self.entries.get(found.ok()?)
    }

    /// The sections of one kind and version, sorted by index.
    pub fn entries_of(&self, kind: Kind, version: u16) -> &[Entry] {
        let key = |entry: &Entry| (entry.id.kind, entry.id.version);
        let start = self.entries.partition_point(|e| key(e) < (kind, version));
        let end = self.entries.partition_point(|e| key(e) <= (kind, version));
        &self.entries[start..end]
    }

    /// The contents of object 0, from which the offsets of its sections count.
    pub fn inline(&self) -> &Bytes {
        &self.inline
    }

    /// Reads and verifies a whole section, given the whole of its object (`inline` for object 0).
    pub fn section(entry: &Entry, object: &[u8]) -> Result<Bytes, Damaged> {
        let whole = 0..entry.length;
        let stored = entry.stored(&whole);
        let stored = object.get(stored.start as usize..stored.end as usize);
        entry.verified(&whole, stored.ok_or(Damaged("section is truncated"))?)
    }

    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.entries[..]) + self.inline.len()
    }
}

fn parse_entry(mut bytes: &[u8]) -> Entry {
    Entry {
        id: SectionId {
            kind: Kind(bytes.get_u16_le()),
            version: bytes.get_u16_le(),
            index: bytes.get_u32_le(),
        },
        object: bytes.get_u32_le(),
        offset: bytes.get_u64_le(),
        length: bytes.get_u32_le().into(),
        hash: bytes.get_u64_le(),
    }
}
