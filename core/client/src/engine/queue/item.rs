//! The transactions that move an item, and the record in which it is stored from its first claim on.

use bytes::Bytes;
use serde_json::Value;

use super::keys::{CLAIMED, DEAD, ItemId, Keys, OPEN, OWNERS, RETURNED};
use super::settings::Settings;
use crate::engine::protocol::{ranges, unchanged};
use crate::kv::{Compare, Comparison, KeyValue, Op, PutOptions, Txn, TxnResult};

const DELIVERIES: &str = "deliveries";

/// An item that has left the range of new items. Stored as one line of JSON, followed by the value.
#[derive(Clone)]
pub(crate) struct Record {
    pub(crate) id: ItemId,
    pub(crate) deliveries: u32,
    pub(crate) value: Bytes,
}

/// Adds a new item, unless the settings that its key was chosen by have changed.
pub(crate) fn put(
    keys: &Keys,
    settings: &Settings,
    key: Vec<u8>,
    value: &[u8],
    name_key: Option<Vec<u8>>,
) -> Txn {
    Txn::new()
        .when([settings.are_current(keys)])
        .then([Op::put(key, value)])
        .then(name_key.map(|key| Op::put(key, "")))
}

/// Opens a conditional queue.
pub(crate) fn open(keys: &Keys) -> Op {
    Op::put(keys.state(OPEN), "")
}

/// Lists the claims and their owners, for [`orphans`].
pub(crate) fn list_claims(keys: &Keys) -> Txn {
    let list = |directory| Op::range(keys.directory(directory).keys_only());
    Txn::new().then([list(CLAIMED), list(OWNERS)])
}

/// The keys of the claimed items whose owner's lease has ended.
pub(crate) fn orphans(keys: &Keys, listed: &TxnResult) -> Vec<Bytes> {
    let [claims, owners] = ranges(listed);
    let is_orphan = |claim: &&KeyValue| {
        let owner = keys.entry(OWNERS, keys.id_in(CLAIMED, &claim.key).as_str());
        let found = owners.kvs.binary_search_by(|kv| kv.key[..].cmp(&owner));
        found.is_err()
    };
    let orphans = claims.kvs.iter().filter(is_orphan);
    orphans.map(|claim| claim.key.clone()).collect()
}

/// Ends the delivery of a claimed item, if it still has no owner.
pub(crate) fn recover(keys: &Keys, settings: &Settings, claimed: &KeyValue) -> Txn {
    let record = Record::decode(keys.id_in(CLAIMED, &claimed.key), &claimed.value);
    let has_no_owner = Compare::missing(record.key(keys, OWNERS));
    Txn::new()
        .when([unchanged(claimed), has_no_owner])
        .then([Op::delete(claimed.key.to_vec())])
        .then(record.put_back(keys, settings))
}

/// Makes a dead letter available again, as if it had never been delivered.
pub(crate) fn requeue(keys: &Keys, dead: &KeyValue) -> Txn {
    let record = Record::decode(keys.id_in(DEAD, &dead.key), &dead.value);
    Txn::new()
        .when([unchanged(dead)])
        .then([Op::delete(dead.key.to_vec())])
        .then(record.make_ready(keys, 0))
}

impl Record {
    /// A stored value without a valid first line counts as the item's value.
    pub(crate) fn decode(id: ItemId, stored: &Bytes) -> Self {
        let decoded = stored.iter().position(|&b| b == b'\n').and_then(|end| {
            let header: Value = serde_json::from_slice(&stored[..end]).ok()?;
            let deliveries = u32::try_from(header.get(DELIVERIES)?.as_u64()?).ok()?;
            Some((deliveries, stored.slice(end + 1..)))
        });
        let (deliveries, value) = decoded.unwrap_or_else(|| (0, stored.clone()));
        Self {
            id,
            deliveries,
            value,
        }
    }

    fn encode(&self, deliveries: u32) -> Vec<u8> {
        let header = format!("{{\"{DELIVERIES}\":{deliveries}}}\n");
        [header.as_bytes(), &self.value].concat()
    }

    pub(crate) fn key(&self, keys: &Keys, directory: &str) -> Vec<u8> {
        keys.entry(directory, self.id.as_str())
    }

    /// Moves the item from `source` to a claim. The last response is the owner key, whoever has written it.
    pub(crate) fn claim(
        &self,
        keys: &Keys,
        settings: &Settings,
        source: &KeyValue,
        lease: i64,
        also: Vec<Op>,
    ) -> Txn {
        let owner = self.key(keys, OWNERS);
        Txn::new()
            .when([unchanged(source), settings.are_current(keys)])
            .then(also)
            .then(keys.name_of(&self.id).map(Op::delete))
            .then([
                Op::delete(source.key.to_vec()),
                Op::put(self.key(keys, CLAIMED), self.encode(self.deliveries)),
                Op::put_with(owner.clone(), "", PutOptions::new().lease(lease)),
                Op::get(owner.clone()),
            ])
            .otherwise([Op::get(owner)])
    }

    /// Deletes the item, if the claim with this token still holds.
    pub(crate) fn ack(&self, keys: &Keys, token: i64, lease: i64) -> Txn {
        let owner = self.key(keys, OWNERS);
        let holds = Compare::create_revision(owner.clone(), Comparison::Equal, token);
        // After a restore, another claim can have the same token.
        let is_own = Compare::lease(owner.clone(), Comparison::Equal, lease);
        Txn::new()
            .when([holds, is_own])
            .then([Op::delete(owner), Op::delete(self.key(keys, CLAIMED))])
    }

    /// Ends the delivery without an acknowledgement, if the claim with this token still holds.
    pub(crate) fn release(&self, keys: &Keys, settings: &Settings, token: i64, lease: i64) -> Txn {
        self.ack(keys, token, lease)
            .then(self.put_back(keys, settings))
    }

    /// Takes back a claim that its consumer has never seen, so that it does not count as a delivery.
    pub(crate) fn undo(&self, keys: &Keys, token: i64, lease: i64) -> Txn {
        let ready = self.make_ready(keys, self.deliveries.saturating_sub(1));
        self.ack(keys, token, lease).then(ready)
    }

    fn put_back(&self, keys: &Keys, settings: &Settings) -> Vec<Op> {
        if u64::from(self.deliveries) < settings.max_deliveries() {
            return self.make_ready(keys, self.deliveries);
        }
        vec![Op::put(self.key(keys, DEAD), self.encode(self.deliveries))]
    }

    fn make_ready(&self, keys: &Keys, deliveries: u32) -> Vec<Op> {
        let mut ops = vec![Op::put(self.key(keys, RETURNED), self.encode(deliveries))];
        ops.extend(keys.name_of(&self.id).map(|key| Op::put(key, "")));
        ops
    }
}
