//! Guards: a lock, permit, leadership, lease, claim, barrier, participation, run or partition.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures::FutureExt;
use futures::future::BoxFuture;
use quorate::election::Leadership;
use quorate::lease::Lease;
use quorate::lock::{Fence, LockGuard};
use quorate::partitions::Tenure;
use quorate::runner::Subject;
use quorate::{Error, ErrorCode};
use quorate_bridge::Holding;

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
    Lock(Holding<LockGuard>, Fence, Option<Tenure>),
    Leadership(Holding<Leadership>, Fence),
    Lease(Holding<Lease>),
}

/// Evaluates an expression on the guard's `Holding`, whatever its kind.
macro_rules! any {
    ($guard:expr, $holding:ident => $expression:expr) => {
        match &$guard.0 {
            Held::Lock($holding, ..) => $expression,
            Held::Leadership($holding, _) => $expression,
            Held::Lease($holding) => $expression,
        }
    };
}

fn unsupported(method: &str) -> Error {
    invalid(format!("this kind of guard has no {method}"))
}

impl RawGuard {
    pub(crate) fn fence(&self) -> Result<Fence, Error> {
        match &self.0 {
            Held::Lock(_, fence, _) | Held::Leadership(_, fence) => Ok(fence.clone()),
            Held::Lease(_) => Err(unsupported("fence")),
        }
    }

    pub(crate) fn lock(&self) -> Result<&Holding<LockGuard>, Error> {
        match &self.0 {
            Held::Lock(holding, ..) => Ok(holding),
            _ => Err(unsupported("finish")),
        }
    }

    pub(crate) fn tenure(&self) -> Result<&Tenure, Error> {
        match &self.0 {
            Held::Lock(.., Some(tenure)) => Ok(tenure),
            _ => Err(unsupported("partition")),
        }
    }

    pub(crate) fn give_up(&self) -> Result<BoxFuture<'static, Result<(), Error>>, Error> {
        Ok(match &self.0 {
            Held::Lock(holding, ..) => holding.give_up(LockGuard::unlock)?.boxed(),
            Held::Leadership(holding, _) => holding.give_up(Leadership::resign)?.boxed(),
            Held::Lease(holding) => holding.give_up(Lease::revoke)?.boxed(),
        })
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
        operation(self.give_up()?)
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

    /// Keeps the guard renewed until it is released, also after a loss.
    fn set_scoped(&self) {
        if let Ok(fence) = self.fence() {
            fence.set_scoped();
        }
    }

    /// Has the client's `shutdown` release the guard.
    fn release_at_close(&self) {
        if let Ok(fence) = self.fence() {
            fence.release_at_close();
        }
    }

    /// Acknowledges a claim, records a run as done, or leaves a double barrier.
    fn finish(&self, timeout: Option<i64>) -> Result<i64> {
        operation(self.lock()?.finish(arguments::timeout(timeout)?)?)
    }

    /// A fenced put or transaction.
    fn execute(&self, op: RawOp) -> Result<i64> {
        execute_fenced(self.fence()?, op)
    }

    fn proclaim(&self, value: Vec<u8>) -> Result<i64> {
        let Held::Leadership(holding, _) = &self.0 else {
            return Err(unsupported("proclaim").into());
        };
        let resigned = || Error::new(ErrorCode::LockLost, "the leadership was already resigned");
        operation(holding.using(|leadership| leadership.proclaim(value).boxed(), resigned)?)
    }

    /// Registers an instance that is listed only while the leadership is held.
    fn register(&self, service: String, instance: RawInstance) -> Result<i64> {
        let (fence, registration) = (self.fence()?, registration(service, instance)?);
        operation(async move { fence.register(registration).await })
    }
}

pub(crate) fn guard_value(guard: LockGuard, subject: Option<Subject>) -> Value {
    let (mut item, mut scheduled, mut tenure) = (None, None, None);
    match subject {
        Some(Subject::Item(claimed)) => item = Some(claimed.into()),
        Some(Subject::Time(time)) => {
            let elapsed = time.duration_since(UNIX_EPOCH).unwrap_or_default();
            scheduled = elapsed.as_millis().try_into().ok();
        }
        Some(Subject::Partition(owned)) => tenure = Some(owned),
        None => {}
    }
    let (lost, fence) = (guard.lost(), guard.fence());
    fence.set_collectable();
    Value::Guard {
        name: guard.name().to_owned(),
        key: guard.key().to_vec(),
        token: guard.token(),
        item,
        scheduled,
        guard: Arc::new(RawGuard(Held::Lock(
            Holding::new(guard, lost),
            fence,
            tenure,
        ))),
    }
}

impl From<LockGuard> for Value {
    fn from(guard: LockGuard) -> Self {
        guard_value(guard, None)
    }
}

impl From<Leadership> for Value {
    fn from(leadership: Leadership) -> Self {
        let (lost, fence) = (leadership.lost(), leadership.fence());
        fence.set_collectable();
        Self::Guard {
            name: leadership.name().to_owned(),
            key: leadership.key().to_vec(),
            token: leadership.token(),
            item: None,
            scheduled: None,
            guard: Arc::new(RawGuard(Held::Leadership(
                Holding::new(leadership, lost),
                fence,
            ))),
        }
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
