//! Reads and checks a block's sidecar, for `inspect` and `verify`.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde_json::{Value as Json, json};
use vivace_block::BlockMeta;
use vivace_block::keys::BlockObject;
use vivace_sidecar::{Directory, Entry};

use crate::blocks::block::BlockLocation;
use crate::blocks::source::{ObjectSource, ObjectSourceError};
use crate::text::{Side, Table, bytes, percent};

/// What `sidecar-0` says.
pub(crate) enum Sidecar {
    None,
    /// Written by a later release.
    UnknownFormat,
    Damaged(String),
    Found(Directory),
}

impl Sidecar {
    pub fn read(
        source: &dyn ObjectSource,
        place: &BlockLocation,
        meta: &BlockMeta,
    ) -> Result<Self, ObjectSourceError> {
        let Some(head) = source.read(&place.key(BlockObject::Sidecar(0)))? else {
            return Ok(Self::None);
        };
        Ok(match Directory::parse(&head, meta) {
            Ok(Some(directory)) => Self::Found(directory),
            Ok(None) => Self::UnknownFormat,
            Err(damaged) => Self::Damaged(damaged.to_string()),
        })
    }

    fn problem(&self) -> Option<&str> {
        match self {
            Self::UnknownFormat => Some("unknown format"),
            Self::Damaged(why) => Some(why),
            Self::None | Self::Found(_) => None,
        }
    }

    /// Sections and their bytes, by kind and version.
    fn kinds(&self) -> BTreeMap<(&'static str, u16), (u64, u64)> {
        let mut kinds: BTreeMap<_, (u64, u64)> = BTreeMap::new();
        if let Self::Found(directory) = self {
            for Entry { id, length, .. } in directory.entries() {
                let (sections, bytes) = kinds.entry((id.kind.name(), id.version)).or_default();
                *sections += 1;
                *bytes += length;
            }
        }
        kinds
    }

    /// `data_bytes`: the size of `data.parquet`.
    pub fn print(&self, data_bytes: u64, out: &mut dyn Write) -> io::Result<()> {
        use Side::{Left, Right};
        if !matches!(self, Self::Found(_)) {
            return writeln!(out, "\nSIDECAR  {}", self.problem().unwrap_or("none"));
        }
        writeln!(out, "\nSIDECAR")?;
        let mut table = Table::new(&[
            ("KIND", Left),
            ("VERSION", Right),
            ("SECTIONS", Right),
            ("SIZE", Right),
            ("OF DATA", Right),
        ]);
        for ((kind, version), (sections, size)) in self.kinds() {
            table.row(vec![
                kind.to_owned(),
                version.to_string(),
                sections.to_string(),
                bytes(size),
                percent(size, data_bytes),
            ]);
        }
        table.print(out)
    }

    pub fn json(&self) -> Json {
        let kinds = self.kinds().into_iter();
        let kinds = kinds.map(|((kind, version), (sections, bytes))| {
            json!({ "kind": kind, "version": version, "sections": sections, "bytes": bytes })
        });
        match (self, self.problem()) {
            (Self::None, _) => Json::Null,
            (_, Some(error)) => json!({ "error": error }),
            (_, None) => json!({ "kinds": kinds.collect::<Vec<_>>() }),
        }
    }
}

/// Returns a section, or what is wrong with it.
pub(crate) fn read_section(
    source: &dyn ObjectSource,
    place: &BlockLocation,
    directory: &Directory,
    entry: &Entry,
) -> Result<Result<::bytes::Bytes, String>, ObjectSourceError> {
    let (key, whole) = (
        place.key(BlockObject::Sidecar(entry.object)),
        0..entry.length,
    );
    let range = entry.stored(&whole);
    let section = match entry.object {
        0 => Directory::section(entry, directory.inline()),
        _ => match source.size(&key)? {
            None => return Ok(Err(format!("{key}: missing"))),
            Some(size) if size < range.end || range.is_empty() => entry.verified(&whole, &[]),
            Some(_) => entry.verified(&whole, &source.read_range(&key, range)?),
        },
    };
    let (kind, index) = (entry.id.kind.name(), entry.id.index);
    Ok(section.map_err(|damaged| format!("{key}, {kind} section {index}: {damaged}")))
}
