//! The routing details that a policy adds to a pick: its route, subset and lane, and its timeouts and retries.

use std::ffi::{CString, c_char};
use std::ptr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate::{CallRules, Fallback, Outcome, RouteFacts};

use crate::arguments::{QUORATE_NO_LIMIT, timeout};
use crate::error::plain;
use crate::handle::peek;
use crate::pick::quorate_pick_t;

/// Why a pick left the instances that the policy prefers. If several apply, the one named last here.
#[repr(i32)]
pub enum quorate_fallback_t {
    /// The pick needed no fallback.
    QUORATE_FALLBACK_NONE = 0,
    /// The preferred zone has too few healthy instances.
    QUORATE_FALLBACK_ZONE = 1,
    /// The call's lane has no instance.
    QUORATE_FALLBACK_EMPTY_LANE = 2,
    /// The call's target is empty, so the call went to another target of the route.
    QUORATE_FALLBACK_EMPTY_SUBSET = 3,
    /// All targets are empty, so the call went to the route's `else`.
    QUORATE_FALLBACK_ELSE = 4,
}

/// A pick's routing details, which outlive its report.
pub(crate) struct Routed {
    facts: Option<Arc<RouteFacts>>,
    fallback: Option<Fallback>,
    /// Route, subset and lane. Copied on demand, so that a pick does not pay for them.
    names: OnceLock<Box<[Option<CString>; 3]>>,
}

impl Routed {
    pub(crate) fn of(pick: &quorate::Pick) -> Self {
        Self {
            facts: pick.facts().cloned(),
            fallback: pick.fallback(),
            names: OnceLock::new(),
        }
    }
}

/// # Safety
/// As [`peek`].
unsafe fn name(pick: *const quorate_pick_t, index: usize) -> *const c_char {
    // SAFETY: as the caller promises.
    let name = unsafe { peek(pick) }.and_then(|pick| {
        let facts = pick.routed.facts.as_ref()?;
        let names = [facts.route(), facts.subset(), facts.lane()];
        let copy = || Box::new(names.map(|name| CString::new(name?).ok()));
        pick.routed.names.get_or_init(copy)[index].as_ref()
    });
    name.map_or(ptr::null(), |name| name.as_ptr())
}

/// # Safety
/// As [`peek`].
unsafe fn rules(pick: *const quorate_pick_t) -> CallRules {
    // SAFETY: as the caller promises.
    let facts = unsafe { peek(pick) }.and_then(|pick| pick.routed.facts.as_ref());
    facts.map(|facts| facts.rules()).unwrap_or_default()
}

/// A duration in milliseconds, rounded up; `QUORATE_NO_LIMIT` for `None`.
pub(crate) fn rounded_up(duration: Option<Duration>) -> i64 {
    duration.map_or(QUORATE_NO_LIMIT, |duration| {
        i64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(i64::MAX)
    })
}

/// The name of the route that matched, or NULL. The text lives as long as the pick.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_route(pick: *const quorate_pick_t) -> *const c_char {
    // SAFETY: as the crate's page asks of every caller.
    unsafe { name(pick, 0) }
}

/// The name of the subset that the instance was picked from, or NULL. The text lives as long as the
/// pick.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_subset(pick: *const quorate_pick_t) -> *const c_char {
    // SAFETY: as the crate's page asks of every caller.
    unsafe { name(pick, 1) }
}

/// The lane that the instance was picked from, or NULL. The text lives as long as the pick.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_lane(pick: *const quorate_pick_t) -> *const c_char {
    // SAFETY: as the crate's page asks of every caller.
    unsafe { name(pick, 2) }
}

/// Why the pick left the instances that the policy prefers: a quorate_fallback_t.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_fallback(pick: *const quorate_pick_t) -> i32 {
    // SAFETY: as the crate's page asks of every caller.
    let fallback = unsafe { peek(pick) }.and_then(|pick| pick.routed.fallback);
    fallback.map_or(0, |fallback| fallback.number().into())
}

/// The policy's timeout for all attempts together, or QUORATE_NO_LIMIT. The program enforces it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_timeout_ms(pick: *const quorate_pick_t) -> i64 {
    // SAFETY: as the crate's page asks of every caller.
    rounded_up(unsafe { rules(pick) }.timeout())
}

/// The policy's timeout for one attempt, or QUORATE_NO_LIMIT. The program enforces it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_try_timeout_ms(pick: *const quorate_pick_t) -> i64 {
    // SAFETY: as the crate's page asks of every caller.
    rounded_up(unsafe { rules(pick) }.try_timeout())
}

/// The policy's number of attempts, the first included; 0 if it gives none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_attempts(pick: *const quorate_pick_t) -> u32 {
    // SAFETY: as the crate's page asks of every caller.
    unsafe { rules(pick) }.attempts().unwrap_or(0)
}

/// The outcomes that the policy retries, with the bit `1 << outcome` for each quorate_outcome_t; -1
/// if it does not say.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_retry_on(pick: *const quorate_pick_t) -> i32 {
    // SAFETY: as the crate's page asks of every caller.
    let outcomes = unsafe { rules(pick) }.retry_on();
    outcomes.map_or(-1, |outcomes| outcomes.bits().into())
}

/// Whether to retry a call whose last attempt ended with this quorate_outcome_t, as the HTTP
/// adapters of the other SDKs decide it. `attempts_made` includes the first, `elapsed_ms` counts
/// from the start of the first, and `idempotent` says whether the call may safely run twice. Before
/// retrying, report the attempt, pick again with the tried ids excluded, and then check
/// quorate_pick_may_retry() of that pick, which ends the call when no untried instance is left.
/// False with wrong arguments. For libcurl, quorate_curl.h does all that.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_should_retry(
    pick: *const quorate_pick_t,
    outcome: i32,
    attempts_made: u32,
    elapsed_ms: i64,
    idempotent: bool,
) -> bool {
    // SAFETY: the crate's contract for callers.
    let rules = unsafe { peek(pick).map(|_| rules(pick)) };
    should_retry(rules, outcome, attempts_made, elapsed_ms, idempotent)
}

/// Decides whether to retry like quorate_pick_should_retry(), with the program's own number of `retries`, which applies
/// unless the policy gives a number of attempts.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_should_retry_or(
    pick: *const quorate_pick_t,
    outcome: i32,
    attempts_made: u32,
    elapsed_ms: i64,
    idempotent: bool,
    retries: u32,
) -> bool {
    // SAFETY: the crate's contract for callers.
    let rules = unsafe { peek(pick).map(|_| rules(pick).or_retries(retries)) };
    should_retry(rules, outcome, attempts_made, elapsed_ms, idempotent)
}

fn should_retry(
    rules: Option<CallRules>,
    outcome: i32,
    attempts_made: u32,
    elapsed_ms: i64,
    idempotent: bool,
) -> bool {
    let decide = || {
        let outcome = Outcome::from_number(outcome.try_into().ok()?, None)?;
        Some(rules?.should_retry(outcome, attempts_made, timeout(elapsed_ms)?, idempotent))
    };
    plain(None, decide).unwrap_or(false)
}

/// The timeout of an attempt that starts `elapsed_ms` after the first one did, by both of the policy's
/// timeouts; or QUORATE_NO_LIMIT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pick_attempt_timeout_ms(
    pick: *const quorate_pick_t,
    elapsed_ms: i64,
) -> i64 {
    let elapsed = timeout(elapsed_ms).unwrap_or_default();
    // SAFETY: the crate's contract for callers.
    rounded_up(unsafe { rules(pick) }.attempt_timeout(elapsed))
}
