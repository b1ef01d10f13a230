//! The history back to the last compaction: the changes of one key, its value after any of them, and deleted keys.

use quorate_proto::mvccpb::KeyValue;

use super::{MAX_PAGE_BYTES, VisibleKeys, separator, with_prefix};
use crate::error::{EtcdError, StoreFault};
use crate::revision::Revision;
use crate::store::Store;
use crate::view::{Reader, read_row};

/// No index has the deleted keys, so a page ends after this many keys of any kind.
const MAX_VISITED: usize = 50_000;

/// A put or a delete of a key, without its value. A delete has only a revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyVersion {
    /// The revision of the change.
    pub revision: i64,
    /// The revision at which the key was created.
    pub create_revision: i64,
    /// The number of puts since then.
    pub version: i64,
    /// The key's lease, or 0.
    pub lease: i64,
    /// The value's length in bytes.
    pub size: usize,
}

/// A page of a key's history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyHistory {
    /// Newest first.
    pub changes: Vec<KeyVersion>,
    /// Whether older ones are kept.
    pub more: bool,
    /// The revision of the last compaction, or 0.
    pub compacted: i64,
}

/// A page of deleted keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletedKeys {
    /// In key order, each with the revision of its delete.
    pub keys: Vec<(Vec<u8>, i64)>,
    /// Where the next page starts, if there is one.
    pub next: Option<Vec<u8>>,
}

impl Store {
    /// Up to `limit` visible keys with a prefix that were deleted since the last compaction, from `start` on.
    ///
    /// # Errors
    /// The state cannot be read, or a standby's copy is incomplete.
    pub fn deleted_keys(
        &self,
        prefix: &[u8],
        start: &[u8],
        limit: usize,
        visible: &VisibleKeys,
    ) -> Result<DeletedKeys, EtcdError> {
        self.read(false, |reader| {
            let (compacted, range) = (reader.if_complete()?.compacted, with_prefix(prefix, start));
            let state = reader.state_at(compacted)?;
            let parts = visible.within(&range);
            let keys =
                parts.flat_map(|part| state.index.deletions(part, compacted, reader.revision));
            let (mut page, mut last, mut bytes) = (DeletedKeys::default(), &[][..], 0);
            for (visited, (key, deleted)) in keys.enumerate() {
                let is_full = page.keys.len() >= limit || bytes > MAX_PAGE_BYTES;
                if visited >= MAX_VISITED || (is_full && deleted.is_some()) {
                    page.next = Some(separator(last, key));
                    break;
                }
                if let Some(revision) = deleted {
                    bytes += key.len();
                    page.keys.push((key.to_vec(), revision));
                }
                last = key;
            }
            Ok(page)
        })
    }

    /// Up to `limit` changes of a key that are older than the revision `before`, in the local state.
    ///
    /// # Errors
    /// The state cannot be read, or a standby's copy is incomplete.
    pub fn key_history(
        &self,
        key: &[u8],
        before: i64,
        limit: usize,
    ) -> Result<KeyHistory, EtcdError> {
        self.read(false, |reader| {
            let compacted = reader.if_complete()?.compacted;
            let last = reader.revision.min(before.saturating_sub(1));
            let revisions = {
                let index = &reader.state_at(compacted)?.index;
                index.newest_changes(key, compacted, last, limit + 1)
            };
            let (mut changes, mut bytes) = (Vec::new(), 0);
            for &revision in revisions.iter().take(limit) {
                let change = reader.key_version(revision)?;
                changes.push(change);
                bytes += key.len() + change.size;
                if bytes > MAX_PAGE_BYTES {
                    break;
                }
            }
            Ok(KeyHistory {
                more: changes.len() < revisions.len(),
                changes,
                compacted,
            })
        })
    }

    /// A key as of a revision, or now if that is 0. Unlike a range, it also finds a value that has outlived the
    /// compaction of its revision.
    ///
    /// # Errors
    /// The value is compacted, the revision is not there yet, or a standby's copy is incomplete.
    pub fn key_at(&self, key: &[u8], revision: i64) -> Result<Option<KeyValue>, EtcdError> {
        self.read(false, |reader| {
            let is_compacted = (1..reader.if_complete()?.compacted).contains(&revision);
            let at = reader.at(if is_compacted {
                reader.compacted
            } else {
                revision
            })?;
            let found = reader.lookup(key, at)?.map(|(found, _)| found);
            if is_compacted && found.is_none_or(|found| found.main > revision) {
                return Err(EtcdError::Compacted.into());
            }
            Ok(found.map(|found| reader.key_value(found)).transpose()?)
        })
    }
}

impl Reader<'_> {
    pub(super) fn key_version(&self, revision: Revision) -> Result<KeyVersion, StoreFault> {
        read_row(self.layers, revision, |record| KeyVersion {
            revision: revision.main,
            create_revision: record.create_revision,
            version: record.version,
            lease: record.lease,
            size: record.value.len(),
        })
    }
}
