//! Lists the keys with a prefix as a file system would. A folder is counted and skipped without visiting its keys.

use super::{KeyVersion, MAX_PAGE_BYTES, VisibleKeys, separator, with_prefix};
use crate::error::{EtcdError, Stop};
use crate::key_range::{KeyRange, RangeEnd};
use crate::revision::Revision;
use crate::store::Store;
use crate::view::Reader;

/// Selects a page of a listing.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The start of every key.
    pub prefix: Vec<u8>,
    /// Keys that have it after the prefix form folders; empty for no folders.
    pub delimiter: Vec<u8>,
    /// [`ListingPage::next`] of the previous page, or empty.
    pub start: Vec<u8>,
    /// The most entries; at least 1.
    pub limit: usize,
}

/// An entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listed {
    /// A prefix that ends in the delimiter, and the number of visible keys that have it.
    Folder(Vec<u8>, usize),
    /// A key and its newest version.
    Key(Vec<u8>, KeyVersion),
}

impl Listed {
    fn name(&self) -> &[u8] {
        let (Self::Folder(name, _) | Self::Key(name, _)) = self;
        name
    }
}

/// A page of a listing, at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListingPage {
    /// In key order.
    pub entries: Vec<Listed>,
    /// Where the next page starts, if there is one.
    pub next: Option<Vec<u8>>,
    /// The visible keys with the prefix, on all pages and in all folders.
    pub total: usize,
    /// The revision that was read.
    pub revision: i64,
}

impl Store {
    /// Lists the visible keys and folders with a prefix in the local state.
    ///
    /// # Errors
    /// The state cannot be read, or a standby's copy is incomplete.
    pub fn list(&self, listing: &Listing, visible: &VisibleKeys) -> Result<ListingPage, EtcdError> {
        self.read(false, |reader| reader.if_complete()?.list(listing, visible))
    }
}

impl Reader<'_> {
    fn list(&self, listing: &Listing, visible: &VisibleKeys) -> Result<ListingPage, Stop> {
        let mut page = ListingPage {
            entries: Vec::new(),
            next: None,
            total: self.count_visible(&listing.prefix, visible)?,
            revision: self.revision,
        };
        let mut rest = with_prefix(&listing.prefix, &listing.start);
        let mut bytes = 0;
        while let Some((key, revision)) = self.first_visible(&rest, visible)? {
            if let Some(last) = page.entries.last()
                && (page.entries.len() >= listing.limit || bytes > MAX_PAGE_BYTES)
            {
                page.next = Some(separator(last.name(), &key));
                break;
            }
            bytes += key.len();
            if let Some(folder) = listing.folder_of(&key) {
                let count = self.count_visible(folder, visible)?;
                page.entries.push(Listed::Folder(folder.to_vec(), count));
                match with_prefix(folder, &[]).end {
                    RangeEnd::Before(end) => rest.start = end,
                    _ => break,
                }
            } else {
                let version = self.key_version(revision)?;
                bytes += version.size;
                rest.start = [&key[..], &[0]].concat().into();
                page.entries.push(Listed::Key(key, version));
            }
        }
        Ok(page)
    }

    fn first_visible(
        &self,
        range: &KeyRange,
        visible: &VisibleKeys,
    ) -> Result<Option<(Vec<u8>, Revision)>, EtcdError> {
        for part in visible.within(range) {
            let state = self.state_at(self.revision)?;
            if let Some((key, revision)) = state.index.first_at(part, self.revision) {
                return Ok(Some((key.to_vec(), revision)));
            }
        }
        Ok(None)
    }

    fn count_visible(&self, prefix: &[u8], visible: &VisibleKeys) -> Result<usize, EtcdError> {
        let range = with_prefix(prefix, &[]);
        let parts = visible.within(&range);
        parts.map(|part| self.count(&part, self.revision)).sum()
    }
}

impl Listing {
    /// The key up to the first delimiter after the prefix.
    fn folder_of<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        if self.delimiter.is_empty() {
            return None;
        }
        let mut windows = key[self.prefix.len()..].windows(self.delimiter.len());
        let at = windows.position(|window| window == self.delimiter)?;
        Some(&key[..self.prefix.len() + at + self.delimiter.len()])
    }
}
