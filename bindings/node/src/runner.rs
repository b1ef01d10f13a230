//! The core's runner, for every `run`.

use std::sync::Arc;

use napi::bindgen_prelude::PromiseRaw;
use napi::{Env, sys};
use napi_derive::napi;
use quorate::Error;
use quorate::runner::{self, Subject};
use quorate_bridge::Granted;

use crate::delivery::{Deliveries, IntoJs, Plain, give};
use crate::errors::{Result, raise};
use crate::locks::Guard;
use crate::partitions::Tenure;
use crate::queue::QueueItem;
use crate::schedule::unix_milliseconds;

/// A guard with its subject.
#[napi(object, object_from_js = false)]
pub struct Turn<'env> {
    /// The guard of the claim, run, partition or leadership.
    pub guard: Guard,
    /// The item, in a queue.
    pub item: Option<QueueItem<'env>>,
    /// The time in Unix milliseconds, in a schedule.
    pub scheduled_ms: Option<f64>,
    /// The checkpoint and the handover, in a group of partitions.
    pub tenure: Option<Tenure>,
}

impl<'env> Turn<'env> {
    fn new(env: &'env Env, granted: Granted) -> Result<Self> {
        let (guard, subject) = granted.deliver();
        let mut turn = Turn {
            guard: Guard::new(env, guard)?,
            item: None,
            scheduled_ms: None,
            tenure: None,
        };
        match subject {
            Subject::None => {}
            Subject::Item(item) => turn.item = Some(QueueItem::new(env, item)?),
            Subject::Time(time) => turn.scheduled_ms = Some(unix_milliseconds(time)),
            Subject::Partition(tenure) => turn.tenure = Some(Tenure(tenure)),
        }
        Ok(turn)
    }
}

impl IntoJs for Granted {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, Turn::new(env, self)?)
    }
}

/// The turn of a job that has yet to start.
#[napi]
pub struct PendingTurn(Option<Granted>);

#[napi]
impl PendingTurn {
    /// Gives nothing if the job must not start any more.
    #[napi]
    pub fn deliver<'env>(&mut self, env: &'env Env) -> Result<Option<Turn<'env>>> {
        let turn = self.0.take().filter(|turn| !turn.is_stale());
        turn.map(|turn| Turn::new(env, turn)).transpose()
    }
}

impl PendingTurn {
    pub(crate) fn of(turn: Option<impl Into<Granted>>) -> Option<Self> {
        turn.map(|turn| Self(Some(turn.into())))
    }
}

impl Plain for PendingTurn {}

/// The turns of one call of `run`.
#[napi]
pub struct Runner(Arc<runner::Runner>);

impl Runner {
    pub(crate) fn new(runner: std::result::Result<runner::Runner, Error>) -> Result<Self> {
        Ok(Self(runner.map_err(raise)?.into()))
    }
}

#[napi]
impl Runner {
    /// Starts no more turns.
    #[napi]
    pub fn stop(&self) {
        self.0.stop();
    }

    /// Waits for the first turn of a new lane; gives nothing once the loop has ended.
    #[napi]
    pub fn next<'env>(&self, env: &'env Env) -> Result<PromiseRaw<'env, Option<PendingTurn>>> {
        let runner = Arc::clone(&self.0);
        let next = async move { runner.next().await.map(PendingTurn::of) };
        Deliveries::of(env)?.call(env, None, Ok(next))
    }
}
