//! A hash of the history, to compare replicas.

use std::ops::{Bound, RangeInclusive};

use xxhash_rust::xxh3::Xxh3;

use crate::error::{EtcdError, Stop};
use crate::record::Record;
use crate::revision::{Revision, RowKey};
use crate::store::{Shared, Store};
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

impl Store {
    /// Hashes the rows of these revisions, which may be compacted ones. It ends early, with a whole revision, once it has
    /// read `max_bytes`. Blocks for the disk.
    ///
    /// # Errors
    /// The last revision is in the future, compactions overtook the hashing, or the state can't be read.
    pub fn hash_slice(
        &self,
        revisions: RangeInclusive<i64>,
        max_bytes: usize,
    ) -> Result<HashKv, EtcdError> {
        self.read(false, |reader| {
            reader.at(reader.compacted.max(*revisions.end()))?;
            hash_slice(&self.shared, reader, revisions.clone(), max_bytes)
        })
    }
}

/// Hashes what a reader sees of `revisions`; [`EtcdError::Compacted`] if a compaction
/// overtakes it. Whether compaction has deleted its rows yet makes no difference.
pub(crate) fn hash_slice(
    shared: &Shared,
    reader: &Reader<'_>,
    revisions: RangeInclusive<i64>,
    max_bytes: usize,
) -> Result<HashKv, Stop> {
    let mut hasher = Xxh3::new();
    let revision = hash_history(&mut hasher, shared, reader, revisions, max_bytes)?;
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
    let all = 0..=view.standing.revision;
    hash_history(&mut hasher, shared, &reader, all, usize::MAX)?;
    Ok(hasher.digest())
}

/// Returns the last revision that is hashed.
fn hash_history(
    hasher: &mut Xxh3,
    shared: &Shared,
    reader: &Reader<'_>,
    revisions: RangeInclusive<i64>,
    max_bytes: usize,
) -> Result<i64, Stop> {
    let (first, last) = revisions.into_inner();
    let start = Bound::Included(Revision::new(first.max(0), 0));
    let (mut bytes, mut hashed) = (0, first);
    for row in reader.layers.scan(start, last)? {
        let (at, row) = row?;
        if bytes >= max_bytes && at.main > hashed {
            return Ok(hashed);
        }
        (bytes, hashed) = (bytes + size_of::<RowKey>() + row.len(), at.main);
        if at.main > reader.compacted || keeps(shared, reader.compacted, at, &row)? {
            add_row(hasher, &at.row_key(), &row);
        }
    }
    Ok(last)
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
    Ok(state.index.keeps(record.key, at, compacted))
}

#[cfg(test)]
mod tests {
    use crate::testing::Fixture;

    #[test]
    fn exactly_one_slice_shows_a_difference_wherever_it_is() {
        let filled = |odd: i32| {
            let fixture = Fixture::new();
            for number in 0..12 {
                fixture.put("superseded", "v");
                fixture.put(&number.to_string(), if number == odd { "x" } else { "v" });
            }
            fixture.compact(15).unwrap();
            fixture.delete("0", "9");
            fixture
        };
        let leader = filled(-1);
        leader.finish_compaction();
        let last = leader.store.revision();
        for odd in 0..12 {
            let other = filled(odd);
            let (mut first, mut slices, mut differences) = (1, 0, 0);
            while first <= last {
                let own = leader.store.hash_slice(first..=last, 60).unwrap();
                let theirs = other.store.hash_slice(first..=own.revision, usize::MAX);
                differences += i32::from(theirs.unwrap() != own);
                (first, slices) = (own.revision + 1, slices + 1);
            }
            assert!(
                slices > 4 && differences == 1,
                "{odd}: {differences} of {slices}"
            );
        }
        let whole = leader.store.hash_slice(1..=last, usize::MAX).unwrap();
        assert_eq!(whole, leader.store.hash_kv(last).unwrap());
        assert!(leader.store.hash_slice(1..=last + 1, 60).is_err());
    }
}
