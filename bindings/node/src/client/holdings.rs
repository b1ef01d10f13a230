//! Locks, elections, leases.

use napi::Env;
use napi::bindgen_prelude::{BigInt, PromiseRaw};
use napi_derive::napi;
use quorate::Client;
use quorate::election::Election;
use quorate::lock::{DEFAULT_TTL, LockGuard, LockRequest};
use quorate_bridge::Optional;

use super::Core;
use crate::arguments::{Bytes, Text, count, lease_id, milliseconds};
use crate::delivery::Cancel;
use crate::errors::Result;
use crate::limits::{self, Limits};
use crate::locks::{Guard, Lease};
use crate::runner::Runner;
use crate::stream::Stream;
use crate::values::{Leader, LeaseInfo};

/// Which lock to take, and how.
#[napi(object, object_to_js = false)]
pub struct LockDescription {
    /// The name of the lock or semaphore.
    #[napi(ts_type = "string")]
    pub name: Text,
    /// The number of permits of a semaphore; a lock has none.
    pub limit: Option<f64>,
    /// Whether other shared holders are admitted.
    pub shared: Option<bool>,
    /// The time to live of the holder's lease.
    pub ttl_ms: Option<f64>,
    /// The longest wait.
    pub timeout_ms: Option<f64>,
}

impl LockDescription {
    fn request(self, client: &Client) -> Result<LockRequest> {
        let request = match self.limit {
            Some(limit) => client.semaphore(self.name.0, count("limit", limit)?),
            None => client.lock(self.name.0),
        };
        request
            .with_flag(self.shared == Some(true), LockRequest::shared)
            .try_with(self.ttl_ms, milliseconds, LockRequest::ttl)?
            .try_with(self.timeout_ms, milliseconds, LockRequest::timeout)
    }
}

#[napi]
impl Core {
    /// Takes a lock or a permit, first come, first served.
    #[napi]
    pub fn lock<'env>(
        &self,
        env: &'env Env,
        lock: LockDescription,
        limits: Option<&mut Limits>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Guard>> {
        let request = lock.request(&self.client)?.limits(limits::take(limits));
        self.run(env, cancel, |_| request.acquire())
    }

    /// Takes a lock or a permit if that needs no wait.
    #[napi]
    pub fn try_lock<'env>(
        &self,
        env: &'env Env,
        lock: LockDescription,
        limits: Option<&mut Limits>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Guard>> {
        let request = lock.request(&self.client)?.limits(limits::take(limits));
        self.run(env, cancel, |_| request.try_acquire())
    }

    /// Waits to become the leader.
    #[napi]
    #[allow(clippy::too_many_arguments)]
    pub fn campaign<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
        ttl_ms: Option<f64>,
        timeout_ms: Option<f64>,
        limits: Option<&mut Limits>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Guard>> {
        let election = self.client.election(name.0).limits(limits::take(limits));
        let election = election
            .try_with(ttl_ms, milliseconds, Election::ttl)?
            .try_with(timeout_ms, milliseconds, Election::timeout)?;
        self.run(env, cancel, |_| async move {
            election.campaign(value.0).await.map(LockGuard::from)
        })
    }

    /// The turns of `election.run`.
    #[napi]
    pub fn leader_runner(
        &self,
        #[napi(ts_arg_type = "string")] name: Text,
        #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
        ttl_ms: Option<f64>,
        limits: Option<&mut Limits>,
    ) -> Result<Runner> {
        let ttl = ttl_ms.map_or(Ok(DEFAULT_TTL), milliseconds)?;
        let election = self.client.election(name.0).limits(limits::take(limits));
        Runner::new(Ok(election.ttl(ttl).runner(value.0)))
    }

    /// Who leads now.
    #[napi]
    pub fn leader<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] name: Text,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Option<Leader<'env>>>> {
        let election = self.client.election(name.0);
        self.run(env, cancel, |_| async move { election.leader().await })
    }

    /// The leader there is, then every new leader and every new value.
    #[napi]
    pub fn observe(&self, #[napi(ts_arg_type = "string")] name: Text) -> Stream {
        Stream::new(&self.deliveries, self.client.election(name.0).observe())
    }

    /// Takes a lease, and renews it.
    #[napi]
    pub fn lease<'env>(
        &self,
        env: &'env Env,
        ttl_ms: f64,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Lease>> {
        let ttl = milliseconds(ttl_ms)?;
        self.run(env, cancel, |client| async move { client.lease(ttl).await })
    }

    /// What is left of a lease.
    #[napi]
    pub fn lease_time_to_live<'env>(
        &self,
        env: &'env Env,
        id: BigInt,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Option<LeaseInfo<'env>>>> {
        let id = lease_id(&id)?;
        self.run(env, cancel, |client| async move {
            client.lease_time_to_live(id).await
        })
    }
}
