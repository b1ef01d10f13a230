//! Barriers and scheduled runs, and opening queues, schedules, partitions and configurations.

use napi::Env;
use napi::bindgen_prelude::{BufferSlice, PromiseRaw};
use napi_derive::napi;
use quorate::barrier::{DoubleBarrier, Participant};
use quorate::config::ConfigRequest;
use quorate::lock::DEFAULT_TTL;
use quorate::once::{Once, Run};
use quorate_bridge::Optional;

use super::Core;
use crate::arguments::{Bytes, Text, count, milliseconds};
use crate::config::Config;
use crate::delivery::Cancel;
use crate::errors::{Result, raise};
use crate::limits::{self, Limits};
use crate::locks::Guard;
use crate::partitions::{PartitionSettings, Partitions};
use crate::queue::{Queue, QueueSettings};
use crate::schedule::{Fired, Schedule, ScheduleSettings, scheduled_time};

#[napi]
impl Core {
    /// A work queue.
    #[napi]
    pub fn queue(
        &self,
        #[napi(ts_arg_type = "string")] name: Text,
        settings: QueueSettings,
    ) -> Result<Queue> {
        Queue::new(&self.deliveries, self.client.queue(name.0), settings)
    }

    /// The names of the queues with this prefix.
    #[napi]
    pub fn queues<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] prefix: Text,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Vec<String>>> {
        self.run(env, cancel, |client| async move {
            client.queues(prefix.0).await
        })
    }

    /// A job and its times.
    #[napi]
    pub fn schedule(
        &self,
        #[napi(ts_arg_type = "string")] name: Text,
        #[napi(ts_arg_type = "string")] when: Text,
        settings: ScheduleSettings,
    ) -> Result<Schedule> {
        Schedule::new(self.client.schedule(name.0, when.0), settings)
    }

    /// For the sandbox: lets a replica run a time now, by default the next one, and waits for the end.
    #[napi]
    pub fn fire_schedule<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        scheduled_ms: Option<f64>,
        timeout_ms: f64,
    ) -> Result<PromiseRaw<'env, Fired>> {
        let time = scheduled_ms.map(scheduled_time).transpose()?;
        let timeout = Some(milliseconds(timeout_ms)?);
        self.run(env, None, |client| async move {
            client.fire_schedule(&name.0, time, timeout).await
        })
    }

    /// A group of partitions.
    #[napi]
    pub fn partitions(
        &self,
        #[napi(ts_arg_type = "string")] name: Text,
        settings: PartitionSettings,
    ) -> Result<Partitions> {
        Partitions::new(self.client.partitions(name.0), settings)
    }

    /// For the sandbox: pauses a partition, waits for its work to end, and gives its checkpoint.
    #[napi]
    pub fn take_partition<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] group: Text,
        #[napi(ts_arg_type = "string")] partition: Text,
        timeout_ms: f64,
    ) -> Result<PromiseRaw<'env, Option<BufferSlice<'env>>>> {
        let (group, timeout) = (self.client.partitions(group.0), milliseconds(timeout_ms)?);
        self.run(env, None, |_| async move {
            group.take(&partition.0, timeout).await
        })
    }

    /// For the sandbox: resumes a partition, with this checkpoint if given, and waits for an owner.
    #[napi]
    pub fn give_partition<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] group: Text,
        #[napi(ts_arg_type = "string")] partition: Text,
        #[napi(ts_arg_type = "string | Uint8Array | undefined")] checkpoint: Option<Bytes>,
        timeout_ms: f64,
    ) -> Result<PromiseRaw<'env, ()>> {
        let (group, timeout) = (self.client.partitions(group.0), milliseconds(timeout_ms)?);
        let checkpoint = checkpoint.map(|checkpoint| checkpoint.0);
        self.run(env, None, |_| async move {
            group.give(&partition.0, checkpoint, timeout).await
        })
    }

    /// Starts to load a configuration; JavaScript accepts or rejects its candidates.
    #[napi]
    pub fn config(
        &self,
        #[napi(ts_arg_type = "string")] prefix: Text,
        document: bool,
        json: bool,
        has_validator: bool,
        timeout_ms: Option<f64>,
    ) -> Result<Config> {
        let request = self
            .client
            .config(prefix.0)
            .with_flag(document, ConfigRequest::document)
            .with_flag(json, ConfigRequest::json)
            .try_with(timeout_ms, milliseconds, ConfigRequest::timeout)?;
        let config = request.start(has_validator).map_err(raise)?;
        Ok(Config::new(&self.deliveries, config))
    }

    /// Holds a barrier under a lease.
    #[napi]
    pub fn hold_barrier<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        ttl_ms: Option<f64>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Guard>> {
        let ttl = ttl_ms.map_or(Ok(DEFAULT_TTL), milliseconds)?;
        let barrier = self.client.barrier(name.0);
        self.run(env, cancel, |_| async move { barrier.hold(ttl).await })
    }

    /// Sets a barrier until it is removed.
    #[napi]
    pub fn set_barrier<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let barrier = self.client.barrier(name.0);
        self.run(env, cancel, |_| async move { barrier.set().await })
    }

    /// Removes a barrier; gives whether it was set or held.
    #[napi]
    pub fn remove_barrier<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, bool>> {
        let barrier = self.client.barrier(name.0);
        self.run(env, cancel, |_| async move { barrier.remove().await })
    }

    /// Waits until a barrier is absent.
    #[napi]
    pub fn wait_barrier<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        timeout_ms: Option<f64>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let timeout = timeout_ms.map(milliseconds).transpose()?;
        let barrier = self.client.barrier(name.0);
        self.run(env, cancel, |_| async move { barrier.wait(timeout).await })
    }

    /// Enters a double barrier.
    #[napi]
    pub fn enter_barrier<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        participants: f64,
        ttl_ms: Option<f64>,
        timeout_ms: Option<f64>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Guard>> {
        let participants = count("count", participants)?;
        let barrier = self
            .client
            .double_barrier(name.0, participants)
            .try_with(ttl_ms, milliseconds, DoubleBarrier::ttl)?
            .try_with(timeout_ms, milliseconds, DoubleBarrier::timeout)?;
        self.run(env, cancel, |_| async move {
            barrier.enter().await.map(Participant::into_guard)
        })
    }

    /// Acquires the run for a time in Unix milliseconds; gives nothing if that run is done.
    #[napi]
    #[allow(clippy::too_many_arguments)]
    pub fn acquire_run<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        scheduled_ms: f64,
        ttl_ms: Option<f64>,
        timeout_ms: Option<f64>,
        limits: Option<&mut Limits>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Option<Guard>>> {
        let scheduled = scheduled_time(scheduled_ms)?;
        let once = self
            .client
            .once(name.0, scheduled)
            .limits(limits::take(limits))
            .try_with(ttl_ms, milliseconds, Once::ttl)?
            .try_with(timeout_ms, milliseconds, Once::timeout)?;
        self.run(env, cancel, |_| async move {
            Ok(once.acquire().await?.map(Run::into_guard))
        })
    }
}
