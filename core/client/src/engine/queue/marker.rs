//! Makes a transaction safe to repeat: it writes a marker key, and does nothing if that is already there.
//!
//! A client reuses its markers, one for each concurrent write, with increasing tags. So their number does
//! not grow with the number of writes, and a delayed copy of an earlier write stays without effect.

use super::keys::{IDEMPOTENCY, Keys, MARKERS};
use crate::engine::protocol::ranges;
use crate::kv::{Compare, Comparison, Op, OpResult, PutOptions, Txn, TxnResult};

/// The marker of one write.
#[derive(Clone, Debug)]
pub(crate) struct Marker {
    key: Vec<u8>,
    tag: i64,
    is_written: Compare,
}

/// The outcome of a marked transaction, over all its attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Written {
    Applied,
    /// The transaction's comparisons failed.
    Rejected,
    /// Another write has used the idempotency key.
    Duplicate,
}

fn encode(tag: i64) -> String {
    format!("{tag:016x}")
}

impl Marker {
    /// `tag` is greater than those of the slot's earlier writes.
    pub(crate) fn in_slot(keys: &Keys, slot: i64, tag: i64) -> Self {
        let key = keys.entry(MARKERS, &encode(slot));
        let is_written = Compare::value(key.clone(), Comparison::Greater, encode(tag - 1));
        Self {
            key,
            tag,
            is_written,
        }
    }

    pub(crate) fn idempotent(keys: &Keys, idempotency_key: &str, tag: i64) -> Self {
        let key = keys.entry(IDEMPOTENCY, idempotency_key);
        let is_written = Compare::exists(key.clone());
        Self {
            key,
            tag,
            is_written,
        }
    }

    /// Every attempt must name the same lease: when the marker has expired, a late attempt then fails.
    pub(crate) fn mark(&self, txn: Txn, lease: i64) -> Txn {
        let options = PutOptions::new().lease(lease);
        let put = Op::put_with(self.key.clone(), encode(self.tag), options);
        Txn::new()
            .when([self.is_written.clone()])
            .then([Op::get(self.key.clone())])
            .otherwise([Op::txn(txn.then([put]))])
    }

    pub(crate) fn outcome(&self, result: &TxnResult) -> Written {
        let [marker] = ranges(result);
        match (result.responses.first(), marker.kvs.first()) {
            (Some(OpResult::Txn(nested)), _) if nested.succeeded => Written::Applied,
            (_, Some(kv)) if kv.value == encode(self.tag) => Written::Applied,
            (_, Some(_)) => Written::Duplicate,
            (_, None) => Written::Rejected,
        }
    }
}
