//! Leases as the replicated state knows them: what was granted, and which keys hang on them.
//!
//! How long they still have is the lease clock's knowledge, on the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quorate_share::{Tally, Usage};

use crate::lease_rows::LeaseRow;

/// Leases longer than this are refused, as in etcd; in seconds.
pub const MAXIMUM_LEASE_TTL: i64 = 9_000_000_000;

/// One granted lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lease {
    /// Granted TTL in seconds.
    pub(crate) ttl: i64,
    /// Seconds left at the last checkpoint; 0 means all of it.
    pub(crate) remaining: i64,
    /// Attached keys; ordered, since a revoke deletes in key order.
    pub(crate) keys: BTreeSet<Bytes>,
    /// As [`LeaseRow::holder`].
    pub(crate) holder: Option<Arc<str>>,
}

/// Every lease.
#[derive(Debug, Default)]
pub(crate) struct LeaseTable {
    leases: BTreeMap<i64, Lease>,
    holders: Tally<Arc<str>>,
}

impl LeaseTable {
    pub(crate) fn get(&self, id: i64) -> Option<&Lease> {
        self.leases.get(&id)
    }

    pub(crate) fn contains(&self, id: i64) -> bool {
        self.leases.contains_key(&id)
    }

    pub(crate) fn len(&self) -> usize {
        self.leases.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (i64, &Lease)> {
        self.leases.iter().map(|(&id, lease)| (id, lease))
    }

    /// What to store of a lease.
    pub(crate) fn row(&self, id: i64) -> Option<LeaseRow> {
        self.get(id).map(|lease| LeaseRow {
            ttl: lease.ttl,
            remaining: lease.remaining,
            holder: lease.holder.clone(),
        })
    }

    /// Adds a lease whose id is new.
    pub(crate) fn insert(&mut self, id: i64, row: LeaseRow) {
        if let Some(holder) = &row.holder {
            self.holders.add(Arc::clone(holder), 1);
        }
        let lease = Lease {
            ttl: row.ttl,
            remaining: row.remaining,
            keys: BTreeSet::new(),
            holder: row.holder,
        };
        self.leases.insert(id, lease);
    }

    pub(crate) fn usage(&self, user: &str, is_root: bool) -> Usage {
        Usage {
            total: self.len(),
            ..self.holders.usage(user, is_root)
        }
    }

    /// Adds a lease, or gives one another TTL, with all of it left.
    pub(crate) fn set_ttl(&mut self, id: i64, ttl: i64) {
        let lease = self.leases.entry(id).or_default();
        (lease.ttl, lease.remaining) = (ttl, 0);
    }

    pub(crate) fn remove(&mut self, id: i64) -> Option<Lease> {
        let lease = self.leases.remove(&id)?;
        if let Some(holder) = &lease.holder {
            self.holders.remove(holder, 1);
        }
        Some(lease)
    }

    /// Sets what is left, in seconds; 0 means all of it.
    pub(crate) fn checkpoint(&mut self, id: i64, remaining: i64) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.remaining = remaining;
        }
    }

    /// Moves a key from one lease to another; 0 is no lease.
    pub(crate) fn reattach(&mut self, key: &[u8], from: i64, to: i64) {
        if from == to {
            return;
        }
        if let Some(lease) = self.leases.get_mut(&from) {
            lease.keys.remove(key);
        }
        if let Some(lease) = self.leases.get_mut(&to) {
            lease.keys.insert(Bytes::copy_from_slice(key));
        }
    }
}
