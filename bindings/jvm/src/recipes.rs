//! Acquiring locks, permits, leadership, leases, barriers and scheduled runs.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate::barrier::DoubleBarrier;
use quorate::election::{Election, Leader};
use quorate::lease::LeaseInfo;
use quorate::lock::{DEFAULT_TTL, LockRequest};
use quorate::once::{Once, Run};
use quorate_bridge::{Granted, Optional};

use crate::arguments::{self, Numbers, count, duration, nanos};
use crate::client::RawClient;
use crate::error::{Result, invalid};
use crate::operation::operation;
use crate::runner::RawRunner;
use crate::stream::RawStream;
use crate::value::{Value, list};

fn acquire(request: LockRequest, ttl: Option<i64>, timeout: Option<i64>) -> Result<i64> {
    let request = request
        .with_duration("ttl", ttl, LockRequest::ttl)?
        .with_duration("timeout", timeout, LockRequest::timeout)?;
    operation(request.acquire())
}

#[uniffi::export]
impl RawClient {
    fn lock(
        &self,
        name: String,
        shared: bool,
        ttl: Option<i64>,
        timeout: Option<i64>,
    ) -> Result<i64> {
        let request = self.client.lock(name).limits(self.limits.clone());
        acquire(request.with_flag(shared, LockRequest::shared), ttl, timeout)
    }

    fn try_lock(&self, name: String, shared: bool, ttl: Option<i64>) -> Result<i64> {
        let request = self
            .client
            .lock(name)
            .limits(self.limits.clone())
            .with_flag(shared, LockRequest::shared)
            .with_duration("ttl", ttl, LockRequest::ttl)?;
        operation(request.try_acquire())
    }

    fn semaphore(
        &self,
        name: String,
        limit: i64,
        ttl: Option<i64>,
        timeout: Option<i64>,
    ) -> Result<i64> {
        let request = self.client.semaphore(name, count("limit", limit)?);
        acquire(request.limits(self.limits.clone()), ttl, timeout)
    }

    fn try_semaphore(&self, name: String, limit: i64, ttl: Option<i64>) -> Result<i64> {
        let request = self.client.semaphore(name, count("limit", limit)?);
        operation(
            request
                .limits(self.limits.clone())
                .with_duration("ttl", ttl, LockRequest::ttl)?
                .try_acquire(),
        )
    }

    fn campaign(
        &self,
        name: String,
        value: Vec<u8>,
        ttl: Option<i64>,
        timeout: Option<i64>,
    ) -> Result<i64> {
        let election = self
            .client
            .election(name)
            .limits(self.limits.clone())
            .with_duration("ttl", ttl, Election::ttl)?
            .with_duration("timeout", timeout, Election::timeout)?;
        operation(async move { election.campaign(value).await.map(Granted::new) })
    }

    fn run_as_leader(&self, name: String, value: Vec<u8>, ttl: Option<i64>) -> Result<RawRunner> {
        let election = self
            .client
            .election(name)
            .limits(self.limits.clone())
            .with_duration("ttl", ttl, Election::ttl)?;
        Ok(RawRunner(election.runner(value)))
    }

    fn leader(&self, name: String) -> Result<i64> {
        self.run(|client| async move { client.election(name).leader().await })
    }

    fn observe(&self, name: String) -> Arc<RawStream> {
        RawStream::new(self.client.election(name).observe())
    }

    fn lease(&self, ttl: i64) -> Result<i64> {
        let ttl = duration("ttl", ttl)?;
        self.run(|client| async move { client.lease(ttl).await })
    }

    fn lease_time_to_live(&self, id: i64) -> Result<i64> {
        self.run(|client| async move { client.lease_time_to_live(id).await })
    }

    fn hold_barrier(&self, name: String, ttl: Option<i64>) -> Result<i64> {
        let ttl = ttl.map_or(Ok(DEFAULT_TTL), |ttl| duration("ttl", ttl))?;
        self.run(|client| async move { client.barrier(name).hold(ttl).await })
    }

    fn set_barrier(&self, name: String) -> Result<i64> {
        self.run(|client| async move { client.barrier(name).set().await })
    }

    fn remove_barrier(&self, name: String) -> Result<i64> {
        self.run(|client| async move { client.barrier(name).remove().await })
    }

    fn wait_barrier(&self, name: String, timeout: Option<i64>) -> Result<i64> {
        let timeout = arguments::timeout(timeout)?;
        self.run(|client| async move { client.barrier(name).wait(timeout).await })
    }

    /// Enters a double barrier.
    fn enter(
        &self,
        name: String,
        count: i64,
        ttl: Option<i64>,
        timeout: Option<i64>,
    ) -> Result<i64> {
        let barrier = self
            .client
            .double_barrier(name, arguments::count("count", count)?)
            .with_duration("ttl", ttl, DoubleBarrier::ttl)?
            .with_duration("timeout", timeout, DoubleBarrier::timeout)?;
        operation(async move { Ok(barrier.enter().await?.into_guard()) })
    }

    /// Acquires the run of a job at a scheduled time; `Empty` if that run is done.
    fn once(
        &self,
        name: String,
        epoch_second: i64,
        nano: i32,
        ttl: Option<i64>,
        timeout: Option<i64>,
    ) -> Result<i64> {
        let scheduled = time(epoch_second, nano).ok_or_else(|| {
            invalid(format!(
                "expected a time between 1970 and 9999, got {epoch_second} Unix seconds"
            ))
        })?;
        let once = self
            .client
            .once(name, scheduled)
            .limits(self.limits.clone())
            .with_duration("ttl", ttl, Once::ttl)?
            .with_duration("timeout", timeout, Once::timeout)?;
        operation(async move { Ok(once.acquire().await?.map(Run::into_guard)) })
    }
}

fn time(epoch_second: i64, nano: i32) -> Option<SystemTime> {
    let elapsed = Duration::new(epoch_second.try_into().ok()?, nano.try_into().ok()?);
    SystemTime::UNIX_EPOCH.checked_add(elapsed)
}

impl From<Leader> for Value {
    fn from(leader: Leader) -> Self {
        Self::Leader {
            value: leader.value.into(),
            key: leader.key.into(),
            token: leader.token,
        }
    }
}

impl From<LeaseInfo> for Value {
    fn from(info: LeaseInfo) -> Self {
        Self::LeaseInfo {
            id: info.id,
            granted: nanos(info.granted),
            remaining: nanos(info.remaining),
            keys: list(info.keys),
        }
    }
}
