//! Guards and leases that are held.

use std::rc::Rc;

use futures::TryFutureExt;
use napi::bindgen_prelude::{BigInt, BufferSlice, PromiseRaw};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::lock::{Fence, LockGuard};
use quorate::runner::{Failure, Outcome};
use quorate::{ErrorCode, lease};
use quorate_bridge::Holding;

use crate::arguments::{Bytes, Text, milliseconds};
use crate::delivery::{Cancel, Deliveries, IntoJs, Pending, give};
use crate::errors::{Result, raise};
use crate::held::held;
use crate::options::InstanceDescription;
use crate::registration::Registration;
use crate::runner::PendingTurn;
use crate::txn::{Put, Transaction};
use crate::values::{PutResult, TxnResult, buffer};

/// A held lock, permit, leadership, barrier, claim, run, partition or participant of a double barrier.
#[napi]
pub struct Guard {
    guard: quorate_bridge::Guard,
    fence: Fence,
    deliveries: Rc<Deliveries>,
}
held!(Guard, guard.holding, unlock: LockGuard::unlock);

impl Guard {
    pub(crate) fn new(env: &Env, guard: quorate_bridge::Guard) -> Result<Self> {
        let fence = guard.fence().map_err(raise)?.clone();
        fence.set_collectable();
        let deliveries = Deliveries::of(env)?;
        Ok(Self {
            guard,
            fence,
            deliveries,
        })
    }
}

impl IntoJs for LockGuard {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, Guard::new(env, quorate_bridge::Guard::new(self))?)
    }
}

#[napi]
impl Guard {
    /// The recipe's name.
    #[napi(getter)]
    pub fn name(&self) -> &str {
        &self.guard.name
    }

    /// The key that stands for this holder.
    #[napi(getter)]
    pub fn key<'env>(&self, env: &'env Env) -> Result<BufferSlice<'env>> {
        buffer(env, &self.guard.key)
    }

    /// The fencing token.
    #[napi(getter)]
    pub fn token(&self) -> i64 {
        self.guard.token
    }

    /// Keeps it renewed until it is released, also after a loss.
    #[napi]
    pub fn set_scoped(&self) {
        self.fence.set_scoped();
    }

    /// Writes a key if this is still held.
    #[napi]
    pub fn put<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | Uint8Array")] key: Bytes,
        #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
        options: Put,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, PutResult<'env>>> {
        let (fence, options) = (self.fence.clone(), options.options()?);
        let put = async move { fence.put_with(key.0, value.0, options).await };
        self.deliveries.call(env, cancel, Ok(put))
    }

    /// Runs a transaction if this is still held.
    #[napi]
    pub fn txn<'env>(
        &self,
        env: &'env Env,
        txn: Transaction,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, TxnResult<'env>>> {
        let (fence, txn) = (self.fence.clone(), txn.txn()?);
        let txn = async move { fence.txn(txn).await };
        self.deliveries.call(env, cancel, Ok(txn))
    }

    /// Acknowledges a claim, records a run as done, or leaves a double barrier.
    #[napi]
    pub fn finish<'env>(
        &self,
        env: &'env Env,
        timeout_ms: Option<f64>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let timeout = timeout_ms.map(milliseconds).transpose()?;
        let finished = self.guard.holding.finish(timeout);
        self.deliveries.call(env, cancel, finished)
    }

    /// Ends a job, and gives the next turn of its lane. A failure has a summary, and may have the number of an error code.
    #[napi]
    pub fn complete<'env>(
        &self,
        env: &'env Env,
        summary: Option<String>,
        trace: Option<String>,
        number: Option<u16>,
    ) -> Result<PromiseRaw<'env, Option<PendingTurn>>> {
        let failure = summary.map(|summary| Failure {
            code: number.and_then(ErrorCode::from_number),
            summary,
            trace: trace.unwrap_or_default(),
        });
        let outcome = failure.map_or(Outcome::Returned, Outcome::Failed);
        let next = self.guard.complete(outcome).map_err(raise)?;
        self.deliveries
            .call(env, None, Ok(next.map_ok(PendingTurn::of)))
    }

    /// Names the error of the work. A released item keeps it; a finished run counts as failed.
    #[napi]
    pub fn set_error(&self, error: String) {
        self.fence.set_error(&error);
    }

    /// Sets how long a claim's item waits after its release.
    #[napi]
    pub fn set_delay(&self, delay_ms: f64) -> Result<()> {
        let delay = milliseconds(delay_ms)?;
        self.fence.set_delay(delay).map_err(raise)
    }

    /// A claim's release sets its item aside.
    #[napi]
    pub fn set_rejected(&self) {
        self.fence.set_rejected();
    }

    /// A claim's release does not count the delivery.
    #[napi]
    pub fn set_postponed(&self) {
        self.fence.set_postponed();
    }

    /// Changes what others see of the leader.
    #[napi]
    pub fn proclaim<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let fence = self.fence.clone();
        let proclaimed = async move { fence.proclaim(value.0).await };
        self.deliveries.call(env, cancel, Ok(proclaimed))
    }

    /// Registers an instance for as long as this leadership lasts.
    #[napi]
    pub fn register<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] service: Text,
        instance: InstanceDescription,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Registration>> {
        // JavaScript emits the warning about the address.
        let registration = instance.registration(service.0)?.quiet();
        let fence = self.fence.clone();
        let registered = async move { fence.register(registration).await };
        self.deliveries.call(env, cancel, Ok(registered))
    }
}

/// A lease that is renewed.
#[napi]
pub struct Lease {
    id: i64,
    ttl_ms: f64,
    holding: Holding<lease::Lease>,
    deliveries: Rc<Deliveries>,
}
held!(Lease, holding, revoke: lease::Lease::revoke);

impl IntoJs for lease::Lease {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let lost = self.lost();
        let lease = Lease {
            id: self.id(),
            ttl_ms: crate::values::milliseconds(self.ttl()),
            holding: Holding::new(self, lost),
            deliveries: Deliveries::of(env)?,
        };
        give(env, lease)
    }
}

#[napi]
impl Lease {
    /// Its id.
    #[napi(getter)]
    pub fn id(&self) -> BigInt {
        BigInt::from(self.id)
    }

    /// Milliseconds, as granted.
    #[napi(getter)]
    pub fn ttl_ms(&self) -> f64 {
        self.ttl_ms
    }
}
