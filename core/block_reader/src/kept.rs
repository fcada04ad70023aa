//! Pages that stay decompressed: dictionaries, and for those who look up one trace after the other the pages with its row.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use crate::page::{MarkedPage, RawPage};
use crate::values::Dictionary;

/// A page without what it was read from. Cheap to clone.
#[derive(Clone)]
pub struct KeptPage(Content);

#[derive(Clone)]
pub(crate) enum Content {
    Dictionary(Arc<Dictionary>),
    /// It was needed once.
    Raw(Arc<RawPage>),
    /// It was needed again, so it was worth going through all of it.
    Marked(Arc<MarkedPage>),
}

impl KeptPage {
    /// What it takes in memory.
    pub fn memory_bytes(&self) -> usize {
        match &self.0 {
            Content::Dictionary(dictionary) => dictionary.memory_bytes(),
            Content::Raw(page) => page.memory_bytes(),
            Content::Marked(page) => page.memory_bytes(),
        }
    }
}

/// Keeps pages of one file, each known by its offset.
pub trait KeptPages {
    fn get(&self, offset: u64) -> Option<KeptPage>;
    fn put(&self, offset: u64, page: KeptPage);
    /// Larger pages are not kept.
    fn most_bytes(&self) -> usize;
}

/// The kept pages of a reading, and those that it adds.
pub(crate) struct Here {
    pages: HashMap<u64, Content, foldhash::fast::RandomState>,
    added: RefCell<Vec<(u64, Content)>>,
    pub most_bytes: usize,
    /// Not only dictionaries.
    pub has_data: bool,
}

impl Here {
    pub fn new(kept: &dyn KeptPages, has_data: bool) -> Self {
        Self {
            pages: HashMap::default(),
            added: RefCell::default(),
            most_bytes: kept.most_bytes(),
            has_data,
        }
    }

    /// Whether a page is there; it is taken from `kept` if that has it.
    pub fn has(&mut self, offset: u64, kept: &dyn KeptPages) -> bool {
        if self.pages.contains_key(&offset) {
            return true;
        }
        let page = kept
            .get(offset)
            .filter(|page| self.has_data || matches!(page.0, Content::Dictionary(_)));
        page.is_some_and(|page| self.pages.insert(offset, page.0).is_none())
    }

    pub fn get(&self, offset: u64) -> Option<&Content> {
        self.pages.get(&offset)
    }

    pub fn add(&self, offset: u64, content: Content) {
        self.added.borrow_mut().push((offset, content));
    }

    /// Gives away what was added.
    pub fn give(&self, kept: &dyn KeptPages) {
        for (offset, content) in self.added.take() {
            let page = KeptPage(content);
            if page.memory_bytes() <= self.most_bytes {
                kept.put(offset, page);
            }
        }
    }
}
