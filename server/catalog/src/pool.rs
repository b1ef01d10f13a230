//! The limits of a directory whose documents only their holders remove, shared by [`Usage::admits`].

use std::collections::{BTreeSet, HashSet};

use quorate_proto::log::{Amendment, Document};
use quorate_share::Usage;
use quorate_store::Catalog;

use crate::holder::Holder;

pub(crate) struct Pool {
    pub(crate) directory: &'static str,
    pub(crate) max_count: usize,
    pub(crate) max_bytes: usize,
    /// From a document's name and content.
    pub(crate) holder: fn(&str, &[u8]) -> Holder,
}

/// The limit that rejects an amendment.
#[derive(Clone, Copy)]
pub(crate) enum Full {
    Count,
    Bytes,
}

impl Pool {
    /// Admits an amendment for the holders of the documents that it adds or enlarges. Reads all documents only when the
    /// pool is full.
    pub(crate) fn check(&self, catalog: &Catalog, amendment: &Amendment) -> Result<(), Full> {
        let everything = catalog.usage(self.directory);
        if self.admits(catalog, amendment, everything, false).is_ok() {
            return Ok(());
        }
        let grows = |new: &&Document| {
            let old = catalog.get(&new.name);
            new.name.starts_with(self.directory)
                && old.is_none_or(|old| old.len() < new.content.len())
        };
        let grown = amendment.put.iter().filter(grows);
        let holders: HashSet<_> = grown
            .map(|new| (self.holder)(&new.name, &new.content))
            .collect();
        if holders.iter().all(|holder| holder.is_root(catalog.auth())) {
            return self.admits(catalog, amendment, everything, true);
        }
        let stored = catalog.under(self.directory);
        let held = stored
            .filter(|(name, content)| holders.contains(&(self.holder)(name, content)))
            .fold((0, 0), |(count, bytes), (_, content)| {
                (count + 1, bytes + content.len())
            });
        self.admits(catalog, amendment, held, false)
    }

    /// `held` is a count and a size.
    fn admits(
        &self,
        catalog: &Catalog,
        amendment: &Amendment,
        held: (usize, usize),
        is_root: bool,
    ) -> Result<(), Full> {
        let before = catalog.usage(self.directory);
        let after = usage_after(catalog, amendment, self.directory);
        let fits = |total: usize, after: usize, held, limit| {
            after <= total
                || Usage {
                    total,
                    held,
                    is_root,
                }
                .admits(after - total, limit)
        };
        if !fits(before.0, after.0, held.0, self.max_count) {
            return Err(Full::Count);
        }
        if !fits(before.1, after.1, held.1, self.max_bytes) {
            return Err(Full::Bytes);
        }
        Ok(())
    }
}

/// The number and the bytes of a directory's documents after an amendment.
pub(crate) fn usage_after(
    catalog: &Catalog,
    amendment: &Amendment,
    directory: &str,
) -> (usize, usize) {
    let (mut count, mut bytes) = catalog.usage(directory);
    let put = amendment
        .put
        .iter()
        .filter(|one| one.name.starts_with(directory));
    let deleted = amendment
        .delete
        .iter()
        .filter(|name| name.starts_with(directory));
    let replaced: BTreeSet<_> = put.clone().map(|one| &one.name).chain(deleted).collect();
    for old in replaced.into_iter().filter_map(|name| catalog.get(name)) {
        (count, bytes) = (count - 1, bytes - old.len());
    }
    put.fold((count, bytes), |(count, bytes), one| {
        (count + 1, bytes + one.content.len())
    })
}
