//! Applies a mirror's batch: the source's changes, each at the revision that it has there.
//!
//! A batch holds either the source's history, or a page of a copy: the keys at one revision, in the order of their
//! modification. A copy leaves gaps in the history, so keys cannot be read during it, and it ends in a compaction.

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_proto::mvccpb::event::EventType;
use quorate_proto::mvccpb::{Event, KeyValue};
use quorate_proto::v1::{MirrorBatch, MirrorWriteRequest, MirroredRevisions};

use super::MAX_REVISION;
use crate::error::EtcdError;
use crate::kinds::{self, CLUSTER_VERSION};
use crate::lease_table::MAXIMUM_LEASE_TTL;
use crate::writing::{LeaseChange, Writing};

/// The catalog documents that hold the first parts of a batch. Backups leave them out.
const PARTS: &str = "cluster/mirror-part/";
/// The limit of an encoded batch, and so of one revision of the source.
pub const MAX_MIRROR_BATCH_BYTES: usize = 128 << 20;

/// The first cluster version in which a mirror copies the catalog's documents whole.
const MIRRORED_DOCUMENTS_VERSION: u32 = 5;

impl Writing<'_> {
    pub(super) fn write_mirrored(
        &mut self,
        request: MirrorWriteRequest,
        now_ms: u64,
    ) -> Result<(), EtcdError> {
        let catalog = &self.standing.catalog;
        catalog.check_mirror(request.mirror)?;
        let prefix = format!("{PARTS}{:016x}/", request.batch);
        let mut parts: Vec<&[u8]> = Vec::new();
        if request.part > 0 {
            parts.extend(catalog.under(&prefix).map(|(_, content)| content));
        }
        if parts.len() != request.part as usize {
            return Err(EtcdError::StandbyMoved);
        }
        parts.push(&request.data);
        if parts.iter().map(|part| part.len()).sum::<usize>() > MAX_MIRROR_BATCH_BYTES {
            return Err(EtcdError::InvalidStandbyChange);
        }
        if request.more {
            self.check_space()?;
            if request.part == 0 {
                self.discard_parts();
            }
            let name = format!("{prefix}{:08x}", request.part);
            self.standing.catalog.advance([(name, Some(request.data))]);
            return Ok(());
        }
        let batch = MirrorBatch::decode(Bytes::from(parts.concat()));
        let mut batch = batch.map_err(|_| EtcdError::InvalidStandbyChange)?;
        let version = u32::decode(catalog.get(CLUSTER_VERSION).unwrap_or_default()).unwrap_or(0);
        if version < MIRRORED_DOCUMENTS_VERSION {
            // A stored entry of such a version has had this effect on the other members.
            batch.documents.clear();
            let events = batch.revisions.iter_mut().flat_map(|all| &mut all.events);
            for kv in events.filter_map(|event| event.kv.as_mut()) {
                kv.consul = None;
            }
        }
        self.check_batch(&batch, version)?;
        if request.part > 0 {
            self.discard_parts();
        }
        self.apply_batch(batch, now_ms);
        Ok(())
    }

    pub(super) fn discard_parts(&mut self) {
        let catalog = &mut self.standing.catalog;
        let parts = catalog.under(PARTS);
        let removed: Vec<_> = parts.map(|(name, _)| (name.to_owned(), None)).collect();
        if !removed.is_empty() {
            catalog.advance(removed);
        }
    }

    fn check_batch(&self, batch: &MirrorBatch, version: u32) -> Result<(), EtcdError> {
        let are_leases_valid = (batch.leases.iter())
            .all(|lease| lease.id != 0 && (0..=MAXIMUM_LEASE_TTL).contains(&lease.ttl_seconds));
        let reported = batch.report.map_or(0, |report| report.source_revision);
        let is_taken = |kind: &kinds::Kind| kind.is_mirrored() && kind.since <= version;
        let are_mirrored =
            (batch.documents.iter()).all(|one| kinds::Kind::of(&one.name).is_some_and(is_taken));
        if !are_leases_valid || !are_mirrored || !(0..=MAX_REVISION).contains(&reported) {
            return Err(EtcdError::InvalidStandbyChange);
        }
        let mut events = batch.revisions.iter().flat_map(|all| &all.events);
        if !batch.leases.is_empty() || events.any(|event| event.r#type() == EventType::Put) {
            self.check_space()?;
        }
        let revisions = batch.revisions.as_ref();
        revisions.map_or(Ok(()), |revisions| self.check_revisions(revisions))
    }

    fn check_revisions(&self, revisions: &MirroredRevisions) -> Result<(), EtcdError> {
        let (after, copy_of) = (revisions.after, revisions.copy_of);
        if after != self.standing.revision {
            return Err(EtcdError::StandbyMoved);
        }
        let is_copy = copy_of != 0;
        if copy_of < self.standing.catalog.standby().copying_revision
            || (is_copy && copy_of <= after)
        {
            return Err(EtcdError::MirrorDiverged);
        }
        let highest = if is_copy { copy_of } else { MAX_REVISION };
        if highest > MAX_REVISION {
            return Err(EtcdError::InvalidStandbyChange);
        }
        // The create revision and version of each key that the batch has changed so far.
        let mut changed: HashMap<&[u8], Option<(i64, i64)>> = HashMap::new();
        let mut lowest = after + 1;
        for event in &revisions.events {
            let kv = valid(event).filter(|kv| (lowest..=highest).contains(&kv.mod_revision));
            let kv = kv.ok_or(EtcdError::InvalidStandbyChange)?;
            lowest = kv.mod_revision;
            let new =
                (event.r#type() == EventType::Put).then_some((kv.create_revision, kv.version));
            let stored = || Some(self.head(&kv.key)?).map(|old| (old.create_revision, old.version));
            let old = changed.insert(&kv.key, new).unwrap_or_else(stored);
            let continues = match (old, new) {
                (old, None) => old.is_some(),
                _ if is_copy => true,
                (None, Some(new)) => new == (kv.mod_revision, 1),
                (Some((created, version)), Some(new)) => new == (created, version + 1),
            };
            if !continues {
                return Err(EtcdError::MirrorDiverged);
            }
        }
        Ok(())
    }

    fn apply_batch(&mut self, batch: MirrorBatch, now_ms: u64) {
        let mut state = self.standing.catalog.standby().clone();
        for lease in batch.leases {
            self.mirror_lease(lease.id, lease.ttl_seconds);
        }
        if let Some(MirroredRevisions {
            events, copy_of, ..
        }) = batch.revisions
        {
            let is_empty = events.is_empty();
            self.apply_events(events);
            if copy_of != 0 {
                state.watchable_from = copy_of + 1;
                state.copying_revision = copy_of;
                if is_empty || self.standing.revision == copy_of {
                    state.copying_revision = 0;
                    self.standing.revision = copy_of;
                    self.standing.compacted = copy_of;
                }
            }
        }
        for id in batch.ended_leases {
            let is_unused = (self.leases.read().get(id)).is_some_and(|lease| lease.keys.is_empty());
            if is_unused {
                self.remove_lease(id);
            }
        }
        let compacted = batch.compacted_revision.min(self.standing.revision);
        self.standing.compacted = self.standing.compacted.max(compacted);
        if let Some(report) = batch.report {
            state.source_revision = report.source_revision;
            if let Some(lag_ms) = report.lag_ms {
                state.synced_at_ms = now_ms.saturating_sub(lag_ms);
            }
        }
        if !batch.documents.is_empty() {
            let documents = batch.documents.into_iter();
            (self.standing.catalog).advance(documents.map(|one| (one.name, one.content)));
        }
        if state != *self.standing.catalog.standby() {
            self.standing.catalog.set_standby(state);
        }
    }

    fn apply_events(&mut self, events: Vec<Event>) {
        for event in events {
            let is_put = event.r#type() == EventType::Put;
            let Some(kv) = event.kv else { continue };
            if kv.mod_revision != self.next_main() {
                self.finish_transaction();
                self.standing.revision = kv.mod_revision - 1;
            }
            // A copy, so that a watcher's queue never keeps the whole batch in memory.
            let key = Bytes::copy_from_slice(&kv.key);
            if is_put {
                if kv.lease != 0 {
                    self.mirror_lease(kv.lease, 0);
                }
                let value = Bytes::copy_from_slice(&kv.value);
                self.put_version(KeyValue { key, value, ..kv });
            } else if let Some(head) = self.head(&key) {
                self.delete(key, head);
            }
        }
        self.finish_transaction();
    }

    /// Grants a lease or changes its TTL. A TTL of 0 is unknown: the source no longer has the lease.
    fn mirror_lease(&mut self, id: i64, ttl: i64) {
        let mut leases = self.leases.write();
        let ttl = match (leases.get(id), ttl) {
            (Some(known), ttl) if ttl == 0 || ttl == known.ttl => return,
            (None, 0) => self.minimum_lease_ttl,
            (_, ttl) => ttl,
        };
        leases.set_ttl(id, ttl);
        self.layers.push_lease(id, leases.row(id));
        self.lease_changes.push(LeaseChange::Granted { id, ttl });
    }
}

/// An event's record, if a store could have produced it.
fn valid(event: &Event) -> Option<&KeyValue> {
    let kv = event.kv.as_ref().filter(|kv| !kv.key.is_empty())?;
    let has_valid_numbers = (1..=kv.mod_revision).contains(&kv.create_revision)
        && (1..=MAX_REVISION).contains(&kv.version);
    match EventType::try_from(event.r#type).ok()? {
        EventType::Put => has_valid_numbers.then_some(kv),
        EventType::Delete => Some(kv),
    }
}
