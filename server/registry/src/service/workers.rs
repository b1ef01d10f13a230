//! A service's local [workers](quorate_types::worker) by address, so that an address is evicted and lost only once.

use std::collections::{BTreeMap, BTreeSet};

use crate::lease_clock::WAY_BACK;
use crate::record::Record;

#[derive(Default)]
pub(crate) struct Workers {
    by_address: BTreeMap<Box<[u8]>, Address>,
    /// All but one worker of each address.
    extra: usize,
}

#[derive(Default)]
struct Address {
    /// Without the placeholder's.
    ids: BTreeSet<Box<[u8]>>,
    count: usize,
    /// Until when, on the lease clock, the eviction of its first worker covers the others.
    paid_until: u64,
}

impl Workers {
    /// The number of instances minus the number of their endpoints.
    pub(crate) fn extra(&self) -> usize {
        self.extra
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_address.is_empty()
    }

    pub(crate) fn are_at(&self, address: &[u8]) -> bool {
        self.by_address.contains_key(address)
    }

    /// Whether an instance is a worker, and its address has a registered one.
    pub(super) fn has_address_of(&self, record: &Record) -> bool {
        record.worker().is_some() && self.are_at(record.address())
    }

    /// Adds (1) or removes (-1) an instance. Returns whether that changes [`extra`](Self::extra).
    pub(super) fn count(&mut self, record: &Record, change: isize) -> bool {
        let Some(worker) = record.worker() else {
            return false;
        };
        let address = self.by_address.entry(record.address().into()).or_default();
        let before = address.count;
        address.count = before.wrapping_add_signed(change);
        if change < 0 {
            address.ids.remove(record.id());
        } else if !worker.is_placeholder() {
            address.ids.insert(record.id().into());
        }
        let is_extra = before.max(address.count) > 1;
        if is_extra {
            self.extra = self.extra.wrapping_add_signed(change);
        } else if address.count == 0 {
            self.by_address.remove(record.address());
        }
        is_extra
    }

    /// Whether an instance's eviction spends the budget. The worker with the lowest id pays for its address. The last
    /// one cannot: workers at different nodes expire together, and each node would still see another.
    pub(crate) fn pays(&self, record: &Record, now: u64) -> bool {
        let address = record
            .worker()
            .and_then(|_| self.by_address.get(record.address()));
        address.is_none_or(|address| {
            address.paid_until <= now && address.ids.first().is_some_and(|id| **id == *record.id())
        })
    }

    /// Notes that any node has evicted an instance, which is removed already.
    pub(super) fn evicted(&mut self, record: &Record, now: u64) {
        if record
            .worker()
            .is_some_and(|worker| !worker.is_placeholder())
            && let Some(address) = self.by_address.get_mut(record.address())
            && address.ids.first().is_some_and(|id| **id > *record.id())
        {
            address.paid_until = now + record.ttl_ms() + WAY_BACK;
        }
    }
}
