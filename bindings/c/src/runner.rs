//! The `run` of a work queue and of a schedule.

use std::ffi::{c_char, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::time::UNIX_EPOCH;

use bumpalo::Bump;
use quorate::queue::{DEFAULT_MAX_RETRY_DELAY, DEFAULT_RETRY_DELAY};
use quorate::runner::Subject;
use quorate::schedule::{DEFAULT_GRACE, DEFAULT_TTL, Schedule};
use quorate_bridge::Optional;

use crate::arguments::{
    self, Options, initialise, invalid, milliseconds, number, optional_text, text,
};
use crate::call::lossy;
use crate::cancel::{block_for, optional, quorate_cancel_t};
use crate::client::{client, quorate_client_t};
use crate::error::{entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::borrow;
use crate::hold_check::{self, quorate_hold_check_t};
use crate::lanes::run_jobs;
use crate::lock::{Kind, quorate_lock_t};
use crate::work_queue::{self, quorate_work_item_t, quorate_work_queue_t, work_item};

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
#[derive(Clone, Copy, Default)]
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
            concurrency: 1,
            retry_delay_ms: DEFAULT_RETRY_DELAY.as_millis() as i64,
            max_retry_delay_ms: DEFAULT_MAX_RETRY_DELAY.as_millis() as i64,
            ..Self::default()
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

/// Calls `job` with `user_data` for each item, through any outage. `options` may be NULL. With a
/// `concurrency` of 1 and no longest hold, the job runs on this thread; otherwise on others that inherit its
/// signal mask.
///
/// QUORATE_OK acknowledges the item. Another code is logged and becomes the item's `last_error` (see
/// quorate_job_set_error()), and the item returns after its retry delay. The job may also acknowledge
/// or release the claim itself.
///
/// Firing `cancel` stops the call: the items in hand are finished, and it returns QUORATE_OK.
///
/// Errors: QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT, QUORATE_CONFLICT, QUORATE_UNAUTHENTICATED,
/// QUORATE_PERMISSION_DENIED; QUORATE_RESOURCE_EXHAUSTED if a thread cannot be started, or if more than 16
/// jobs run on past their longest hold. Those still use `user_data`, so end the process then.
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
            let concurrency = number(given.concurrency, "concurrency")?;
            let runner = work_queue::queue(queue)?
                .concurrency(concurrency)
                .retry_delay(milliseconds(given.retry_delay_ms, "retry_delay_ms")?)
                .max_retry_delay(milliseconds(
                    given.max_retry_delay_ms,
                    "max_retry_delay_ms",
                )?)
                .runner()?;
            let job = move |claim, subject: &Subject| {
                let Subject::Item(item) = subject else {
                    unreachable!("a queue has items")
                };
                let memory = Bump::new();
                job(claim, &work_item(&memory, item), user_data.load(Relaxed))
            };
            run_jobs(runner, optional(cancel)?, Kind::Claim, job).map(drop)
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
#[derive(Clone, Copy, Default)]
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
    /// How long after this program's death another replica takes over. Default: 60000.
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
            grace_ms: DEFAULT_GRACE.as_millis() as i64,
            ttl_ms: DEFAULT_TTL.as_millis() as i64,
            ..Self::default()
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
/// `options` may be NULL. The job runs on this thread, or with `overlap` or a longest hold on others.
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
            let schedule = self::client(client)?
                .schedule(text(name, "name")?, text(when, "schedule")?)
                .grace(milliseconds(given.grace_ms, "grace_ms")?)
                .ttl(milliseconds(given.ttl_ms, "ttl_ms")?)
                .limits(hold_check::limits(given.max_hold_ms, given.check)?)
                .with(optional_text(given.zone, "zone")?, Schedule::zone)
                .with_flag(given.overlap != 0, Schedule::overlap);
            // Unoptimized, reading a time zone overflows a small stack.
            let runner = block_for(async { schedule.runner() }, None, None)?;
            let job = move |run, subject: &Subject| {
                let Subject::Time(time) = subject else {
                    unreachable!("a schedule has times")
                };
                let scheduled = time.duration_since(UNIX_EPOCH).unwrap_or_default();
                job(run, scheduled.as_millis() as i64, user_data.load(Relaxed))
            };
            run_jobs(runner, optional(cancel)?, Kind::Run, job).map(drop)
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
