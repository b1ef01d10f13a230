//! Guards: a lock, permit, leadership, lease, claim, barrier, participation, run or partition.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures::FutureExt;
use quorate::Error;
use quorate::lease::Lease;
use quorate::lock::{Fence, LockGuard};
use quorate::partitions::Tenure;
use quorate::runner::Subject;
use quorate_bridge::{Granted, Guard, Holding};

use crate::arguments::{self, nanos};
use crate::discovery::RawInstance;
use crate::error::{Result, invalid};
use crate::kv::{RawOp, execute_fenced};
use crate::operation::operation;
use crate::registration::registration;
use crate::value::Value;

/// A guard, which Java keeps reachable until it is released or lost. One object serves all kinds, because each object
/// generates much Kotlin.
#[derive(uniffi::Object)]
pub(crate) struct RawGuard(Held);

enum Held {
    /// Only a partition has a tenure.
    Guard(Box<Guard>, Option<Tenure>),
    Lease(Holding<Lease>),
}

/// Evaluates an expression on the guard's `Holding`, whatever its kind.
macro_rules! any {
    ($guard:expr, $holding:ident => $expression:expr) => {
        match &$guard.0 {
            Held::Guard(guard, _) => {
                let $holding = &guard.holding;
                $expression
            }
            Held::Lease($holding) => $expression,
        }
    };
}

fn unsupported(method: &str) -> Error {
    invalid(format!("this kind of guard has no {method}"))
}

impl RawGuard {
    pub(crate) fn guard(&self) -> Result<&Guard, Error> {
        match &self.0 {
            Held::Guard(guard, _) => Ok(guard),
            Held::Lease(_) => Err(unsupported("fence")),
        }
    }

    fn fence(&self) -> Result<Fence, Error> {
        self.guard()?.fence().cloned()
    }

    pub(crate) fn tenure(&self) -> Result<&Tenure, Error> {
        match &self.0 {
            Held::Guard(_, Some(tenure)) => Ok(tenure),
            _ => Err(unsupported("partition")),
        }
    }
}

#[uniffi::export]
impl RawGuard {
    fn is_lost(&self) -> bool {
        any!(self, holding => holding.is_lost()).unwrap_or(true)
    }

    /// Whether the guard is neither released nor lost.
    fn is_active(&self) -> bool {
        any!(self, holding => holding.ask(|held| !held.is_lost())) == Ok(Some(true))
    }

    /// Waits until the guard is lost. The result is `false` after the timeout or a release.
    fn wait_lost(&self, timeout: Option<i64>) -> Result<i64> {
        let timeout = arguments::timeout(timeout)?;
        any!(self, holding => operation(holding.wait_lost(timeout)?.map(Ok)))
    }

    fn release(&self) -> Result<i64> {
        match &self.0 {
            Held::Guard(guard, _) => operation(guard.unlock()?),
            Held::Lease(lease) => operation(lease.give_up(Lease::revoke)?),
        }
    }

    /// Releases a claim, whose item waits for `delay` and keeps `error`.
    fn release_claim(&self, delay: Option<i64>, error: Option<String>) -> Result<i64> {
        let fence = self.fence()?;
        if let Some(delay) = delay {
            fence.set_delay(arguments::duration("delay", delay)?)?;
        }
        if let Some(error) = error {
            fence.set_error(&error);
        }
        self.release()
    }

    /// Sets a claim's item aside.
    fn reject_claim(&self, error: String) -> Result<i64> {
        self.fence()?.set_rejected();
        self.release_claim(None, Some(error))
    }

    /// Releases a claim, and does not count the delivery.
    fn postpone_claim(&self, delay: i64) -> Result<i64> {
        let fence = self.fence()?;
        fence.set_delay(arguments::duration("delay", delay)?)?;
        fence.set_postponed();
        self.release()
    }

    /// Keeps the guard renewed until it is released, also after a loss.
    fn set_scoped(&self) {
        if let Ok(fence) = self.fence() {
            fence.set_scoped();
        }
    }

    /// Acknowledges a claim, records a run as done, or leaves a double barrier.
    fn finish(&self, timeout: Option<i64>) -> Result<i64> {
        operation(self.guard()?.holding.finish(arguments::timeout(timeout)?)?)
    }

    /// A fenced put or transaction.
    fn execute(&self, op: RawOp) -> Result<i64> {
        execute_fenced(self.fence()?, op)
    }

    fn proclaim(&self, value: Vec<u8>) -> Result<i64> {
        let fence = self.fence()?;
        operation(async move { fence.proclaim(value).await })
    }

    /// Registers an instance that is listed only while the leadership is held.
    fn register(&self, service: String, instance: RawInstance) -> Result<i64> {
        let (fence, registration) = (self.fence()?, registration(service, instance)?);
        operation(async move { fence.register(registration).await })
    }
}

impl From<Granted> for Value {
    fn from(granted: Granted) -> Self {
        let (guard, subject) = granted.deliver();
        let (mut item, mut scheduled, mut tenure) = (None, None, None);
        match subject {
            Subject::Item(claimed) => item = Some(claimed.into()),
            Subject::Time(time) => {
                let elapsed = time.duration_since(UNIX_EPOCH).unwrap_or_default();
                scheduled = elapsed.as_millis().try_into().ok();
            }
            Subject::Partition(owned) => tenure = Some(owned),
            Subject::None => {}
        }
        let _ = guard.fence().map(Fence::set_collectable);
        Self::Guard {
            name: guard.name.clone(),
            key: guard.key.clone(),
            token: guard.token,
            item,
            scheduled,
            guard: Arc::new(RawGuard(Held::Guard(Box::new(guard), tenure))),
        }
    }
}

impl From<LockGuard> for Value {
    fn from(guard: LockGuard) -> Self {
        Granted::new(guard).into()
    }
}

impl From<Lease> for Value {
    fn from(lease: Lease) -> Self {
        let lost = lease.lost();
        Self::Lease {
            id: lease.id(),
            ttl: nanos(lease.ttl()),
            guard: Arc::new(RawGuard(Held::Lease(Holding::new(lease, lost)))),
        }
    }
}
