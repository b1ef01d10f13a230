//! Reads of a key or a prefix, with Consul's index: the revision of the last change, deletions included.
//!
//! A compaction discards deletions, so a prefix's index has a floor. That is the compacted revision, which is always
//! safe, but moves with other keys. For a *tracked* prefix, each compaction stores the exact floor instead.

use prost::Message as _;
use quorate_proto::log::ConsulPrefix;
use quorate_proto::mvccpb::KeyValue;

use crate::browse::{VisibleKeys, with_prefix};
use crate::catalog::Catalog;
use crate::error::{EtcdError, Stop};
use crate::index::Query;
use crate::key_range::KeyRange;
use crate::store::Store;
use crate::view::{NUMBERS_BYTES, Reader, read_key_value};
use crate::writing::Writing;

const PREFIXES: &str = "consul-prefix/";
/// The compacted revision for which the floors hold. A mirror or a revision bump compacts without updating them.
const COMPACTED: &str = "consul-compacted";
/// At this number, the next compaction stops tracking the oldest quarter. Those that are in use come back.
const MAX_TRACKED: usize = 4_096;
const MAX_TRACKED_BYTES: usize = 512;

/// The extent of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One key.
    Key,
    /// The keys with a prefix.
    Tree,
    /// The same, without their values.
    Names,
}

/// The result of a read.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// In key order.
    pub keys: Vec<KeyValue>,
    /// The revision that was read.
    pub revision: i64,
    /// No key in the scope has changed after this revision. It never falls while the scope has a key.
    pub changed: i64,
    /// Whether the prefix is not tracked, and could be.
    pub is_trackable: bool,
}

fn are_floors_valid(catalog: &Catalog, compacted: i64) -> bool {
    catalog.get(COMPACTED) == Some(&compacted.to_be_bytes()[..])
}

fn is_trackable(catalog: &Catalog, prefix: &str) -> bool {
    prefix.len() <= MAX_TRACKED_BYTES
        && catalog.usage(PREFIXES).0 < MAX_TRACKED
        && catalog.get(&format!("{PREFIXES}{prefix}")).is_none()
}

fn floor(catalog: &Catalog, prefix: &str, compacted: i64) -> i64 {
    let content = catalog.get(&format!("{PREFIXES}{prefix}"));
    let content = content.filter(|_| are_floors_valid(catalog, compacted));
    let tracked = content.and_then(|content| ConsulPrefix::decode(content).ok());
    tracked.map_or(compacted, |tracked| tracked.floor)
}

impl Store {
    /// Reads the visible keys of a scope in the local state. Those that are not UTF-8 have no name in Consul's API.
    ///
    /// # Errors
    /// The response is too large, or a standby's copy is incomplete.
    pub fn read_consul(
        &self,
        key: &str,
        scope: Scope,
        visible: &VisibleKeys,
    ) -> Result<Found, EtcdError> {
        self.read_with_catalog(false, |reader, catalog| {
            read(reader.if_complete()?, catalog, key, scope, visible)
        })
    }
}

fn read(
    reader: &Reader<'_>,
    catalog: &Catalog,
    key: &str,
    scope: Scope,
    visible: &VisibleKeys,
) -> Result<Found, Stop> {
    let range = match scope {
        Scope::Key => KeyRange::borrowed(key.as_bytes(), &[]),
        Scope::Tree | Scope::Names => with_prefix(key.as_bytes(), &[]),
    };
    let query = Query {
        // So many keys exceed the response size.
        wanted: reader.room.get() / NUMBERS_BYTES + 1,
        ..Query::all(reader.revision)
    };
    let mut keys = Vec::new();
    for part in visible.within(&range) {
        for seen in reader.select(&part, &query)? {
            let kv = read_key_value(reader.layers, seen.revision, scope != Scope::Names)?;
            reader.take_room(&kv)?;
            if str::from_utf8(&kv.key).is_ok() {
                keys.push(kv);
            }
        }
    }
    // Fails if a newer compaction may have discarded deletions that this view's floor does not cover.
    let last = reader
        .state_at(reader.compacted)?
        .index
        .last_change(&range, reader.revision);
    let changed = match (scope, keys.first()) {
        (Scope::Key, Some(kv)) => kv.mod_revision,
        _ => last.max(floor(catalog, key, reader.compacted)),
    };
    Ok(Found {
        is_trackable: scope != Scope::Key && !keys.is_empty() && is_trackable(catalog, key),
        keys,
        revision: reader.revision,
        changed,
    })
}

impl Writing<'_> {
    pub(super) fn track_prefix(&mut self, prefix: &str) {
        let (catalog, compacted) = (&mut self.standing.catalog, self.standing.compacted);
        if !is_trackable(catalog, prefix) {
            return;
        }
        let tracked = ConsulPrefix {
            floor: compacted,
            since: self.standing.revision,
        };
        let mut changes = vec![(format!("{PREFIXES}{prefix}"), Some(tracked.encode_to_vec()))];
        if catalog.usage(PREFIXES).0 == 0 {
            changes.push((COMPACTED.to_owned(), Some(compacted.to_be_bytes().to_vec())));
        }
        catalog.advance_quietly(changes);
    }

    /// Raises the floors before a compaction to `revision`. A prefix without keys needs none.
    pub(crate) fn keep_prefix_indexes(&mut self, revision: i64) {
        let (catalog, at) = (&self.standing.catalog, self.standing.revision);
        let decode = |(name, content)| (name, ConsulPrefix::decode(content).unwrap_or_default());
        let mut all: Vec<(&str, ConsulPrefix)> = catalog.under(PREFIXES).map(decode).collect();
        if all.is_empty() {
            return;
        }
        all.sort_by_key(|(_, tracked)| tracked.since);
        let evicted = if all.len() < MAX_TRACKED {
            0
        } else {
            MAX_TRACKED / 4
        };
        let mut changes = vec![(COMPACTED.to_owned(), Some(revision.to_be_bytes().to_vec()))];
        for (position, (name, tracked)) in all.into_iter().enumerate() {
            let prefix = &name[PREFIXES.len()..];
            let (range, state) = (with_prefix(prefix.as_bytes(), &[]), self.state.read());
            let floor = floor(catalog, prefix, self.standing.compacted)
                .max(state.index.last_change(&range, at));
            // Without its document a prefix has the compacted revision as its floor, which is safe.
            if position < evicted || state.index.heads(range).next().is_none() {
                changes.push((name.to_owned(), None));
            } else if floor != tracked.floor {
                let raised = ConsulPrefix { floor, ..tracked };
                changes.push((name.to_owned(), Some(raised.encode_to_vec())));
            }
        }
        self.standing.catalog.advance_quietly(changes);
    }
}
