//! The core's worker loop, for `election.run`.

use std::sync::Arc;

use napi::Env;
use napi::bindgen_prelude::PromiseRaw;
use napi_derive::napi;
use quorate::worker_loop::{Failure, WorkerLoop};
use quorate::{ErrorCode, election};

use crate::delivery::{Cancel, Deliveries};
use crate::errors::Result;
use crate::locks::Leadership;

/// The turns of a leader.
#[napi]
pub struct Turns(pub(crate) Arc<WorkerLoop<election::Leadership>>);

#[napi]
impl Turns {
    /// Waits for the next turn, through any outage.
    #[napi]
    pub fn next<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Leadership>> {
        let turns = Arc::clone(&self.0);
        Deliveries::of(env)?.call(env, cancel, Ok(async move { turns.next().await }))
    }

    /// Whether only the turn has ended. A failure has a message, and may have the number of an error code.
    #[napi]
    pub fn continues<'env>(
        &self,
        env: &'env Env,
        turn: &Leadership,
        is_stopped: bool,
        message: Option<String>,
        number: Option<u16>,
    ) -> Result<PromiseRaw<'env, bool>> {
        let (turns, turn) = (Arc::clone(&self.0), turn.fence.clone());
        if is_stopped {
            turns.stop();
        }
        let code = number.and_then(ErrorCode::from_number);
        let failure = message.map(|message| Failure { code, message });
        let continues = async move { Ok(turns.continues(&turn, failure).await) };
        Deliveries::of(env)?.call(env, None, Ok(continues))
    }
}
