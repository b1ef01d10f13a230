//! Operations that wait, by number: created, started, and then either taken or cancelled.
//!
//! One Java thread pulls the numbers of finished operations. UniFFI's async functions are not used: their waker calls
//! the JVM from the client's threads, where a garbage collection pause would delay heartbeats.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicI64, Ordering};

use antidote::{Condvar, Mutex};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use quorate::{Error, ErrorCode};
use quorate_bridge::ending;
use tokio::task::AbortHandle;

use crate::RUNTIMES;
use crate::error::Result;
use crate::value::Value;

/// Hands a result over to Java. Dropping it instead releases what the result holds.
type Deliver = Box<dyn FnOnce() -> Result<Value, Error> + Send>;

enum State {
    Created(BoxFuture<'static, Result<Deliver, Error>>),
    Running(AbortHandle),
    Finished(Result<Deliver, Error>),
}

static OPERATIONS: Mutex<BTreeMap<i64, State>> = Mutex::new(BTreeMap::new());
/// The finished operations, each listed once until Java's thread fetches it.
static FINISHED: Mutex<Vec<i64>> = Mutex::new(Vec::new());
static HAS_FINISHED: Condvar = Condvar::new();

/// Creates an operation. Its result is converted only when Java takes it. It cannot fail; the `Result` is that of the
/// exported methods, which end with this call.
pub(crate) fn operation<T: Into<Value> + Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<i64> {
    let work = work.map_ok(|result| Box::new(|| Ok(result.into())) as Deliver);
    Ok(insert(State::Created(work.boxed())))
}

/// [`operation`] for work that often has its result at once, which then needs no other thread.
pub(crate) fn eager_operation<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
    convert: impl FnOnce(T) -> Result<Value, Error> + Send + 'static,
) -> Result<i64> {
    let mut work = work
        .map(|result| Ok(Box::new(|| convert(result)) as Deliver))
        .boxed();
    let _inside = RUNTIMES.handle()?.enter();
    Ok(insert(match (&mut work).now_or_never() {
        Some(result) => State::Finished(result),
        None => State::Created(work),
    }))
}

fn insert(state: State) -> i64 {
    static NEXT: AtomicI64 = AtomicI64::new(1);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    OPERATIONS.lock().insert(number, state);
    number
}

/// Runs an operation on the client's threads, unless it was started before. Returns whether it is running.
#[uniffi::export]
fn start_operation(number: i64) -> bool {
    let runtime = RUNTIMES.handle();
    let mut operations = OPERATIONS.lock();
    let state = match (operations.remove(&number), runtime) {
        (Some(State::Created(work)), Ok(runtime)) => {
            let task = runtime.spawn(ending(work).map(move |result| finish(number, result)));
            State::Running(task.abort_handle())
        }
        (Some(State::Created(_)), Err(error)) => State::Finished(Err(error)),
        (Some(state), _) => state,
        (None, _) => return false,
    };
    let running = matches!(state, State::Running(_));
    operations.insert(number, state);
    running
}

fn finish(number: i64, result: Result<Deliver, Error>) {
    match OPERATIONS.lock().get_mut(&number) {
        Some(state) => *state = State::Finished(result),
        None => return,
    }
    FINISHED.lock().push(number);
    HAS_FINISHED.notify_one();
}

/// Blocks until operations have finished, and returns their numbers.
#[uniffi::export]
fn finished_operations() -> Vec<i64> {
    let mut finished = FINISHED.lock();
    while finished.is_empty() {
        finished = HAS_FINISHED.wait(finished);
    }
    std::mem::take(&mut finished)
}

/// Ends an operation, and returns its result if it has finished.
#[uniffi::export]
fn take_operation(number: i64) -> Result<Value> {
    let result = remove(number)
        .unwrap_or_else(|| Err(Error::new(ErrorCode::Cancelled, "the call was cancelled")));
    Ok(result?()?)
}

/// Ends an operation at any stage, and releases what it has acquired.
#[uniffi::export]
fn cancel_operation(number: i64) {
    drop(remove(number));
}

fn remove(number: i64) -> Option<Result<Deliver, Error>> {
    let state = OPERATIONS.lock().remove(&number)?;
    match state {
        State::Created(_) => None,
        State::Running(task) => {
            task.abort();
            None
        }
        State::Finished(result) => Some(result),
    }
}
