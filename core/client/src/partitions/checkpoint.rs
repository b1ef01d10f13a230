//! The write of a checkpoint, which never goes back.

use quorate_partition::keys;
use quorate_types::{Error, ErrorCode};

use super::{Partitions, found};
use crate::kv::{Compare, Comparison, Op, Txn, TxnResult};

/// The most bytes in a checkpoint. One response carries those of many partitions.
pub const MAX_CHECKPOINT_BYTES: usize = 16 << 10;

/// The key of one partition's checkpoint.
#[derive(Debug)]
pub(super) struct CheckpointKey {
    key: String,
    /// A key that must exist for a save to be stored, so that a removed partition leaves nothing behind.
    listed: String,
}

impl CheckpointKey {
    pub(super) fn new(group: &Partitions, partition: &str, is_named: bool) -> Self {
        Self {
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
        let put = Txn::new().when([Compare::exists(&*self.listed)]);
        let put = put.then([Op::put(&*self.key, checkpoint)]);
        Ok(Txn::new()
            .when([Compare::mod_revision(
                &*self.key,
                Comparison::Equal,
                revision,
            )])
            .then([Op::txn(put)])
            .otherwise([Op::get(&*self.key)]))
    }

    /// Takes the result of [`Self::save`]. Returns `false` if it must be repeated with the new `revision`.
    pub(super) fn saved(&self, revision: &mut i64, result: TxnResult) -> bool {
        *revision = match result.succeeded {
            true => result.revision,
            false => (result.responses.into_iter().find_map(found)).map_or(0, |kv| kv.mod_revision),
        };
        result.succeeded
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
    Err(Error::new(ErrorCode::InvalidArgument, message))
}
