//! The handle of a group of partitions, and an owner's checkpoint and handover.

use napi::bindgen_prelude::{BufferSlice, PromiseRaw};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::partitions::{self, Partitions as Group};
use quorate_bridge::Optional;

use crate::arguments::{self, Bytes, Hash, Text, milliseconds};
use crate::delivery::{Cancel, Deliveries, IntoJs, give};
use crate::errors::{Result, raise};
use crate::limits::{self, Limits};
use crate::options::InstanceDescription;
use crate::runner::Runner;
use crate::values::buffer;

/// The options of a group of partitions.
#[napi(object, object_to_js = false)]
pub struct PartitionSettings {
    /// The number of partitions; without it, they are names.
    pub count: Option<f64>,
    /// The time to live of the worker's lease.
    pub ttl_ms: Option<f64>,
    /// The worker's share relative to the others.
    pub weight: Option<f64>,
    /// The worker's stable name.
    #[napi(ts_type = "string")]
    pub worker: Option<Text>,
    /// How long its partitions wait for the return of a worker with a stable name.
    pub grace_ms: Option<f64>,
    /// The time from a handover's request until the guard is lost.
    pub handover_timeout_ms: Option<f64>,
}

/// A group of partitions.
#[napi]
pub struct Partitions(Group);

impl Partitions {
    pub(crate) fn new(group: Group, settings: PartitionSettings) -> Result<Self> {
        let count = |count| arguments::count("count", count);
        let weight = |weight| arguments::count("weight", weight);
        let group = group
            .try_with(settings.count, count, Group::count)?
            .try_with(settings.ttl_ms, milliseconds, Group::ttl)?
            .try_with(settings.weight, weight, Group::weight)?
            .with(settings.worker, Group::worker)
            .try_with(settings.grace_ms, milliseconds, Group::grace)?
            .try_with(
                settings.handover_timeout_ms,
                milliseconds,
                Group::handover_timeout,
            )?;
        Self::checked(group)
    }

    fn checked(group: Group) -> Result<Self> {
        group.check().map_err(raise)?;
        Ok(Self(group))
    }
}

#[napi]
impl Partitions {
    /// Records the instance that later runs register.
    #[napi]
    pub fn register(
        &mut self,
        #[napi(ts_arg_type = "string")] service: Text,
        instance: InstanceDescription,
    ) -> Result<()> {
        *self = Self::checked(self.0.clone().register(instance.registration(service.0)?))?;
        Ok(())
    }

    /// The loop of one call of `run`.
    #[napi]
    pub fn runner(&self, limits: Option<&mut Limits>) -> Result<Runner> {
        Runner::new(self.0.clone().limits(limits::take(limits)).runner())
    }

    /// Stops all runs, also later ones.
    #[napi]
    pub fn stop(&self) {
        self.0.stop();
    }

    /// Adds named partitions.
    #[napi]
    pub fn add<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string[]")] names: Vec<Text>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let (group, names) = (self.0.clone(), strings(names));
        Deliveries::of(env)?.call(env, cancel, Ok(async move { group.add(names).await }))
    }

    /// Removes named partitions with their checkpoints.
    #[napi]
    pub fn remove<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string[]")] names: Vec<Text>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let (group, names) = (self.0.clone(), strings(names));
        Deliveries::of(env)?.call(env, cancel, Ok(async move { group.remove(names).await }))
    }

    /// The name of a key's partition.
    #[napi]
    pub fn partition_of(&self, #[napi(ts_arg_type = "string | Uint8Array")] key: Bytes) -> String {
        self.0.partition_of(key.0)
    }

    /// The index of a hash's partition; nothing in a group without a count.
    #[napi]
    pub fn index_of_hash(
        &self,
        #[napi(ts_arg_type = "bigint | number")] hash: Hash,
    ) -> Option<u32> {
        self.0.index_of_hash(hash.0)
    }
}

fn strings(names: Vec<Text>) -> Vec<String> {
    names.into_iter().map(String::from).collect()
}

/// A partition's checkpoint.
impl IntoJs for Vec<u8> {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, buffer(env, &self)?)
    }
}

/// The checkpoint and the handover of a partition that is owned.
#[napi]
pub struct Tenure(pub(crate) partitions::Tenure);

#[napi]
impl Tenure {
    /// The partition's index, in a group with a count.
    #[napi(getter)]
    pub fn index(&self) -> Option<u32> {
        self.0.index()
    }

    /// The checkpoint as it was received, or last saved.
    #[napi]
    pub fn checkpoint<'env>(&self, env: &'env Env) -> Result<Option<BufferSlice<'env>>> {
        let checkpoint = self.0.checkpoint();
        checkpoint.map(|bytes| buffer(env, &bytes)).transpose()
    }

    /// Writes the checkpoint if the partition is still owned.
    #[napi]
    pub fn save<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let tenure = self.0.clone();
        Deliveries::of(env)?.call(env, cancel, Ok(async move { tenure.save(value.0).await }))
    }

    /// Whether the function must return.
    #[napi]
    pub fn is_stopping(&self) -> bool {
        self.0.is_stopping()
    }

    /// `true` when the function must return; `false` when the time is up.
    #[napi]
    pub fn wait_stopping<'env>(
        &self,
        env: &'env Env,
        timeout_ms: Option<f64>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, bool>> {
        let wait = (self.0).wait_stopping(timeout_ms.map(milliseconds).transpose()?);
        Deliveries::of(env)?.call(env, cancel, Ok(wait))
    }
}
