//! The write of a checkpoint, which never goes back.

use quorate_partition::keys;
use quorate_types::Error;

use super::{Partitions, found};
use crate::kv::{Compare, Comparison, Op, OpResult, Txn, TxnResult};

/// The most bytes in a checkpoint. One response carries those of many partitions.
pub const MAX_CHECKPOINT_BYTES: usize = 16 << 10;

/// The key of one partition's checkpoint.
#[derive(Debug)]
pub(super) struct CheckpointKey {
    key: String,
    /// A key that must exist for a save to be stored, so that a removed partition leaves nothing behind.
    listed: String,
    /// A name that is younger than the owner's token was removed and added again, and is another partition.
    token: i64,
}

/// The result of a save.
pub(super) enum Saved {
    Stored,
    /// The partition no longer exists, so the checkpoint was dropped.
    Removed,
    /// The save must be repeated with the new revision.
    Outdated,
}

impl CheckpointKey {
    pub(super) fn new(group: &Partitions, partition: &str, is_named: bool, token: i64) -> Self {
        Self {
            token,
            key: group.key(keys::CHECKPOINTS, partition),
            listed: match is_named {
                true => group.key(keys::NAMES, partition),
                false => group.key(keys::OWNERS, partition),
            },
        }
    }

    /// The write of a checkpoint whose mod revision is `revision`. A save that has timed out can still be on its way;
    /// the comparison keeps it from overwriting a later one.
    pub(super) fn save(&self, checkpoint: &[u8], revision: i64) -> Result<Txn, Error> {
        check_size(checkpoint)?;
        let is_same = Compare::create_revision(&*self.listed, Comparison::Less, self.token + 1);
        let put = Txn::new().when([Compare::exists(&*self.listed), is_same]);
        let put = put.then([Op::put(&*self.key, checkpoint)]);
        Ok(Txn::new()
            .when([Compare::written_at(&*self.key, revision)])
            .then([Op::txn(put)])
            .otherwise([Op::get(&*self.key)]))
    }

    /// Takes the result of [`Self::save`], and updates `revision`.
    pub(super) fn saved(&self, revision: &mut i64, result: TxnResult) -> Saved {
        match result.responses.into_iter().next() {
            Some(OpResult::Txn(put)) if put.succeeded => {
                *revision = result.revision;
                Saved::Stored
            }
            Some(OpResult::Txn(_)) => Saved::Removed,
            read => {
                *revision = read.and_then(found).map_or(0, |kv| kv.mod_revision);
                Saved::Outdated
            }
        }
    }
}

pub(super) fn check_size(checkpoint: &[u8]) -> Result<(), Error> {
    if checkpoint.len() <= MAX_CHECKPOINT_BYTES {
        return Ok(());
    }
    let message = format!(
        "the checkpoint has {} bytes, and the maximum is {MAX_CHECKPOINT_BYTES}; store larger state with a fenced write",
        checkpoint.len()
    );
    Err(Error::invalid(message))
}
