//! The transactions that move an item, and the record in which it is stored from its first claim on.

use std::ops::Not;
use std::time::Duration;

use bytes::Bytes;
use quorate_types::{Error, ErrorCode};
use serde::{Deserialize, Serialize};

use super::keys::{CLAIMED, DEAD, DELAYS, ItemId, Keys, OPEN, OWNERS, RETURNED};
use super::settings::Settings;
use crate::engine::protocol::unchanged;
use crate::kv::{Compare, Comparison, KeyValue, Op, PutOptions, Txn};

/// The longest delay of an item: 366 days.
pub const MAX_DELAY: Duration = Duration::from_secs(366 * 86_400);
/// One death of a worker is ordinary, and not worth a pause of its other work.
const DEATHS_BEFORE_ISOLATION: u32 = 2;
const NO_CONSUMER: &str = "its consumer died, or lost or dropped the claim";

/// An item that has left the range of new items. Stored as one line of JSON, followed by the value.
#[derive(Clone)]
pub(crate) struct Record {
    pub(crate) id: ItemId,
    pub(crate) header: Header,
    pub(crate) value: Bytes,
}

/// Release 0.4.0 keeps only `deliveries`.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Header {
    pub(crate) deliveries: u32,
    /// Why the last delivery has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// Whether its owner is a timer.
    #[serde(default, skip_serializing_if = "Not::not")]
    delayed: bool,
    /// Whether its consumer works on other items too, any of which may crash it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) shared: bool,
    /// The shared deliveries that have ended with their consumer's lease.
    #[serde(default, skip_serializing_if = "is_zero")]
    deaths: u32,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

pub(crate) fn check_delay(delay: Duration) -> Result<Duration, Error> {
    let too_long = || {
        format!(
            "a delay of {} s is too long; the maximum is 366 days",
            delay.as_secs()
        )
    };
    match delay <= MAX_DELAY {
        true => Ok(delay),
        false => Err(Error::new(ErrorCode::InvalidArgument, too_long())),
    }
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

/// Adds an item that is delivered when the lease `timer` has ended.
pub(crate) fn put_delayed(
    keys: &Keys,
    settings: &Settings,
    id: ItemId,
    value: &[u8],
    timer: i64,
) -> Txn {
    let record = Record::new(id, Bytes::copy_from_slice(value));
    Txn::new()
        .when([settings.are_current(keys)])
        .then(record.hand_to(keys, timer))
}

/// Deletes a delayed item, unless it has become due.
pub(crate) fn delete_delayed(keys: &Keys, delay: &KeyValue) -> Txn {
    let id = keys.id_in(DELAYS, &delay.key);
    let delete = |directory| Op::delete(keys.entry(directory, id.as_str()));
    Txn::new()
        .when([unchanged(delay)])
        .then([CLAIMED, OWNERS, DELAYS].map(delete))
}

/// Ends the delivery or the delay of a claimed item, if it still has no owner.
pub(crate) fn recover(keys: &Keys, settings: &Settings, claimed: &KeyValue) -> Txn {
    let mut record = Record::decode(keys.id_in(CLAIMED, &claimed.key), &claimed.value);
    let has_no_owner = Compare::missing(record.key(keys, OWNERS));
    let Header {
        delayed, shared, ..
    } = record.header;
    if !delayed {
        record.header.error = Some(NO_CONSUMER.to_owned());
        record.header.deaths += u32::from(shared);
    }
    // Another item may have crashed the consumer, so this one gets a delivery alone before it is set aside.
    let next = match delayed || shared {
        true => record.make_ready(keys),
        false => record.put_back(keys, settings),
    };
    Txn::new()
        .when([unchanged(claimed), has_no_owner])
        .then([Op::delete(claimed.key.to_vec())])
        .then(next)
}

/// Makes a dead letter available again, as if it had never been delivered.
pub(crate) fn requeue(keys: &Keys, dead: &KeyValue) -> Txn {
    let record = Record::decode(keys.id_in(DEAD, &dead.key), &dead.value);
    let record = Record::new(record.id, record.value);
    Txn::new()
        .when([unchanged(dead)])
        .then([Op::delete(dead.key.to_vec())])
        .then(record.make_ready(keys))
}

impl Record {
    pub(crate) fn new(id: ItemId, value: Bytes) -> Self {
        let header = Header::default();
        Self { id, header, value }
    }

    /// A stored value without a valid first line counts as the item's value.
    pub(crate) fn decode(id: ItemId, stored: &Bytes) -> Self {
        let decoded = stored.iter().position(|&b| b == b'\n').and_then(|end| {
            let header = serde_json::from_slice(&stored[..end]).ok()?;
            Some((header, stored.slice(end + 1..)))
        });
        let (header, value) = decoded.unwrap_or_else(|| (Header::default(), stored.clone()));
        Self { id, header, value }
    }

    fn encode(&self, delayed: bool, shared: bool) -> Vec<u8> {
        let header = Header {
            delayed,
            shared,
            ..self.header.clone()
        };
        let line = serde_json::to_vec(&header).unwrap_or_default();
        [&line[..], b"\n", &self.value].concat()
    }

    /// Counts a delivery. A consumer that `shares` its process among items must work on a suspect of crashes alone.
    pub(crate) fn begin_delivery(&mut self, settings: &Settings, shares: bool) {
        let header = &mut self.header;
        header.deliveries = header.deliveries.saturating_add(1);
        let is_last = u64::from(header.deliveries) >= settings.max_deliveries();
        let is_suspect = header.deaths >= if is_last { 1 } else { DEATHS_BEFORE_ISOLATION };
        header.shared = shares && !is_suspect;
    }

    /// Whether an item that is released now is set aside.
    pub(crate) fn is_spent(&self, settings: &Settings) -> bool {
        u64::from(self.header.deliveries) >= settings.max_deliveries()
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
                Op::put(
                    self.key(keys, CLAIMED),
                    self.encode(false, self.header.shared),
                ),
                Op::put_with(owner.clone(), "", PutOptions::new().lease(lease)),
                Op::get(owner.clone()),
            ])
            .otherwise([Op::get(owner)])
    }

    /// Holds while the claim with this token does.
    fn while_claimed(&self, keys: &Keys, token: i64, lease: i64) -> Txn {
        let owner = self.key(keys, OWNERS);
        let holds = Compare::create_revision(owner.clone(), Comparison::Equal, token);
        // After a restore, another claim can have the same token.
        let is_own = Compare::lease(owner, Comparison::Equal, lease);
        Txn::new().when([holds, is_own])
    }

    /// Deletes the item, if the claim with this token still holds.
    pub(crate) fn ack(&self, keys: &Keys, token: i64, lease: i64) -> Txn {
        let delete = |directory| Op::delete(self.key(keys, directory));
        (self.while_claimed(keys, token, lease)).then([OWNERS, CLAIMED].map(delete))
    }

    /// Passes the item to the lease `timer`, if the claim with this token still holds.
    pub(crate) fn postpone(&self, keys: &Keys, token: i64, lease: i64, timer: i64) -> Txn {
        (self.while_claimed(keys, token, lease)).then(self.hand_to(keys, timer))
    }

    fn hand_to(&self, keys: &Keys, timer: i64) -> [Op; 3] {
        let leased = |directory| {
            Op::put_with(
                self.key(keys, directory),
                "",
                PutOptions::new().lease(timer),
            )
        };
        let record = Op::put(self.key(keys, CLAIMED), self.encode(true, false));
        [record, leased(OWNERS), leased(DELAYS)]
    }

    /// Ends the delivery without an acknowledgement, if the claim with this token still holds.
    pub(crate) fn release(&self, keys: &Keys, settings: &Settings, token: i64, lease: i64) -> Txn {
        self.ack(keys, token, lease)
            .then(self.put_back(keys, settings))
    }

    /// Takes back a claim that its consumer has never seen, so that it does not count as a delivery.
    pub(crate) fn undo(&self, keys: &Keys, token: i64, lease: i64) -> Txn {
        let mut before = self.clone();
        before.header.deliveries = self.header.deliveries.saturating_sub(1);
        self.ack(keys, token, lease).then(before.make_ready(keys))
    }

    fn put_back(&self, keys: &Keys, settings: &Settings) -> Vec<Op> {
        match self.is_spent(settings) {
            true => vec![Op::put(self.key(keys, DEAD), self.encode(false, false))],
            false => self.make_ready(keys),
        }
    }

    fn make_ready(&self, keys: &Keys) -> Vec<Op> {
        let mut ops = vec![Op::put(self.key(keys, RETURNED), self.encode(false, false))];
        ops.extend(keys.name_of(&self.id).map(|key| Op::put(key, "")));
        ops
    }
}
