//! Groups of partitions, and the methods that an owned partition adds to its guard.

use quorate::Error;
use quorate::partitions::Partitions;
use quorate_bridge::Optional;

use crate::RUNTIMES;
use crate::arguments::{self, Numbers};
use crate::client::RawClient;
use crate::discovery::RawInstance;
use crate::error::Result;
use crate::guard::RawGuard;
use crate::operation::operation;
use crate::registration::registration;
use crate::runner::RawRunner;

#[derive(uniffi::Record)]
pub(crate) struct RawGroup {
    name: String,
    count: Option<i64>,
    ttl: Option<i64>,
    weight: Option<i64>,
    worker: Option<String>,
    grace: Option<i64>,
    handover_timeout: Option<i64>,
    /// Set together with `instance`.
    service: Option<String>,
    instance: Option<RawInstance>,
}

impl RawGroup {
    fn of(self, raw: &RawClient) -> Result<Partitions, Error> {
        let instance = self.service.zip(self.instance);
        let instance = instance.map(|(service, instance)| registration(service, instance));
        let group = raw
            .client
            .partitions(self.name)
            .limits(raw.limits.clone())
            .with(self.worker, Partitions::worker)
            .with(instance.transpose()?, Partitions::register)
            .with_count("count", self.count, Partitions::count)?
            .with_count("weight", self.weight, Partitions::weight)?
            .with_duration("ttl", self.ttl, Partitions::ttl)?
            .with_duration("grace", self.grace, Partitions::grace)?
            .with_duration(
                "handoverTimeout",
                self.handover_timeout,
                Partitions::handover_timeout,
            )?;
        group.check()?;
        Ok(group)
    }
}

#[uniffi::export]
impl RawClient {
    /// Joins the group at once.
    fn run_partitions(&self, group: RawGroup) -> Result<RawRunner> {
        let _inside = RUNTIMES.handle()?.enter();
        Ok(RawRunner(group.of(self)?.runner()?))
    }

    fn add_partitions(&self, group: RawGroup, names: Vec<String>) -> Result<i64> {
        let group = group.of(self)?;
        operation(async move { group.add(names).await })
    }

    fn remove_partitions(&self, group: RawGroup, names: Vec<String>) -> Result<i64> {
        let group = group.of(self)?;
        operation(async move { group.remove(names).await })
    }

    fn partition_of(&self, group: RawGroup, key: Vec<u8>) -> Result<String> {
        Ok(group.of(self)?.partition_of(key))
    }
}

#[uniffi::export]
impl RawGuard {
    fn index(&self) -> Result<Option<i32>> {
        Ok(self.tenure()?.index().map(u32::cast_signed))
    }

    fn checkpoint(&self) -> Result<Option<Vec<u8>>> {
        Ok(self.tenure()?.checkpoint())
    }

    fn save(&self, checkpoint: Vec<u8>) -> Result<i64> {
        let tenure = self.tenure()?.clone();
        operation(async move { tenure.save(checkpoint).await })
    }

    fn is_stopping(&self) -> Result<bool> {
        Ok(self.tenure()?.is_stopping())
    }

    /// Waits until the partition is stopping. The result is `false` after the timeout.
    fn wait_stopping(&self, timeout: Option<i64>) -> Result<i64> {
        operation(self.tenure()?.wait_stopping(arguments::timeout(timeout)?))
    }
}
