//! The tombstones of a service: what was removed lately, in the order in which this node learnt of
//! it.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::Arc;

use crate::view::Tombstone;

#[derive(Default)]
pub(super) struct Removed {
    by_order: BTreeMap<u64, Tombstone>,
    orders: HashMap<Arc<str>, u64>,
    /// By order, the addresses that differ from the id, as far as this node saw them. They are not replicated.
    addresses: BTreeMap<u64, Box<[u8]>>,
}

impl Removed {
    pub(super) fn len(&self) -> usize {
        self.by_order.len()
    }

    pub(super) fn insert(&mut self, order: u64, tombstone: Tombstone, address: Option<&[u8]>) {
        if let Some(address) = address.filter(|address| *address != tombstone.id.as_bytes()) {
            self.addresses.insert(order, address.into());
        }
        self.orders.insert(tombstone.id.clone(), order);
        self.by_order.insert(order, tombstone);
    }

    pub(super) fn get(&self, id: &str) -> Option<&Tombstone> {
        self.by_order.get(self.orders.get(id)?)
    }

    /// The tombstones of instances that had this address and another id, newest first.
    pub(super) fn at_address(&self, address: &[u8]) -> impl Iterator<Item = &Tombstone> {
        let addresses = self.addresses.iter().rev();
        let found = addresses.filter(move |(_, had)| ***had == *address);
        found.filter_map(|(order, _)| self.by_order.get(order))
    }

    /// Each tombstone with the address that its instance had, as far as it is known; newest first.
    pub(super) fn with_addresses(&self) -> impl Iterator<Item = (&Tombstone, &[u8])> {
        self.by_order.iter().rev().map(|(order, tombstone)| {
            let address = self.addresses.get(order).map(|address| &**address);
            (tombstone, address.unwrap_or(tombstone.id.as_bytes()))
        })
    }

    pub(super) fn take_address(&mut self, id: &str) -> Option<Box<[u8]>> {
        self.addresses.remove(self.orders.get(id)?)
    }

    /// Takes out the tombstone of an instance.
    pub(super) fn take(&mut self, id: &str) -> Option<Tombstone> {
        let order = self.orders.remove(id)?;
        self.addresses.remove(&order);
        self.by_order.remove(&order)
    }

    /// The one that has been here longest.
    pub(super) fn oldest(&self) -> Option<&Tombstone> {
        self.by_order.first_key_value().map(|(_, oldest)| oldest)
    }

    /// Forgets that one; returns its order.
    pub(super) fn forget_oldest(&mut self) -> Option<u64> {
        let (order, oldest) = self.by_order.pop_first()?;
        self.orders.remove(&oldest.id);
        self.addresses.remove(&order);
        Some(order)
    }

    pub(super) fn above(&self, above: Bound<u64>) -> impl Iterator<Item = &Tombstone> {
        let newer = self.by_order.range((above, Bound::Unbounded));
        newer.map(|(_, tombstone)| tombstone)
    }
}
