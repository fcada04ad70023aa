//! What dictionaries tell of a chunk: the strings of its columns, and its keys.

use vivace_block_reader::Wanted;

use super::GroupChunk;
use crate::column::{Column, Level};
use crate::group::direct::{self, Make};
use crate::group::error::LoadError;
use crate::group::places::{is_service_name, named_leaves, scope_of};
use crate::strings::Strings;

impl GroupChunk<'_> {
    /// The dictionary's strings, where the leaf has one.
    async fn dictionary(&mut self, leaf: usize) -> Result<Option<Strings>, LoadError> {
        let mut found = self.source.dictionaries(&[leaf]).await?;
        Ok(found.pop().flatten().map(Strings::of_dictionary))
    }

    async fn strings_of_attribute(
        &mut self,
        level: Level,
        key: &str,
    ) -> Result<Option<Strings>, LoadError> {
        let Some(leaves) = self.level_attributes(level).map(|level| level.leaves) else {
            return Ok(Some(Strings::none()));
        };
        let named = named_leaves(&self.source.block, level, key);
        let is_text = |leaf: &usize| {
            let physical = self.source.leaf(*leaf).map(|leaf| leaf.physical);
            physical == Some(vivace_block::schema::Physical::ByteArray)
        };
        let own: Vec<usize> = named.into_iter().filter(is_text).collect();
        let [values, ..] = leaves.values;
        let all = [&[leaves.key, values], &own[..]].concat();
        let found = self.source.dictionaries(&all).await?;
        let (Some(Some(_)), Some(attributes)) = (found.first(), self.level_attributes(level))
        else {
            return Ok(None);
        };
        let is_generic = !attributes.is_known_to_lack(&self.source, key);
        let strings = |at: usize| {
            let dictionary = found.get(at).cloned().flatten();
            dictionary.map(Strings::of_dictionary)
        };
        Ok(match (is_generic, &own[..]) {
            (false, []) => Some(Strings::none()),
            (true, []) => strings(1),
            (false, [_]) => strings(2),
            // Of two leaves.
            _ => None,
        })
    }

    pub(super) async fn read_strings_of(
        &mut self,
        column: &Column,
    ) -> Result<Option<Strings>, LoadError> {
        if let Column::Attribute(level, key) = column {
            return self.strings_of_attribute(*level, key).await;
        }
        let Some((leaf, make)) = direct::leaf_of(column) else {
            return Ok(Some(Strings::none()));
        };
        match (make, self.find(leaf)) {
            (Make::Text, Some(leaf)) => self.dictionary(leaf).await,
            (Make::Number(_), _) => Ok(Some(Strings::none())),
            // Their texts are not stored.
            (Make::SpanId | Make::TraceId, _) | (Make::Text, None) => Ok(None),
        }
    }

    pub(super) async fn generic_keys(
        &mut self,
        level: Level,
        at: usize,
    ) -> Result<Vec<Box<str>>, LoadError> {
        let Some(attributes) = self.attributes.get(at) else {
            return Ok(Vec::new());
        };
        let leaf = attributes.leaves.key;
        if attributes.all_have_values(&self.source)
            && let Some(names) = self.dictionary(leaf).await?
        {
            let texts = (0..names.len() as u64).map(|number| names.get(number));
            return Ok(texts
                .map(|text| String::from_utf8_lossy(text).into())
                .collect());
        }
        let traces = 0..self.layout.shape.traces();
        let missing = self.attributes.get(at).map(|level| level.missing(&traces));
        let rows = self.source.rows.clone();
        (self.source)
            .fetch(&missing.unwrap_or_default(), rows)
            .await?;
        self.load_members(level).await?;
        let extent = self.extent(level, &traces);
        match self.attributes.get_mut(at) {
            Some(attributes) => {
                let keys = attributes.told_keys(&mut self.source, &extent).await?;
                self.source.settle();
                Ok(keys)
            }
            None => Ok(Vec::new()),
        }
    }

    /// Named leaves that have a value in the row group: name and leaf.
    pub(super) async fn named_with_values(
        &mut self,
        level: Level,
    ) -> Result<Vec<Box<str>>, LoadError> {
        let Some(scope) = scope_of(level) else {
            return Ok(Vec::new());
        };
        let block = self.source.block.clone();
        let named: Vec<_> = block.named_attributes(scope).collect();
        let leaves: Vec<usize> = named.iter().map(|(_, leaf)| *leaf).collect();
        let dictionaries = self.source.dictionaries(&leaves).await?;
        let without =
            |((_, leaf), found): (&(_, usize), &Option<_>)| found.is_none().then_some(*leaf);
        let unknown: Vec<usize> = named
            .iter()
            .zip(&dictionaries)
            .filter_map(without)
            .collect();
        let rows = self.source.rows.clone();
        self.source.fetch(&unknown, rows.clone()).await?;
        let mut names = Vec::new();
        for ((name, leaf), dictionary) in named.into_iter().zip(dictionaries) {
            let has_value = match dictionary {
                Some(dictionary) => {
                    let strings = Strings::of_dictionary(dictionary);
                    let is_service = is_service_name(&block, leaf);
                    (0..strings.len() as u64)
                        .any(|number| !is_service || !strings.get(number).is_empty())
                }
                None => {
                    let data = self.source.read(leaf, rows.clone(), Wanted::VALUES).await?;
                    self.source.settle();
                    !data.page.values.is_empty()
                }
            };
            if has_value {
                names.push(name.into());
            }
        }
        Ok(names)
    }
}
