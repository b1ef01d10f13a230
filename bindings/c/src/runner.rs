//! Runs the program's jobs: on a thread for each lane of a work queue or a schedule, or for each partition.

use std::ffi::{c_char, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::sync::mpsc;
use std::time::UNIX_EPOCH;
use std::{io, panic, ptr, thread};

use bumpalo::Bump;
use quorate::lock::LockGuard;
use quorate::queue::UndeliveredClaim;
use quorate::runner::Runner;
use quorate::schedule::{DEFAULT_GRACE, ScheduledRun};
use quorate::worker_loop::{Failure, Guard};
use quorate::{Error, ErrorCode};

use crate::arguments::{self, Options, initialise, invalid, milliseconds, optional_text, text};
use crate::call::lossy;
use crate::cancel::{Interrupt, block_for, optional, quorate_cancel_t};
use crate::client::{client, quorate_client_t};
use crate::error::{entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give};
use crate::hold_check::{self, quorate_hold_check_t};
use crate::lock::{Kind, State, quorate_hold_options_t, quorate_lock_free, quorate_lock_t};
use crate::runtime::until_exit;
use crate::thread_cancellation::Deferred;
use crate::work_queue::{self, quorate_work_item_t, quorate_work_queue_t, work_item};

/// The usual stack of a C program's thread. Rust's default is a quarter of it.
const STACK_BYTES: usize = 8 << 20;

/// The job of quorate_work_queue_run(). Returns QUORATE_OK, or the code of the call that has failed, or
/// another code for a failure of its own. It must not keep or free `claim` or `item`, throw or jump out.
pub type quorate_work_job_t = Option<
    unsafe extern "C" fn(
        claim: *mut quorate_lock_t,
        item: *const quorate_work_item_t,
        user_data: *mut c_void,
    ) -> i32,
>;

/// The options of quorate_work_queue_run(). Initialise them with quorate_work_run_options_init().
#[repr(C)]
#[derive(Clone, Copy)]
pub struct quorate_work_run_options_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// How many items are worked on at once: 1 to 1024. Default: 1.
    pub concurrency: i64,
    /// The delay of an item after its first failure. It doubles with each delivery, and a random part of
    /// up to half is taken off. 0 returns the item to the front at once. Default: 1000.
    pub retry_delay_ms: i64,
    /// The limit of that doubling. Default: 300000.
    pub max_retry_delay_ms: i64,
}

// SAFETY: numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_work_run_options_t {
    const NAME: &'static str = "quorate_work_run_options_t";

    fn defaults() -> Self {
        Self {
            struct_size: size_of::<Self>(),
            concurrency: 1,
            retry_delay_ms: 1000,
            max_retry_delay_ms: 300_000,
        }
    }
}

/// Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_run_options_init(
    options: *mut quorate_work_run_options_t,
    struct_size: usize,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { initialise(options, struct_size) });
}

/// Calls `job` with `user_data` for each item, through any outage. `options` may be NULL. The job runs on
/// this thread and, for a `concurrency` above 1, on further ones that inherit its signal mask.
///
/// QUORATE_OK acknowledges the item. Another code is logged and becomes the item's `last_error` (see
/// quorate_job_set_error()), and the item returns after its retry delay. The job may also acknowledge
/// or release the claim itself.
///
/// Firing `cancel` stops the call: the items in hand are finished, and it returns QUORATE_OK.
///
/// Errors: QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT, QUORATE_CONFLICT, QUORATE_UNAUTHENTICATED,
/// QUORATE_PERMISSION_DENIED; QUORATE_RESOURCE_EXHAUSTED if a thread cannot be started.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_run(
    queue: *const quorate_work_queue_t,
    options: *const quorate_work_run_options_t,
    cancel: *mut quorate_cancel_t,
    job: quorate_work_job_t,
    user_data: *mut c_void,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let user_data = AtomicPtr::new(user_data);
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let job = job.ok_or_else(|| invalid("the job is NULL"))?;
            let given = arguments::options(options)?;
            let concurrency = u32::try_from(given.concurrency).map_err(|_| {
                invalid(format!(
                    "concurrency is out of range: {}",
                    given.concurrency
                ))
            })?;
            let runner = work_queue::queue(queue)?
                .concurrency(concurrency)
                .retry_delay(milliseconds(given.retry_delay_ms, "retry_delay_ms")?)
                .max_retry_delay(milliseconds(
                    given.max_retry_delay_ms,
                    "max_retry_delay_ms",
                )?)
                .runner::<UndeliveredClaim>()?;
            run_lanes(&runner, optional(cancel)?, |claim| {
                let ((guard, item), memory) = (claim.into_parts(), Bump::new());
                let item = work_item(&memory, &item);
                run_turn(&runner, State::new(guard, Kind::Claim, None), |claim| {
                    job(claim, &raw const item, user_data.load(Relaxed))
                })
            })
        })
    }
}

/// The job of quorate_run_schedule(), for the time `scheduled_ms` in milliseconds since 1970. It returns
/// a code as a quorate_work_job_t does, and must not keep or free `run`, throw or jump out.
pub type quorate_scheduled_job_t = Option<
    unsafe extern "C" fn(
        run: *mut quorate_lock_t,
        scheduled_ms: i64,
        user_data: *mut c_void,
    ) -> i32,
>;

/// The options of quorate_run_schedule(). Initialise them with quorate_schedule_options_init().
#[repr(C)]
#[derive(Clone, Copy)]
pub struct quorate_schedule_options_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// The IANA name of the time zone, such as `Europe/London`. Default: NULL, which is UTC.
    pub zone: *const c_char,
    /// The grace period: the latest of the missed times still runs if it is no older than this. 0 skips
    /// them all. Default: 300000.
    pub grace_ms: i64,
    /// If nonzero, up to 8 runs go on at once. Otherwise a time that comes during a run counts as missed.
    pub overlap: i64,
    /// How long after this program's death another replica takes over. Default: 10000.
    pub ttl_ms: i64,
    /// The maximum hold time of a run; see quorate_hold_options_t. Default: 0, no limit.
    pub max_hold_ms: i64,
    /// A health check whose failure has the same effect. Default: NULL.
    pub check: *const quorate_hold_check_t,
}

// SAFETY: pointers and numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_schedule_options_t {
    const NAME: &'static str = "quorate_schedule_options_t";

    fn defaults() -> Self {
        Self {
            struct_size: size_of::<Self>(),
            zone: ptr::null(),
            grace_ms: DEFAULT_GRACE.as_millis() as i64,
            overlap: 0,
            ttl_ms: quorate_hold_options_t::defaults().ttl_ms,
            max_hold_ms: 0,
            check: ptr::null(),
        }
    }
}

/// Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_schedule_options_init(
    options: *mut quorate_schedule_options_t,
    struct_size: usize,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { initialise(options, struct_size) });
}

/// Calls `job` with `user_data` for each scheduled time that falls to this replica, through any outage.
/// `when` is a cron expression of five fields, or of six with seconds first; or a period such as `15m`.
/// `options` may be NULL. The job runs on this thread and, with `overlap`, on further ones.
///
/// A code other than QUORATE_OK is logged and recorded (see quorate_job_set_error()), and the time is not
/// repeated. A run starts again if it is lost, or if an outage has caused its failure.
///
/// Threads, `cancel` and errors: as quorate_work_queue_run().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_run_schedule(
    client: *const quorate_client_t,
    name: *const c_char,
    when: *const c_char,
    options: *const quorate_schedule_options_t,
    cancel: *mut quorate_cancel_t,
    job: quorate_scheduled_job_t,
    user_data: *mut c_void,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let user_data = AtomicPtr::new(user_data);
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let job = job.ok_or_else(|| invalid("the job is NULL"))?;
            let given = arguments::options(options)?;
            let mut schedule = self::client(client)?
                .schedule(text(name, "name")?, text(when, "schedule")?)
                .grace(milliseconds(given.grace_ms, "grace_ms")?)
                .ttl(milliseconds(given.ttl_ms, "ttl_ms")?)
                .limits(hold_check::limits(given.max_hold_ms, given.check)?);
            if let Some(zone) = optional_text(given.zone, "zone")? {
                schedule = schedule.zone(zone);
            }
            if given.overlap != 0 {
                schedule = schedule.overlap();
            }
            // Unoptimized, reading a time zone overflows a small stack.
            let runner = block_for(async { schedule.runner::<ScheduledRun>() }, None, None)?;
            run_lanes(&runner, optional(cancel)?, |run| {
                let scheduled = run.scheduled().duration_since(UNIX_EPOCH);
                let scheduled_ms = scheduled.unwrap_or_default().as_millis() as i64;
                run_turn(&runner, State::new(run.into(), Kind::Run, None), |run| {
                    job(run, scheduled_ms, user_data.load(Relaxed))
                })
            })
        })
    }
}

/// Describes the failure that a job is about to return; `lock` is its claim, run or partition. The text
/// is copied, and replaces the code's name in the log and in the stored error, which keeps 1 KiB. Only
/// the first call counts. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_job_set_error(lock: *const quorate_lock_t, text: *const c_char) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        unsafe {
            if let (Ok(state), false) = (borrow(lock), text.is_null()) {
                let _ = state.job_error.set(lossy(text).into_owned());
            }
        }
    });
}

/// Calls `work` for each turn, and returns when all lanes have ended. The calling thread is one of them.
fn run_lanes<G: Guard>(
    runner: &Runner<G>,
    cancel: Option<&Interrupt>,
    work: impl Fn(G) -> Result<(), Error> + Sync,
) -> Result<(), Error> {
    let lane = || run_lane(runner, cancel, &work);
    thread::scope(|scope| {
        let _stopping = StopOnDrop(runner);
        let start = |_| job_thread().spawn_scoped(scope, lane);
        let others: Result<Vec<_>, _> = (1..runner.lanes()).map(start).collect();
        let others = others.map_err(|error| no_thread(&error))?;
        let mut result = lane();
        for other in others {
            let ended = other.join();
            result = result.and(ended.unwrap_or_else(|defect| panic::resume_unwind(defect)));
        }
        result
    })
}

/// Calls `job` on a new thread for each turn, and returns when the turns and all jobs have ended.
///
/// # Safety
/// As [`run_turn`].
pub(crate) unsafe fn run_concurrently<G: Guard>(
    runner: &Runner<G>,
    cancel: Option<&Interrupt>,
    lend: impl Fn(G) -> State,
    job: impl Fn(*mut quorate_lock_t) -> i32 + Sync,
) -> Result<(), Error> {
    let job = &job;
    thread::scope(|scope| {
        run_lane(runner, cancel, |turn| {
            // The turn follows through a channel, so that it is still here if the thread does not start.
            let (sender, receiver) = mpsc::channel();
            // SAFETY: as the caller promises.
            let run = move |turn| unsafe { run_turn(runner, turn, job) };
            let work = move || receiver.recv().map(run);
            let turn = lend(turn);
            let Err(error) = job_thread().spawn_scoped(scope, work) else {
                let _ = sender.send(turn);
                return Ok(());
            };
            let error = no_thread(&error);
            let _ = turn.job_error.set(error.message().to_owned());
            // SAFETY: this job does not use the handle.
            unsafe { run_turn(runner, turn, |_| error.code().number().into()) }
        })
    })
}

/// Calls `work` for one turn after another, and stops the runner when it returns.
fn run_lane<G: Guard>(
    runner: &Runner<G>,
    cancel: Option<&Interrupt>,
    work: impl Fn(G) -> Result<(), Error>,
) -> Result<(), Error> {
    let _stopping = StopOnDrop(runner);
    loop {
        match block_for(until_exit(runner.next()), None, cancel) {
            Ok(Some(turn)) => work(turn)?,
            Err(error) if error.code() != ErrorCode::Cancelled => return Err(error),
            _ => return Ok(()),
        }
    }
}

fn job_thread() -> thread::Builder {
    let thread = thread::Builder::new().name("quorate-job".to_owned());
    thread.stack_size(STACK_BYTES)
}

fn no_thread(error: &io::Error) -> Error {
    let message = format!("cannot start a thread for the job: {error}");
    Error::new(ErrorCode::ResourceExhausted, message)
}

/// Ends all lanes with the first one that ends.
struct StopOnDrop<'a, G: Guard>(&'a Runner<G>);

impl<G: Guard> Drop for StopOnDrop<'_, G> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Lends `guard` to `job`, and ends it as the job's code says.
///
/// # Safety
/// `job` neither keeps nor frees the handle.
unsafe fn run_turn<G: Guard>(
    runner: &Runner<G>,
    guard: State,
    job: impl FnOnce(*mut quorate_lock_t) -> i32,
) -> Result<(), Error> {
    // The job may run on a thread of ours, outside any exported function.
    let _cancellation = Deferred::new();
    let fence = guard.fence.get()?.clone();
    let mut handle = give(guard);
    let number = job(handle);
    // SAFETY: the handle is freed only below.
    let state = unsafe { borrow(handle) }?;
    let (holding, described) = (&state.holding, state.job_error.get());
    let is_held = holding.ask(|_| ())?.is_some();
    let end = async {
        if number != 0 {
            let failure = failure(number, described);
            let summary = failure.message.clone();
            runner.failed(&fence, failure, &summary).await;
            // A release that fails goes on in the background.
            let _ = holding.give_up(LockGuard::unlock)?.await;
        } else if let Err(error) = holding.finish(None)?.await
            && is_held
        {
            runner.unconfirmed(&fence, &error);
        }
        Ok(())
    };
    let result = block_for(end, None, None);
    // SAFETY: nothing uses the handle any more.
    unsafe { quorate_lock_free(&raw mut handle) };
    result
}

fn failure(number: i32, described: Option<&String>) -> Failure {
    let code = u16::try_from(number).ok().and_then(ErrorCode::from_number);
    let message = match (described, code) {
        (Some(text), _) => text.clone(),
        (None, Some(code)) => format!("the job returned {number} ({})", code.name()),
        (None, None) => format!("the job returned {number}"),
    };
    Failure { code, message }
}
