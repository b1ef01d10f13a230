//! One write transaction under way: single puts, deletes and leases.
//!
//! The index and the lease table are changed as it goes; readers ignore what is newer than their
//! view. If the transaction can't be finished the store is faulted, and the node ends.

use std::cell::Cell;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;
use quorate_proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, LeaseGrantResponse, LeaseRevokeResponse, PutRequest,
    PutResponse,
};
use quorate_proto::log::{LeaseCheckpoint, LeaseGrant};
use quorate_proto::mvccpb::event::EventType;
use quorate_proto::mvccpb::{ConsulAttributes, Event, KeyValue};

use crate::consul;
use crate::error::{EtcdError, Stop, StoreFault};
use crate::index::{Head, value_bytes};
use crate::key_range::KeyRange;
use crate::lease_rows::LeaseRow;
use crate::lease_table::{Lease, LeaseTable, MAXIMUM_LEASE_TTL};
use crate::memtable::Layers;
use crate::operations::Operations;
use crate::range::header;
use crate::record::{Record, add_attributes};
use crate::response_size::Responses;
use crate::revision::Revision;
use crate::space;
use crate::tables::Standing;
use crate::view::{Reader, State};
use crate::watch::{Change, Transaction};

/// A lease came or went; the lease clock hears of it once it is published.
pub(crate) enum LeaseChange {
    Granted {
        id: i64,
        ttl: i64,
    },
    Revoked {
        id: i64,
    },
    /// The cluster is a standby: no lease expires.
    Paused,
    /// The standby was promoted: every lease has its full TTL.
    Resumed,
}

/// The transaction of one batch.
pub(crate) struct Writing<'a> {
    pub(crate) state: &'a RwLock<State>,
    pub(crate) leases: &'a RwLock<LeaseTable>,
    pub(crate) layers: &'a Layers,
    pub(crate) operations: &'a Operations,
    /// Shortest TTL given out, in seconds.
    pub(crate) minimum_lease_ttl: i64,
    pub(crate) standing: &'a mut Standing,
    /// Changes of the command under way.
    pub(crate) changes: Vec<Change>,
    /// Changes of finished commands, one per revision.
    pub(crate) transactions: Vec<Arc<Transaction>>,
    pub(crate) lease_changes: Vec<LeaseChange>,
    /// The size of the rows written.
    pub(crate) written_bytes: u64,
    /// A row under construction; kept to reuse its memory.
    pub(crate) row: Vec<u8>,
    pub(crate) responses: Responses,
}

impl Writing<'_> {
    /// The revision of the next change, and of those made by the command under way.
    pub(crate) fn next_main(&self) -> i64 {
        self.standing.revision + 1
    }

    /// The revision as the command under way sees it.
    pub(crate) fn revision(&self) -> i64 {
        if self.changes.is_empty() {
            self.standing.revision
        } else {
            self.next_main()
        }
    }

    pub(crate) fn is_untouched(&self) -> bool {
        self.changes.is_empty()
    }

    /// Reads that see this transaction's own writes.
    pub(crate) fn reader(&self) -> Reader<'_> {
        Reader {
            state: self.state,
            layers: self.layers,
            revision: self.revision(),
            compacted: self.standing.compacted,
            is_copying: false,
            room: Cell::new(usize::MAX),
        }
    }

    /// Ends a command: what it changed, if anything, is one revision.
    pub(crate) fn finish_transaction(&mut self) {
        if !self.changes.is_empty() {
            let main = self.next_main();
            self.standing.revision = main;
            let changes = std::mem::take(&mut self.changes);
            self.transactions
                .push(Arc::new(Transaction::new(main, changes)));
        }
    }

    pub(crate) fn head(&self, key: &[u8]) -> Option<Head> {
        self.state.read().index.head(key)
    }

    fn write_row(
        &mut self,
        revision: Revision,
        record: Record<'_>,
        consul: Option<&ConsulAttributes>,
    ) {
        record.encode(&mut self.row);
        add_attributes(&mut self.row, consul);
        self.layers.push_row(revision, &self.row);
        self.written_bytes += space::row_bytes(self.row.len());
    }

    fn next_revision(&self) -> Revision {
        // A transaction's changes are bounded by memory long before this saturates.
        let sub = u32::try_from(self.changes.len()).unwrap_or(u32::MAX);
        Revision::new(self.next_main(), sub)
    }

    /// The checks of a put in a transaction that depend on the state. etcd's order: where more
    /// than one fails, it decides which error is told.
    pub(crate) fn check_put(&self, request: &PutRequest) -> Result<(), EtcdError> {
        if (request.ignore_value || request.ignore_lease) && self.head(&request.key).is_none() {
            return Err(EtcdError::KeyNotFound);
        }
        self.check_lease(request)
    }

    /// Whether the lease a put names is there. A put by itself makes this its first check.
    pub(crate) fn check_lease(&self, request: &PutRequest) -> Result<(), EtcdError> {
        let lease = request.lease;
        if lease != 0 && !request.ignore_lease && !self.leases.read().contains(lease) {
            return Err(EtcdError::LeaseNotFound);
        }
        Ok(())
    }

    /// Writes a key; the checks have been made.
    pub(crate) fn put(&mut self, request: PutRequest) -> Result<PutResponse, StoreFault> {
        let old = self.head(&request.key);
        let old_lease = old.map_or(0, |old| old.lease);
        let lease = if request.ignore_lease {
            old_lease
        } else {
            request.lease
        };
        // Consul's attributes stay with the value, or with the session that holds the key.
        let keeps_attributes =
            lease == old_lease && (request.ignore_value || consul::is_session_lease(lease));
        let old_kv = match old {
            Some(old) if request.prev_kv || request.ignore_value || keeps_attributes => {
                Some(self.reader().key_value(old.revision)?)
            }
            _ => None,
        };
        let key = Bytes::from(request.key);
        let value = match &old_kv {
            Some(old) if request.ignore_value => old.value.clone(),
            _ => Bytes::from(request.value),
        };
        let kept = old_kv.as_ref().filter(|_| keeps_attributes);
        let consul = kept.and_then(|old| old.consul.clone());
        let revision = self.next_revision();
        let head = self.state.write().index.put(&key, revision, lease, &value);
        self.record_put(key, value, consul, old, head);
        Ok(PutResponse {
            header: header(self.revision()),
            prev_kv: old_kv.filter(|_| request.prev_kv),
        })
    }

    /// Writes the next version of a key with this value, lease and attributes; the checks have been made.
    pub(crate) fn put_next(&mut self, kv: KeyValue) {
        let (old, revision) = (self.head(&kv.key), self.next_revision());
        let head = (self.state.write().index).put(&kv.key, revision, kv.lease, &kv.value);
        self.record_put(kv.key, kv.value, kv.consul, old, head);
    }

    /// Writes a key with the create revision, version and lease that it has in another cluster.
    pub(crate) fn put_version(&mut self, kv: KeyValue) {
        let old = self.head(&kv.key);
        let head = Head {
            revision: self.next_revision(),
            create_revision: kv.create_revision,
            version: kv.version,
            lease: kv.lease,
            value_bytes: value_bytes(&kv.value),
        };
        (self.state.write().index).load(&kv.key, head.revision, Some(head));
        self.record_put(kv.key, kv.value, kv.consul, old, head);
    }

    /// Adds the row, the lease attachment and the event of a put that the index already has.
    fn record_put(
        &mut self,
        key: Bytes,
        value: Bytes,
        consul: Option<Box<ConsulAttributes>>,
        old: Option<Head>,
        head: Head,
    ) {
        if consul.is_some() {
            consul::mark_attributes(&mut self.standing.catalog);
        }
        let (revision, lease) = (head.revision, head.lease);
        let kv = KeyValue {
            key,
            value,
            create_revision: head.create_revision,
            mod_revision: revision.main,
            version: head.version,
            lease,
            consul,
        };
        self.write_row(revision, Record::put(&kv), kv.consul.as_deref());
        let old_lease = old.map_or(0, |old| old.lease);
        if old_lease != lease {
            self.leases.write().reattach(&kv.key, old_lease, lease);
        }
        // Most commands make one.
        if self.changes.is_empty() {
            self.changes.reserve_exact(1);
        }
        self.changes.push(Change {
            event: Event {
                r#type: EventType::Put.into(),
                kv: Some(kv),
                prev_kv: None,
            },
            previous: old.map(|old| old.revision),
        });
    }

    /// Deletes what is in a range, in key order.
    pub(crate) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, StoreFault> {
        let range = KeyRange::borrowed(&request.key, &request.range_end);
        let doomed: Vec<(Bytes, Head)> = match range.single() {
            Some(key) => self
                .head(key)
                .map(|head| (key.clone(), head))
                .into_iter()
                .collect(),
            None => {
                let state = self.state.read();
                let heads = state.index.heads(range);
                let owned = heads.map(|(key, head)| (Bytes::copy_from_slice(key), head));
                owned.collect()
            }
        };
        let mut prev_kvs = Vec::new();
        if request.prev_kv {
            let reader = self.reader();
            for (_, head) in &doomed {
                prev_kvs.push(reader.key_value(head.revision)?);
            }
        }
        let deleted = doomed.len();
        for (key, head) in doomed {
            self.delete(key, head);
        }
        Ok(DeleteRangeResponse {
            header: header(self.revision()),
            deleted: i64::try_from(deleted).unwrap_or(i64::MAX),
            prev_kvs,
        })
    }

    pub(crate) fn delete(&mut self, key: Bytes, head: Head) {
        let revision = self.next_revision();
        self.write_row(revision, Record::tombstone(&key), None);
        // As in etcd, a watcher's previous version is the one before this whole revision.
        let previous = if head.revision.main == revision.main {
            self.state.read().index.before(&key, revision.main)
        } else {
            Some(head.revision)
        };
        self.state.write().index.delete(&key, revision);
        if head.lease != 0 {
            self.leases.write().reattach(&key, head.lease, 0);
        }
        self.changes.push(Change {
            event: Event {
                r#type: EventType::Delete.into(),
                kv: Some(KeyValue {
                    key,
                    mod_revision: revision.main,
                    ..KeyValue::default()
                }),
                prev_kv: None,
            },
            previous,
        });
    }

    pub(crate) fn grant_lease(
        &mut self,
        request: &LeaseGrant,
        holder: Option<Arc<str>>,
    ) -> Result<LeaseGrantResponse, Stop> {
        if request.id == 0 {
            return Err(EtcdError::LeaseNotFound.into());
        }
        if request.ttl_seconds > MAXIMUM_LEASE_TTL {
            return Err(EtcdError::LeaseTtlTooLarge.into());
        }
        if self.leases.read().contains(request.id) {
            return Err(EtcdError::LeaseExists.into());
        }
        let ttl = request.ttl_seconds.max(self.minimum_lease_ttl);
        let row = LeaseRow {
            ttl,
            remaining: 0,
            holder,
        };
        self.layers.push_lease(request.id, Some(row.clone()));
        self.leases.write().insert(request.id, row);
        self.lease_changes.push(LeaseChange::Granted {
            id: request.id,
            ttl,
        });
        Ok(LeaseGrantResponse {
            header: header(self.revision()),
            id: request.id,
            ttl,
            error: String::new(),
        })
    }

    /// Ends a lease, and leaves its keys to the caller.
    pub(crate) fn remove_lease(&mut self, id: i64) -> Option<Lease> {
        let lease = self.leases.write().remove(id)?;
        self.layers.push_lease(id, None);
        self.lease_changes.push(LeaseChange::Revoked { id });
        Some(lease)
    }

    /// Ends a lease and deletes its keys, in key order, in one revision. A Consul session may release them instead.
    pub(crate) fn revoke_lease(&mut self, id: i64) -> Result<LeaseRevokeResponse, Stop> {
        let lease = self.remove_lease(id).ok_or(EtcdError::LeaseNotFound)?;
        let keys = if consul::is_session_lease(id) {
            self.end_session(id, lease.keys)?
        } else {
            lease.keys
        };
        for key in keys {
            if let Some(head) = self.head(&key) {
                self.delete(key, head);
            }
        }
        Ok(LeaseRevokeResponse {
            header: header(self.revision()),
        })
    }

    /// Notes how much leases have left, for a later leader. Unknown leases are skipped: they may
    /// have been revoked since the checkpoint was proposed.
    pub(crate) fn checkpoint_leases(&mut self, request: &LeaseCheckpoint) {
        for lease in &request.leases {
            let mut leases = self.leases.write();
            let Some(ttl) = leases.get(lease.id).map(|known| known.ttl) else {
                continue;
            };
            // All of it is the same as no checkpoint.
            let remaining = match lease.remaining_seconds {
                left if left >= ttl => 0,
                left => left.max(1),
            };
            leases.checkpoint(lease.id, remaining);
            self.layers.push_lease(lease.id, leases.row(lease.id));
        }
    }
}

#[cfg(test)]
mod tests;
