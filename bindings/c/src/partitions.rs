//! Groups of partitions: the set, the call that runs a job for each owned partition, and that job's guard.

use std::ffi::{c_char, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};

use quorate::Error;
use quorate::partitions::{DEFAULT_HANDOVER_TIMEOUT, Partitions, Tenure};
use quorate::runner::Subject;
use quorate_bridge::{Inherited, Optional};

use crate::arguments::{
    self, Options, QUORATE_UNSET, answering, bytes, initialise, invalid, milliseconds,
    optional_number, optional_text, place, text, texts, timeout,
};
use crate::call::{own_bytes, quorate_text_t, text_entry};
use crate::cancel::{optional, quorate_cancel_t};
use crate::client::{client, quorate_client_t};
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give, opaque, take};
use crate::hold_check::{self, quorate_hold_check_t};
use crate::lanes::run_jobs;
use crate::lock::{Kind, quorate_hold_options_t, quorate_lock_name, quorate_lock_t};
use crate::operation::complete;
use crate::options::quorate_instance_options_t;
use crate::registration;

/// A group of partitions, which its live workers divide among them.
pub struct quorate_partitions_t {
    _opaque: [u8; 0],
}
opaque!(
    quorate_partitions_t,
    Inherited<Partitions>,
    "group of partitions",
    b"QUpartit"
);

/// The set of a group, and the settings of this program's workers. Initialise it with
/// quorate_partitions_options_init().
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct quorate_partitions_options_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// The number of partitions, 1 to 16384, which are named from "0" up. Default: QUORATE_UNSET, for
    /// the names of quorate_partitions_add().
    pub count: i64,
    /// How long after this program's death other workers take over. Default: 10000.
    pub ttl_ms: i64,
    /// The worker's share relative to the others: 1 to 65535. Default: 100.
    pub weight: i64,
    /// A name that the worker keeps across restarts. A second live worker of that name stands by.
    /// Default: NULL.
    pub worker: *const c_char,
    /// Only with `worker`: how long its partitions stay unowned and wait for its return. It is rounded
    /// up to whole seconds; with 0 they move at once. Default: QUORATE_UNSET, which is 30000.
    pub grace_ms: i64,
    /// A job that has not returned this long after a handover was requested loses its partition, which
    /// passes on a TTL later. Default: 30000.
    pub handover_timeout_ms: i64,
    /// The maximum hold time of a partition; see quorate_hold_options_t. Default: 0, no limit.
    pub max_hold_ms: i64,
    /// A health check. While it fails, the worker is not in the group. Default: NULL.
    pub check: *const quorate_hold_check_t,
    /// A service that the worker is an instance of while it runs. A pick of that service with a key
    /// goes to the owner of the key's partition. Default: NULL.
    pub service: *const c_char,
    /// The address of that instance, as for quorate_register().
    pub address: *const c_char,
    /// The options of that instance. May be NULL.
    pub instance: *const quorate_instance_options_t,
}

// SAFETY: pointers and numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_partitions_options_t {
    const NAME: &'static str = "quorate_partitions_options_t";

    fn defaults() -> Self {
        Self {
            count: QUORATE_UNSET.into(),
            ttl_ms: quorate_hold_options_t::defaults().ttl_ms,
            weight: quorate_instance_options_t::defaults().weight.into(),
            grace_ms: QUORATE_UNSET.into(),
            handover_timeout_ms: DEFAULT_HANDOVER_TIMEOUT.as_millis() as i64,
            ..Self::default()
        }
    }
}

/// Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partitions_options_init(
    options: *mut quorate_partitions_options_t,
    struct_size: usize,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { initialise(options, struct_size) });
}

/// Makes a handle of a group, without contacting a server. `options` may be NULL. Free it with
/// quorate_partitions_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partitions_open(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_partitions_options_t,
    group: *mut *mut quorate_partitions_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(group, "group", error, || {
            let given = arguments::options(options)?;
            let mut group = self::client(client)?
                .partitions(text(name, "name")?)
                .ttl(milliseconds(given.ttl_ms, "ttl_ms")?)
                .handover_timeout(milliseconds(
                    given.handover_timeout_ms,
                    "handover_timeout_ms",
                )?)
                .limits(hold_check::limits(given.max_hold_ms, given.check)?)
                .with(optional_number(given.count, "count")?, Partitions::count)
                .with(optional_number(given.weight, "weight")?, Partitions::weight)
                .with(optional_text(given.worker, "worker")?, Partitions::worker);
            if let Some(grace) = optional_number(given.grace_ms, "grace_ms")? {
                group = group.grace(milliseconds(grace, "grace_ms")?);
            }
            if !(given.service.is_null() && given.address.is_null() && given.instance.is_null()) {
                let instance = registration::wanted(given.service, given.address, given.instance)?;
                group = group.register(instance);
            }
            group.check()?;
            Ok(give(Inherited::new(group)))
        })
    }
}

/// Frees the handle and sets the program's pointer to NULL. The group and its checkpoints remain. Does
/// nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partitions_free(group: *mut *mut quorate_partitions_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || drop(unsafe { take(group) }));
}

/// The job of quorate_partitions_run(). It works until quorate_partition_is_stopping(), and returns a
/// code as a quorate_work_job_t does. `partition` is a lock too, for the token, the loss and fenced
/// writes. The job must not keep or free it, throw or jump out.
pub type quorate_partition_job_t =
    Option<unsafe extern "C" fn(partition: *mut quorate_lock_t, user_data: *mut c_void) -> i32>;

/// Joins the group as one worker, and calls `job` with `user_data` for each partition that it owns,
/// through any outage. Each call has a new thread, which inherits this thread's signal mask.
///
/// A code other than QUORATE_OK is logged (see quorate_job_set_error()), and only that partition starts
/// again, after 250 ms that double up to 30 s. A job that returns unasked starts again after 1 s.
///
/// Firing `cancel` hands all partitions over, and the call returns QUORATE_OK when all jobs have returned.
///
/// Errors: QUORATE_CONFLICT if the group has another count; QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT,
/// QUORATE_UNAUTHENTICATED, QUORATE_PERMISSION_DENIED; QUORATE_RESOURCE_EXHAUSTED as quorate_work_queue_run().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partitions_run(
    group: *const quorate_partitions_t,
    cancel: *mut quorate_cancel_t,
    job: quorate_partition_job_t,
    user_data: *mut c_void,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let user_data = AtomicPtr::new(user_data);
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let job = job.ok_or_else(|| invalid("the job is NULL"))?;
            let cancel = optional(cancel)?;
            let runner = borrow(group)?.get()?.runner()?;
            let job = move |partition, _: &Subject| job(partition, user_data.load(Relaxed));
            run_jobs(runner, cancel, Kind::Partition, job).map(drop)
        })
    }
}

/// Owned copies of a group and of `name_count` names.
///
/// # Safety
/// `group` as [`borrow`] wants it, and `names` as [`texts`].
unsafe fn with_names(
    group: *const quorate_partitions_t,
    names: *const *const c_char,
    name_count: usize,
) -> Result<(Partitions, Vec<String>), Error> {
    // SAFETY: as the caller promises.
    let (group, names) = unsafe { (borrow(group)?.get()?, texts(names, name_count, "names")?) };
    Ok((group.clone(), names.into_iter().map(From::from).collect()))
}

/// Adds partitions to a group without a count, all or none. A name has 1 to 128 bytes without control
/// characters, and a group at most 10000 names. Adding a name again changes nothing.
///
/// Errors: QUORATE_CONFLICT if the group has a count; otherwise as quorate_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partitions_add(
    group: *const quorate_partitions_t,
    names: *const *const c_char,
    name_count: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let (group, names) = with_names(group, names, name_count)?;
            let work = async move { group.add(names).await };
            complete(work, timeout_ms, cancel, drop)
        })
    }
}

/// Removes partitions and their checkpoints, and stops their jobs; see quorate_partitions_add().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partitions_remove(
    group: *const quorate_partitions_t,
    names: *const *const c_char,
    name_count: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let (group, names) = with_names(group, names, name_count)?;
            let work = async move { group.remove(names).await };
            complete(work, timeout_ms, cancel, drop)
        })
    }
}

/// The name of the partition that a pick with this `sticky` key goes to: the key's XXH3-64 modulo the
/// count, or the key itself in a group of names. Free it with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partition_of(
    group: *const quorate_partitions_t,
    key: *const c_void,
    key_size: usize,
    partition: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        text_entry(partition, error, || {
            let key = bytes(key, key_size, "key")?;
            Ok(Some(borrow(group)?.get()?.partition_of(key)))
        })
    }
}

/// The tenure behind a job's handle.
///
/// # Safety
/// As [`borrow`].
unsafe fn tenure<'a>(partition: *const quorate_lock_t) -> Result<&'a Tenure, Error> {
    // SAFETY: as the caller promises.
    match unsafe { borrow(partition) }?.subject.get()? {
        Subject::Partition(tenure) => Ok(tenure),
        _ => Err(invalid("the handle is not a partition")),
    }
}

/// The partition's name, as from quorate_lock_name().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partition_name(partition: *const quorate_lock_t) -> *const c_char {
    // SAFETY: the crate's contract for callers.
    unsafe { quorate_lock_name(partition) }
}

/// The partition's number, from 0. -1 in a group of names, and for no partition.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partition_index(partition: *const quorate_lock_t) -> i64 {
    plain(-1, || {
        // SAFETY: the crate's contract for callers.
        let tenure = unsafe { tenure(partition) };
        tenure.ok().and_then(Tenure::index).map_or(-1, i64::from)
    })
}

/// A copy of the checkpoint, as this job received or last saved it; NULL if there is none. It may hold
/// any bytes. Never waits. Free it with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partition_checkpoint(
    partition: *const quorate_lock_t,
    checkpoint: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(checkpoint, "checkpoint")?;
            if let Some(value) = tenure(partition)?.checkpoint() {
                place.put(own_bytes(&value));
            }
            Ok(())
        })
    }
}

/// Writes the checkpoint, of at most 16 KiB, that the partition's next job receives. It also works
/// during a handover.
///
/// Errors: as quorate_lock_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partition_save(
    partition: *const quorate_lock_t,
    value: *const c_void,
    value_size: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let tenure = tenure(partition)?.clone();
            let value = bytes(value, value_size, "checkpoint")?.to_vec();
            let work = async move { tenure.save(value).await };
            complete(work, timeout_ms, cancel, drop)
        })
    }
}

/// Whether the job should return: a handover is requested, the run is stopped, or the partition is
/// lost. Only the last is a loss; otherwise the next owner starts when the job has returned. `true` for
/// no partition and in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partition_is_stopping(partition: *const quorate_lock_t) -> bool {
    plain(true, || {
        // SAFETY: the crate's contract for callers.
        unsafe { tenure(partition) }.map_or(true, Tenure::is_stopping)
    })
}

/// Waits until the partition is stopping, and writes `true`; `false` when the time is up.
///
/// Errors: QUORATE_CANCELLED, QUORATE_FORKED, QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_partition_wait_stopping(
    partition: *const quorate_lock_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    stopping: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let deliver = answering(stopping)?;
            let work = tenure(partition)?.wait_stopping(timeout(timeout_ms));
            complete(work, -1, cancel, deliver)
        })
    }
}
