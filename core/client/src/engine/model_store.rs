//! A model of etcd's key space, for the property tests of recipes: transactions, ranges, leases and a history of changes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{Compare, PutRequest, RangeRequest, TxnRequest};
use quorate_proto::mvccpb;

use crate::kv::{KeyValue, OpResult, PutResult, RangeResult, Txn, TxnResult};

/// Every lease exists until it is revoked.
#[derive(Clone, Debug, Default)]
pub(crate) struct ModelStore {
    pub(crate) revision: i64,
    pub(crate) keys: BTreeMap<Vec<u8>, KeyValue>,
    revoked: BTreeSet<i64>,
    /// The revision of each key's last put or deletion.
    changed: BTreeMap<Vec<u8>, i64>,
}

fn in_range(key: &[u8], start: &[u8], end: &[u8]) -> bool {
    key == start || (start..end).contains(&key)
}

impl ModelStore {
    /// Applies a transaction; `None`, without any effect, if it attaches a key to a revoked lease.
    pub(crate) fn txn(&mut self, txn: Txn) -> Option<TxnResult> {
        self.send(&txn.into_wire().unwrap())
    }

    pub(crate) fn send(&mut self, txn: &TxnRequest) -> Option<TxnResult> {
        let mut next = self.clone();
        let result = self.apply(txn, &mut next)?;
        *self = next;
        Some(result)
    }

    pub(crate) fn revoke(&mut self, lease: i64) {
        self.revoked.insert(lease);
        self.delete(self.revision + 1, |kv| kv.lease == lease);
    }

    /// Whether a watch of `key` from `revision` has had an event.
    pub(crate) fn has_changed(&self, key: &[u8], revision: i64) -> bool {
        self.changed.get(key).is_some_and(|&at| at >= revision)
    }

    /// The keys for which a watch of a range from `revision` has had an event.
    pub(crate) fn changed_in(&self, start: &[u8], end: &[u8], revision: i64) -> Vec<&Vec<u8>> {
        let keys = self.changed.keys().filter(|key| in_range(key, start, end));
        keys.filter(|key| self.has_changed(key, revision)).collect()
    }

    /// Applies a transaction to `next`. As in etcd, nested comparisons see the state before the transaction, and reads
    /// see its writes.
    fn apply(&self, txn: &TxnRequest, next: &mut Self) -> Option<TxnResult> {
        let succeeded = txn.compare.iter().all(|compare| self.holds(compare));
        let ops = if succeeded {
            &txn.success
        } else {
            &txn.failure
        };
        let revision = self.revision + 1;
        let mut responses = Vec::new();
        for op in ops {
            responses.push(match op.request.as_ref().unwrap() {
                Request::RequestRange(range) => OpResult::Range(next.range(range)),
                Request::RequestPut(put) => OpResult::Put(next.put(revision, put)?),
                Request::RequestDeleteRange(range) => {
                    let selects = |kv: &KeyValue| in_range(&kv.key, &range.key, &range.range_end);
                    OpResult::Deleted(next.delete(revision, selects))
                }
                Request::RequestTxn(nested) => OpResult::Txn(self.apply(nested, next)?),
            });
        }
        Some(TxnResult {
            succeeded,
            revision: next.revision,
            responses,
        })
    }

    fn holds(&self, compare: &Compare) -> bool {
        let selects = |kv: &&KeyValue| in_range(&kv.key, &compare.key, &compare.range_end);
        let mut kvs = self.keys.values().filter(selects);
        Self::holds_for(compare, kvs.next()) && kvs.all(|kv| Self::holds_for(compare, Some(kv)))
    }

    fn holds_for(compare: &Compare, kv: Option<&KeyValue>) -> bool {
        let number = |field: fn(&KeyValue) -> i64| kv.map_or(0, field);
        let ordering = match compare.target_union.as_ref().unwrap() {
            TargetUnion::Version(other) => number(|kv| kv.version).cmp(other),
            TargetUnion::CreateRevision(other) => number(|kv| kv.create_revision).cmp(other),
            TargetUnion::ModRevision(other) => number(|kv| kv.mod_revision).cmp(other),
            TargetUnion::Lease(other) => number(|kv| kv.lease).cmp(other),
            TargetUnion::Value(other) => match kv {
                Some(kv) => kv.value[..].cmp(other),
                None => return false,
            },
        };
        match compare.result() {
            CompareResult::Equal => ordering.is_eq(),
            CompareResult::NotEqual => ordering.is_ne(),
            CompareResult::Greater => ordering.is_gt(),
            CompareResult::Less => ordering.is_lt(),
        }
    }

    pub(crate) fn range(&self, request: &RangeRequest) -> RangeResult {
        let selects = |kv: &&KeyValue| in_range(&kv.key, &request.key, &request.range_end);
        let mut kvs: Vec<_> = self.keys.values().filter(selects).cloned().collect();
        let count = kvs.len() as u64;
        if request.max_create_revision > 0 {
            kvs.retain(|kv| kv.create_revision <= request.max_create_revision);
        }
        match request.sort_target() {
            SortTarget::Key => {}
            SortTarget::Create => kvs.sort_by_key(|kv| kv.create_revision),
            SortTarget::Mod => kvs.sort_by_key(|kv| kv.mod_revision),
            other => panic!("{other:?} is not modelled"),
        }
        if request.sort_order() == SortOrder::Descend {
            kvs.reverse();
        }
        let more = request.limit > 0 && kvs.len() > request.limit as usize;
        if more {
            kvs.truncate(request.limit as usize);
        }
        RangeResult {
            kvs,
            count,
            more,
            revision: self.revision,
        }
    }

    fn put(&mut self, revision: i64, put: &PutRequest) -> Option<PutResult> {
        if self.revoked.contains(&put.lease) {
            return None;
        }
        let old = self.keys.get(&put.key);
        let kv = mvccpb::KeyValue {
            key: put.key.clone().into(),
            value: put.value.clone().into(),
            create_revision: old.map_or(revision, |old| old.create_revision),
            mod_revision: revision,
            version: old.map_or(1, |old| old.version + 1),
            lease: put.lease,
            consul: None,
        };
        let previous = self.keys.insert(put.key.clone(), kv.into());
        self.changed.insert(put.key.clone(), revision);
        self.revision = revision;
        Some(PutResult { revision, previous })
    }

    fn delete(&mut self, revision: i64, selects: impl Fn(&KeyValue) -> bool) -> u64 {
        let selected = self.keys.values().filter(|kv| selects(kv));
        let keys: Vec<_> = selected.map(|kv| kv.key.to_vec()).collect();
        for key in &keys {
            self.keys.remove(key);
            self.changed.insert(key.clone(), revision);
            self.revision = revision;
        }
        keys.len() as u64
    }
}
