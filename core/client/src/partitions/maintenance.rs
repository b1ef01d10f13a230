//! The operations of the command line and the sandboxes on a group. They need no count.

use std::time::Duration;

use quorate_partition::records::{Set, decode};
use quorate_partition::{Status, keys};
use quorate_types::{Error, ErrorCode};

use super::checkpoint::{CheckpointKey, Saved, check_size};
use super::{KIND, Partitions};
use crate::engine::protocol::Wake;
use crate::kv::{Compare, Comparison, Op, OpResult, RangeOptions, Txn, TxnResult};
use crate::waiting::{event, within};
use quorate_types::recipe::check_name;

/// Not a stable API.
#[doc(hidden)]
impl Partitions {
    /// The group's workers and partitions.
    ///
    /// # Errors
    /// [`ErrorCode::NotFound`] if it has no keys; those of a read.
    pub async fn status(&self) -> Result<Status, Error> {
        check_name(KIND, &self.name)?;
        match self.read_from(keys::OWNERS).await? {
            (_, read) if read.kvs.is_empty() => Err(self.missing()),
            (group, _) => Ok(group.status()),
        }
    }

    /// A partition's stored checkpoint.
    ///
    /// # Errors
    /// [`ErrorCode::NotFound`] if the set lacks the partition; those of a read.
    pub async fn checkpoint(&self, partition: &str) -> Result<Option<Vec<u8>>, Error> {
        self.find(partition).await?;
        let stored = self
            .client
            .get(self.key(keys::CHECKPOINTS, partition))
            .await?;
        Ok(stored.map(|kv| kv.value.into()))
    }

    /// Saves a checkpoint for the owner with this token, from another process.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if the partition has another owner or none; otherwise as `Partition::save`.
    pub async fn save_as(&self, partition: &str, token: i64, value: Vec<u8>) -> Result<(), Error> {
        self.check_names(partition)?;
        let is_named = self
            .stored_set()
            .await?
            .is_some_and(|set| set.count.is_none());
        let (key, mut revision) = (CheckpointKey::new(self, partition, is_named, token), 0);
        let owner = self.key(keys::OWNERS, partition);
        let is_owner = [
            Compare::exists(&*owner),
            Compare::create_revision(owner, Comparison::Equal, token),
        ];
        loop {
            let save = Op::txn(key.save(&value, revision)?);
            let mut result = self
                .client
                .txn(Txn::new().when(is_owner.clone()).then([save]))
                .await?;
            let Some(OpResult::Txn(save)) = result.responses.pop() else {
                let problem = format!("token {token} no longer owns partition {partition:?}");
                return Err(self.error(ErrorCode::LockLost, problem));
            };
            let save = TxnResult {
                revision: result.revision,
                ..save
            };
            if !matches!(key.saved(&mut revision, save), Saved::Outdated) {
                return Ok(());
            }
        }
    }

    /// Pauses a partition, waits until its work has ended, and returns its checkpoint. A zero timeout does not wait.
    ///
    /// # Errors
    /// [`ErrorCode::NotFound`] if the set lacks the partition; `Timeout`, after which it stays paused; those of a write.
    pub async fn take(&self, partition: &str, timeout: Duration) -> Result<Option<Vec<u8>>, Error> {
        self.find(partition).await?;
        self.client
            .put(self.key(keys::PAUSED, partition), "")
            .await?;
        self.await_owner(partition, false, timeout).await?;
        self.checkpoint(partition).await
    }

    /// Resumes a partition, and waits until it has an owner. A zero timeout does not wait.
    ///
    /// # Errors
    /// As [`Partitions::take`]; [`ErrorCode::FailedPrecondition`] for a checkpoint while it has an owner.
    pub async fn give(
        &self,
        partition: &str,
        checkpoint: Option<Vec<u8>>,
        timeout: Duration,
    ) -> Result<(), Error> {
        self.find(partition).await?;
        let mut txn = Txn::new().then([Op::delete(self.key(keys::PAUSED, partition))]);
        if let Some(checkpoint) = checkpoint {
            check_size(&checkpoint)?;
            txn = txn
                .when([Compare::missing(self.key(keys::OWNERS, partition))])
                .then([Op::put(self.key(keys::CHECKPOINTS, partition), checkpoint)]);
        }
        if !self.client.txn(txn).await?.succeeded {
            let problem = format!(
                "partition {partition:?} has an owner, so its checkpoint cannot be set; pause or take it first"
            );
            return Err(self.error(ErrorCode::FailedPrecondition, problem));
        }
        self.await_owner(partition, true, timeout).await
    }

    /// Deletes the group with its checkpoints.
    ///
    /// # Errors
    /// [`ErrorCode::NotFound`] if it has no keys; `FailedPrecondition` while it has a worker; those of a write.
    pub async fn delete(&self) -> Result<(), Error> {
        check_name(KIND, &self.name)?;
        let is_idle =
            [keys::WORKERS, keys::OWNERS].map(|of| Compare::missing(self.key(of, "")).prefix());
        let txn = Txn::new()
            .when(is_idle)
            .then([Op::delete_prefix(self.key("", ""))]);
        match self.client.txn(txn).await?.responses.pop() {
            Some(OpResult::Deleted(0)) => Err(self.missing()),
            Some(_) => Ok(()),
            None => Err(self.error(
                ErrorCode::FailedPrecondition,
                "it has workers; stop them first",
            )),
        }
    }
}

impl Partitions {
    fn missing(&self) -> Error {
        self.error(ErrorCode::NotFound, "it does not exist; check the name")
    }

    fn check_names(&self, partition: &str) -> Result<(), Error> {
        check_name(KIND, &self.name)?;
        self.check_part("partition", partition)
    }

    async fn stored_set(&self) -> Result<Option<Set>, Error> {
        let stored = self.client.get(self.key(keys::SET, "")).await?;
        Ok(stored.map(|kv| decode(&kv.value)))
    }

    /// Fails if the set lacks a partition. Before the group has a set, a test may prepare any partition.
    async fn find(&self, partition: &str) -> Result<(), Error> {
        self.check_names(partition)?;
        let is_listed = match self.stored_set().await?.map(|set| set.count) {
            None => true,
            Some(None) => self
                .client
                .get(self.key(keys::NAMES, partition))
                .await?
                .is_some(),
            Some(Some(count)) => (partition.parse::<u32>())
                .is_ok_and(|index| index < count && index.to_string() == partition),
        };
        let problem = format!("it has no partition {partition:?}; check the name");
        is_listed
            .then_some(())
            .ok_or_else(|| self.error(ErrorCode::NotFound, problem))
    }

    async fn await_owner(
        &self,
        partition: &str,
        wanted: bool,
        timeout: Duration,
    ) -> Result<(), Error> {
        let (inner, key) = (&self.client.inner, self.key(keys::OWNERS, partition));
        let wait = async {
            while !timeout.is_zero() {
                let read = self.client.range(RangeOptions::key(&*key)).await?;
                if read.kvs.is_empty() != wanted {
                    break;
                }
                event(inner, Wake::after(&*key, read.revision)).await?;
                // The next event of a missing key is its claim, and a short tenure can end before another read.
                if wanted {
                    break;
                }
            }
            Ok(())
        };
        let outcome = if wanted {
            "got no owner"
        } else {
            "was not released"
        };
        let failure = format!("{self}: partition {partition:?} {outcome}");
        within(inner, Some(timeout), &failure, wait).await
    }
}
