//! Replicas that all fire for the same scheduled times, and complete, drop or lose their runs.

use std::time::{Duration, UNIX_EPOCH};

use quorate::ErrorCode;

use super::TTL;
use super::completions::Outcome;
use super::worker::Worker;

pub(super) async fn run(mut worker: Worker) {
    let mut second = 0_u64;
    while worker.pause(150).await {
        let scheduled = UNIX_EPOCH + Duration::from_secs(second);
        let once = worker.client.once("recipes/report", scheduled).ttl(TTL);
        let acquisition = async {
            match once.acquire().await {
                // In a long test, a replica can fall behind the records of done times.
                Err(error) if error.code() == ErrorCode::OutOfRange => Ok(None),
                other => other,
            }
        };
        let Some(acquired) = worker.acquire(acquisition).await else {
            continue;
        };
        let Some(run) = acquired else {
            worker.history.lock().runs.require(second.to_string());
            second += 1;
            continue;
        };
        worker.maybe_lose(&run).await;
        let (token, mut outcome) = (run.token(), Outcome::NotCompleted);
        // Long enough for other replicas to arrive and wait.
        worker.pause(150).await;
        // Otherwise it is dropped.
        if !worker.one_in(5) {
            let result = run.done().await;
            outcome = Outcome::of(&result);
            worker.count("run", result);
        }
        worker
            .history
            .lock()
            .runs
            .attempt(second.to_string(), token, outcome);
    }
}
