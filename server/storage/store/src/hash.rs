//! A hash of the history, to compare replicas.

use std::ops::Bound;

use xxhash_rust::xxh3::Xxh3;

use crate::error::{EtcdError, Stop};
use crate::record::Record;
use crate::revision::{Revision, RowKey};
use crate::store::Shared;
use crate::view::{Reader, View};

/// The hash of a store's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// XXH3 (64 bits) of all rows that the compacted revision keeps, up to the hashed revision.
    pub hash: u64,
    /// History below this revision is not in it.
    pub compacted_revision: i64,
    /// The revision it was taken at.
    pub revision: i64,
}

impl HashKv {
    /// The hash in the bits etcd's wire has for it.
    #[must_use]
    pub fn short(&self) -> u32 {
        fold(self.hash)
    }
}

/// A hash in fewer bits.
pub(crate) fn fold(hash: u64) -> u32 {
    (hash ^ (hash >> 32)) as u32
}

/// Hashes what a reader sees, up to `revision`; [`EtcdError::Compacted`] if a compaction
/// overtakes it. Whether compaction has deleted its rows yet makes no difference.
pub(crate) fn hash_kv(shared: &Shared, reader: &Reader<'_>, revision: i64) -> Result<HashKv, Stop> {
    let mut hasher = Xxh3::new();
    hash_history(&mut hasher, shared, reader, revision)?;
    Ok(HashKv {
        hash: hasher.digest(),
        compacted_revision: reader.compacted,
        revision,
    })
}

/// Hashes all that replicas have in common: revisions, history, leases and documents of one view.
pub(crate) fn hash_state(shared: &Shared, view: &View) -> Result<u64, Stop> {
    let reader = view.reader(&shared.state);
    let mut hasher = Xxh3::new();
    hasher.update(&view.standing.revision.to_le_bytes());
    hasher.update(&view.standing.compacted.to_le_bytes());
    for lease in view.leases()? {
        let (id, row) = lease?;
        for number in [id, row.ttl, row.remaining] {
            hasher.update(&number.to_le_bytes());
        }
    }
    if !view.standing.alarms.is_empty() {
        hasher.update(&view.standing.alarms.encode());
    }
    // Clusters with the same data differ in the installation's record.
    let catalog = view.standing.catalog.portable();
    for (name, content) in catalog
        .under("")
        .filter(|(name, _)| *name != crate::kinds::INSTALLATION)
    {
        hasher.update(name.as_bytes());
        hasher.update(content);
    }
    hash_history(&mut hasher, shared, &reader, view.standing.revision)?;
    Ok(hasher.digest())
}

fn hash_history(
    hasher: &mut Xxh3,
    shared: &Shared,
    reader: &Reader<'_>,
    revision: i64,
) -> Result<(), Stop> {
    for row in reader.layers.scan(Bound::Unbounded, revision)? {
        let (at, row) = row?;
        if at.main > reader.compacted || keeps(shared, reader.compacted, at, &row)? {
            add_row(hasher, &at.row_key(), &row);
        }
    }
    Ok(())
}

/// Adds a row of the history.
pub(crate) fn add_row(hasher: &mut Xxh3, key: &RowKey, row: &[u8]) {
    hasher.update(key);
    hasher.update(&(row.len() as u64).to_le_bytes());
    hasher.update(row);
}

/// Whether a compacted row is still readable.
fn keeps(shared: &Shared, compacted: i64, at: Revision, row: &[u8]) -> Result<bool, Stop> {
    let record = Record::decode(row)?;
    let state = shared.state.read();
    if state.view.standing.compacted != compacted {
        return Err(EtcdError::Compacted.into());
    }
    Ok(state.index.keeps(record.key(), at, compacted))
}
