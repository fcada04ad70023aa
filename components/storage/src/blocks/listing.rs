//! Lists a tenant's folder in an object store, many pages at once.
//!
//! A large block has some 70 objects and a page has 1,000 keys, so 10,000 blocks are 700 pages. Block ids are spread evenly: how far the
//! first page reaches tells how many follow, and into how many parts the rest is split.

use futures_util::future::try_join_all;
use futures_util::stream::{self, StreamExt, TryStreamExt};

use crate::error::Error;
use crate::info::{Objects, Page, PageRequest};
use crate::limits::{MOST_LISTINGS, PAGES_IN_A_ROW};
#[cfg(feature = "sim")]
use crate::sim;
use crate::storage::{Backend, Storage};

/// A position among the ids is their first 32 bits; this one is behind all.
const END: u64 = 1 << 32;

impl Storage {
    async fn page(&self, request: &PageRequest) -> Result<Page, Error> {
        let page = match &self.0 {
            Backend::Remote(remote) => remote.page(request).await?,
            #[cfg(feature = "sim")]
            Backend::Sim => sim::page(request).await?,
            Backend::Local(local) => {
                let listed = local.list_with_unfinished(&request.prefix).await?;
                let listed = listed.iter().map(|(key, info)| (key.as_str(), *info));
                Page::new(listed, request.wanted, None)
            }
        };
        if page.next.is_some() && page.next == request.token {
            return Err(Error::Unavailable {
                store: self.name(),
                operation: "list",
                key: request.prefix.clone(),
                cause: "the store returns the same page again".to_owned(),
            });
        }
        Ok(page)
    }

    /// All pages of a listing, as far as their keys are below `until`.
    pub(crate) async fn pages(
        &self,
        request: PageRequest,
        until: Option<&str>,
    ) -> Result<Objects, Error> {
        let first = self.page(&request).await?;
        self.pages_from(first, request, until).await
    }

    /// The same, of a listing whose first page is there.
    async fn pages_from(
        &self,
        mut page: Page,
        mut request: PageRequest,
        until: Option<&str>,
    ) -> Result<Objects, Error> {
        let is_beyond = |key: &str| until.is_some_and(|until| key >= until);
        let mut found = Vec::new();
        loop {
            found.extend(page.objects.into_iter().filter(|(key, _)| !is_beyond(key)));
            if page.next.is_none() || page.keys.is_some_and(|(_, last)| is_beyond(&last)) {
                return Ok(found);
            }
            request.token = page.next;
            page = self.page(&request).await?;
        }
    }

    /// The objects of a tenant's blocks that `wanted` picks by key, in any order. Other objects of the folder may be among them.
    pub(super) async fn list_blocks(
        &self,
        folder: &str,
        wanted: fn(&str) -> bool,
    ) -> Result<Objects, Error> {
        let request = PageRequest::new(folder, wanted);
        if let Backend::Remote(remote) = &self.0
            && remote.listings() > 1
        {
            let parts = (remote.listings().into(), MOST_LISTINGS.into());
            if let Some(found) = self.list_range(&request, (0, END), parts).await? {
                return Ok(found);
            }
        }
        self.list_by_prefixes(request).await
    }

    /// Lists a range of ids, in up to `most` parts at once, and in `least` if each then has two pages. None: the store cannot begin a
    /// listing in the middle.
    async fn list_range(
        &self,
        whole: &PageRequest,
        (from, to): (u64, u64),
        (least, most): (u64, u64),
    ) -> Result<Option<Objects>, Error> {
        let bound = |at: u64| (at > 0 && at < END).then(|| format!("{}{at:08x}", whole.prefix));
        let request = PageRequest {
            after: bound(from),
            ..whole.clone()
        };
        let first = self.page(&request).await?;
        // Some stores start from the beginning all the same, and OneLake returns nothing.
        let has_skipped = |after: &String| match &first.keys {
            Some((key, _)) => key > after,
            None => first.next.is_some(),
        };
        if !request.after.as_ref().is_none_or(has_skipped) {
            return Ok(None);
        }
        let reached = reached(&first, &whole.prefix).filter(|at| (from..to).contains(at));
        let mut parts = Vec::new();
        if let Some(reached) = reached {
            let pages = (to - reached) / (reached - from + 1);
            let count = (pages / PAGES_IN_A_ROW).max(least.min(pages / 2));
            let count = count.clamp(1, most);
            // The first part goes on from the first page.
            parts.extend(split(reached, to, count).skip(1));
        }
        let until = bound(parts.first().map_or(to, |(from, _)| *from));
        let own = self.pages_from(first, request, until.as_deref());
        let others = parts
            .into_iter()
            .map(|ids| Box::pin(self.list_range(whole, ids, (1, 1))));
        let (own, mut found) = futures_util::future::try_join(own, try_join_all(others)).await?;
        found.push(Some(own));
        Ok(all(found))
    }

    /// Lists a large folder by the first one or two digits of the ids, which every store can do.
    async fn list_by_prefixes(&self, request: PageRequest) -> Result<Objects, Error> {
        let first = self.page(&request).await?;
        let pages = reached(&first, &request.prefix).map_or(0, |reached| END / (reached + 1));
        if pages > PAGES_IN_A_ROW {
            let digits = if pages > 16 * PAGES_IN_A_ROW { 2 } else { 1 };
            let listings = (0..1_u32 << (4 * digits)).map(|n| {
                let prefix = format!("{}{n:0digits$x}", request.prefix);
                self.pages(PageRequest::new(&prefix, request.wanted), None)
            });
            let listings = stream::iter(listings).buffer_unordered(MOST_LISTINGS as usize);
            match listings.try_concat().await {
                // Directory buckets of S3 only take prefixes that end with a slash.
                Err(Error::Refused { .. }) => {}
                found => return found,
            }
        }
        self.pages_from(first, request, None).await
    }
}

/// The position of the last key of a page that is not the last.
fn reached(page: &Page, folder: &str) -> Option<u64> {
    let (_, last) = page.keys.as_ref().filter(|_| page.next.is_some())?;
    u64::from_str_radix(last.strip_prefix(folder)?.get(..8)?, 16).ok()
}

/// `count` ranges that follow each other without a gap.
fn split(from: u64, to: u64, count: u64) -> impl Iterator<Item = (u64, u64)> {
    let at = move |n: u64| from + (to - from) * n / count;
    (0..count).map(move |n| (at(n), at(n + 1)))
}

fn all(parts: Vec<Option<Objects>>) -> Option<Objects> {
    let parts: Option<Vec<Objects>> = parts.into_iter().collect();
    Some(parts?.into_iter().flatten().collect())
}
