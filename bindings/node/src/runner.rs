//! The core's runner, for the `run` of a queue, a schedule and a group of partitions.

use std::sync::Arc;

use napi::bindgen_prelude::{Null, PromiseRaw};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::runner::{self, Subject};
use quorate::worker_loop::Failure;
use quorate::{Error, ErrorCode};

use crate::delivery::{Deliveries, IntoJs, give};
use crate::errors::{Result, raise};
use crate::locks::Guard;
use crate::partitions::Tenure;
use crate::queue::QueueItem;
use crate::schedule::unix_milliseconds;

/// One call of the program's function.
#[napi(object, object_from_js = false)]
pub struct Turn<'env> {
    /// The guard of the claim, run or partition.
    pub guard: Guard,
    /// The item, in a queue.
    pub item: Option<QueueItem<'env>>,
    /// The time in Unix milliseconds, in a schedule.
    pub scheduled_ms: Option<f64>,
    /// The checkpoint and the handover, in a group of partitions.
    pub tenure: Option<Tenure>,
}

impl IntoJs for Option<runner::Turn> {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let Some((guard, subject)) = self.map(runner::Turn::into_parts) else {
            return give(env, Null);
        };
        let mut turn = Turn {
            guard: Guard::new(env, guard)?,
            item: None,
            scheduled_ms: None,
            tenure: None,
        };
        match subject {
            Subject::Item(item) => turn.item = Some(QueueItem::new(env, item)?),
            Subject::Time(time) => turn.scheduled_ms = Some(unix_milliseconds(time)),
            Subject::Partition(tenure) => turn.tenure = Some(Tenure(tenure)),
        }
        give(env, turn)
    }
}

/// The turns of one call of `run`.
#[napi]
pub struct Runner(Arc<runner::Runner>);

impl Runner {
    pub(crate) fn new(runner: std::result::Result<runner::Runner, Error>) -> Result<Self> {
        Ok(Self(runner.map_err(|error| raise(&error))?.into()))
    }
}

#[napi]
impl Runner {
    /// The number of turns that may run at once.
    #[napi(getter)]
    pub fn lanes(&self) -> f64 {
        self.0.lanes() as f64
    }

    /// Whether the one lane only starts the turns, and waits for none of them.
    #[napi(getter)]
    pub fn is_open_ended(&self) -> bool {
        self.0.is_open_ended()
    }

    /// Starts no more turns.
    #[napi]
    pub fn stop(&self) {
        self.0.stop();
    }

    /// Waits for the next turn, through any outage; gives nothing after a stop.
    #[napi]
    pub fn next<'env>(&self, env: &'env Env) -> Result<PromiseRaw<'env, Option<Turn<'env>>>> {
        let runner = Arc::clone(&self.0);
        Deliveries::of(env)?.call(env, None, Ok(async move { runner.next().await }))
    }

    /// Logs the function's error, and notes its summary. `number` is that of the error code behind it.
    #[napi]
    pub fn failed<'env>(
        &self,
        env: &'env Env,
        turn: &Guard,
        summary: String,
        message: String,
        number: Option<u16>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let (runner, turn) = (Arc::clone(&self.0), turn.fence.clone());
        let code = number.and_then(ErrorCode::from_number);
        let failed = async move {
            let failure = Failure { code, message };
            runner.failed(&turn, failure, &summary).await;
            Ok(())
        };
        Deliveries::of(env)?.call(env, None, Ok(failed))
    }

    /// Logs that a turn's completion has failed.
    #[napi]
    pub fn unconfirmed(&self, turn: &Guard, message: String) {
        self.0.unconfirmed(&turn.fence, &message);
    }
}
