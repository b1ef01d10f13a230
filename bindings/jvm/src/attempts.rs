//! Retries of one request, for the adapters. Java knows them by a number, and their picks by tickets.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};

use antidote::Mutex;
use quorate::Error;
use quorate::exchange::{Attempts, Retry};

use crate::arguments::{count, nanos};
use crate::call::Description;
use crate::error::{Result, invalid};
use crate::pick::{PICKS, verdict};
use crate::target;

/// The number of tables, so that threads rarely wait for each other.
const SHARDS: usize = 32;

/// Unlike tickets, these are never evicted: Java frees them at a collection, so the oldest may be the one still in use.
static OPEN: [Mutex<BTreeMap<i64, Attempts>>; SHARDS] =
    [const { Mutex::new(BTreeMap::new()) }; SHARDS];

fn shard(number: i64) -> &'static Mutex<BTreeMap<i64, Attempts>> {
    &OPEN[number.cast_unsigned() as usize % SHARDS]
}

fn with<T>(number: i64, call: impl FnOnce(&mut Attempts) -> Option<T>) -> Option<T> {
    call(shard(number).lock().get_mut(&number)?)
}

/// `call` names the service. `retries` applies if the policy has no `attempts`.
pub(crate) fn open(client: i64, call: &[u8], retries: i32) -> Result<i64, Error> {
    static NEXT: AtomicI64 = AtomicI64::new(1);
    let described = Description::decode(call)?;
    let service = target::with_client(client, |client| client.service(described.service))??;
    let attempts = Attempts::new(service, described.owned(), Some(count("retries", retries)?));
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    shard(number).lock().insert(number, attempts);
    Ok(number)
}

pub(crate) fn free(number: i64) {
    // Dropped after the lock is released.
    let _attempts = shard(number).lock().remove(&number);
}

pub(crate) fn pick(number: i64) -> Result<i64, Error> {
    let pick = with(number, |attempts| Some(attempts.pick()));
    Ok(PICKS.insert(pick.ok_or_else(|| invalid("the attempts were freed"))??))
}

/// The limit of an attempt that starts now, or else that of the whole request.
pub(crate) fn time_limit(number: i64, is_of_attempt: bool) -> Option<i64> {
    let limit = if is_of_attempt {
        Attempts::attempt_timeout
    } else {
        Attempts::remaining
    };
    with(number, |attempts| limit(attempts)).map(nanos)
}

#[uniffi::export]
fn another_attempt(number: i64, skipped: Vec<String>) -> Option<i64> {
    let skipped: Vec<&str> = skipped.iter().map(String::as_str).collect();
    Some(PICKS.insert(with(number, |attempts| attempts.another(&skipped))?))
}

/// `status` is negative without a response.
#[uniffi::export]
fn retry_attempt(
    number: i64,
    instance: String,
    outcome: i32,
    status: i32,
    is_marked: bool,
    is_idempotent: bool,
    has_expired: bool,
) -> Result<Option<i64>> {
    let unknown = || invalid(format!("{outcome} is not an outcome"));
    let last = Retry {
        instance: &instance,
        verdict: verdict(outcome, -1, status, is_marked).ok_or_else(unknown)?,
        is_idempotent,
        has_expired,
    };
    Ok(with(number, |attempts| attempts.retry(last)).map(|pick| PICKS.insert(pick)))
}
