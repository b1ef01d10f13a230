//! Reads a page of keys and folders, a key, a key's history, and the keys that were deleted.

use quorate_auth::{Access, Rights};
use quorate_server_base::bytes_json::{AnyBytes, to_hex};
use quorate_server_base::readable::lease_id;
use quorate_server_base::role_json::prefix_range;
use quorate_server_base::service_error::ServiceError;
pub use quorate_store::Listing;
use quorate_store::{KeyVersion, Listed, Store, VisibleKeys};
use serde::Serialize;
use utoipa::ToSchema;

use super::may_read_some;
use crate::{Caller, Service};

/// A page of the keys with a prefix.
#[derive(Serialize, ToSchema)]
pub struct KeyPage {
    /// In byte order.
    entries: Vec<KeyEntry>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// The number of readable keys with the prefix, in all folders.
    total: usize,
    /// Whether the user may not read all keys with the prefix.
    filtered: bool,
    /// Whether the user may write all keys with the prefix.
    may_write: bool,
    /// The revision that was read.
    revision: i64,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A key, or all keys that are equal up to the first delimiter after the prefix.
#[derive(Serialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum KeyEntry {
    Folder {
        /// The start of its keys, including the delimiter.
        name: AnyBytes,
        /// The number of readable keys in it, at any depth.
        count: usize,
    },
    Key {
        /// The whole key.
        name: AnyBytes,
        /// The key's last put.
        current: KeyChange,
    },
}

/// A put or a delete of a key.
#[derive(Serialize, ToSchema)]
struct KeyChange {
    /// The revision of the change.
    mod_revision: i64,
    /// Whether it deleted the key. The other numbers are 0 then.
    deleted: bool,
    /// The revision at which the key was created.
    create_revision: i64,
    /// The number of puts since the key was created.
    version: i64,
    /// The value's length in bytes.
    size: usize,
    /// The key's lease, in hexadecimal.
    #[schema(required)]
    lease_id: Option<String>,
}

impl From<KeyVersion> for KeyChange {
    fn from(change: KeyVersion) -> Self {
        Self {
            mod_revision: change.revision,
            deleted: change.version == 0,
            create_revision: change.create_revision,
            version: change.version,
            size: change.size,
            lease_id: (change.lease != 0).then(|| lease_id(change.lease)),
        }
    }
}

/// A key with its value.
#[derive(Serialize, ToSchema)]
pub struct KeyValue {
    key: AnyBytes,
    value: AnyBytes,
    #[serde(flatten)]
    change: KeyChange,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A page of a key's changes.
#[derive(Serialize, ToSchema)]
pub struct KeyHistory {
    /// Newest first. Empty if the key has not existed since the last compaction.
    changes: Vec<KeyChange>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// Values that were replaced up to this revision are gone; 0 before the first compaction.
    compacted_revision: i64,
    /// Whether the user may write the key.
    may_write: bool,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A page of the keys that were deleted since the last compaction.
#[derive(Serialize, ToSchema)]
pub struct DeletedKeyPage {
    /// In byte order.
    keys: Vec<DeletedKey>,
    /// Pass it as `after` for the next page; null on the last. A page can be empty and have one.
    #[schema(required)]
    next: Option<String>,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A key that no longer exists.
#[derive(Serialize, ToSchema)]
struct DeletedKey {
    key: AnyBytes,
    /// The revision of its delete.
    revision: i64,
}

impl Service {
    /// For a user who may read any key; shows only those.
    pub async fn list_deleted_keys(
        &self,
        caller: &Caller,
        prefix: Vec<u8>,
        start: Vec<u8>,
        limit: usize,
    ) -> Result<DeletedKeyPage, ServiceError> {
        let read = move |store: &Store, visible: &VisibleKeys| {
            store.deleted_keys(&prefix, &start, limit, visible)
        };
        let (page, reading) = self.browse(caller, may_read_some, read).await?;
        let keys = page.keys.into_iter().map(|(key, revision)| DeletedKey {
            key: key[..].into(),
            revision,
        });
        Ok(DeletedKeyPage {
            keys: keys.collect(),
            next: page.next.as_deref().map(to_hex),
            stale: reading.stale,
        })
    }

    /// For a user who may read any key; shows only those.
    pub async fn list_keys(
        &self,
        caller: &Caller,
        listing: Listing,
    ) -> Result<KeyPage, ServiceError> {
        let (key, end) = prefix_range(listing.prefix.clone());
        let read = move |store: &Store, visible: &VisibleKeys| store.list(&listing, visible);
        let (page, reading) = self.browse(caller, may_read_some, read).await?;
        let may = |access| {
            self.rights_of(&reading.identity, |rights| {
                rights.may_access(access, &key, &end)
            })
        };
        let entries = page.entries.into_iter().map(|entry| match entry {
            Listed::Folder(name, count) => KeyEntry::Folder {
                name: name[..].into(),
                count,
            },
            Listed::Key(name, current) => KeyEntry::Key {
                name: name[..].into(),
                current: current.into(),
            },
        });
        Ok(KeyPage {
            entries: entries.collect(),
            next: page.next.as_deref().map(to_hex),
            total: page.total,
            filtered: !may(Access::Read)?,
            may_write: may(Access::Write)?,
            revision: page.revision,
            stale: reading.stale,
        })
    }

    /// Reads a key at a revision, or its current value if `revision` is 0.
    pub async fn get_key(
        &self,
        caller: &Caller,
        key: &[u8],
        revision: i64,
    ) -> Result<KeyValue, ServiceError> {
        let own = key.to_vec();
        let read = move |store: &Store, _: &VisibleKeys| store.key_at(&own, revision);
        let (found, reading) = self.browse(caller, may_read(key), read).await?;
        let kv = found.ok_or_else(|| no_such_key(key))?;
        let change = KeyVersion {
            revision: kv.mod_revision,
            create_revision: kv.create_revision,
            version: kv.version,
            lease: kv.lease,
            size: kv.value.len(),
        };
        Ok(KeyValue {
            key: key.into(),
            value: kv.value[..].into(),
            change: change.into(),
            stale: reading.stale,
        })
    }

    /// The changes that are older than the revision `before`.
    pub async fn key_history(
        &self,
        caller: &Caller,
        key: &[u8],
        before: i64,
        limit: usize,
    ) -> Result<KeyHistory, ServiceError> {
        let own = key.to_vec();
        let read = move |store: &Store, _: &VisibleKeys| store.key_history(&own, before, limit);
        let (history, reading) = self.browse(caller, may_read(key), read).await?;
        let last = history.changes.last().filter(|_| history.more);
        let may_write = |rights: &Rights<'_>| rights.may_access(Access::Write, key, &[]);
        Ok(KeyHistory {
            next: last.map(|last| last.revision.to_string()),
            changes: history.changes.into_iter().map(KeyChange::from).collect(),
            compacted_revision: history.compacted,
            may_write: self.rights_of(&reading.identity, may_write)?,
            stale: reading.stale,
        })
    }
}

fn may_read(key: &[u8]) -> impl Fn(&Rights<'_>) -> bool {
    move |rights| rights.may_access(Access::Read, key, &[])
}

pub(super) fn no_such_key(key: &[u8]) -> ServiceError {
    ServiceError::not_found(format!("key {} does not exist", AnyBytes::from(key)))
}
