//! Runs a write exactly once, or not at all: after an unknown outcome it is repeated, guarded by a marker.
//!
//! Markers are attached to leases that are never renewed or revoked, so they outlive the claim and the client.

use std::time::Duration;

use antidote::Mutex;
use quorate_types::{Error, ErrorCode};

use super::Queue;
use crate::client::Inner;
use crate::driver::call::Repeat;
use crate::driver::leases::boot_time;
use crate::engine::leases::BootTime;
use crate::engine::queue::marker::{Marker, Written};
use crate::error::{CallError, Operation, Reach, UNKNOWN_OUTCOME};
use crate::kv::{Txn, TxnResult};
use crate::lease::grant_unrenewed;
use crate::waiting::{patient_txn, within};

/// How long a write with an unknown outcome is repeated.
pub(super) const RESOLUTION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a lease takes new markers.
const LEASE_USE: Duration = Duration::from_secs(30);
/// Leaves a marker 90 s, for the first attempt and the resolution.
const SLOT_TTL_SECONDS: i64 = 120;
/// Leaves an idempotency key an hour.
const IDEMPOTENCY_TTL_SECONDS: i64 = 3660;
/// With authentication, a server checks all keys of a lease on each put, so they must be few.
const MAX_IDEMPOTENCY_KEYS_PER_LEASE: u32 = 256;

/// A client's markers, for all its queues.
#[derive(Default)]
pub(crate) struct Markers {
    free_slots: Mutex<Vec<i64>>,
    slot_lease: Mutex<Option<MarkerLease>>,
    idempotency_lease: Mutex<Option<MarkerLease>>,
}

struct MarkerLease {
    id: i64,
    usable_until: BootTime,
    uses_left: u32,
}

/// A slot in use; dropping it frees it.
struct Slot<'a>(&'a Markers, i64);

impl<'a> Slot<'a> {
    fn take(inner: &'a Inner) -> Self {
        let free = inner.markers.free_slots.lock().pop();
        Self(&inner.markers, free.unwrap_or_else(|| inner.new_lease_id()))
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.free_slots.lock().push(self.1);
    }
}

/// The id of the lease in `current`, or of a new one that replaces it.
async fn marker_lease(
    inner: &Inner,
    current: &Mutex<Option<MarkerLease>>,
    ttl: i64,
    uses: u32,
) -> Result<i64, Error> {
    if let Some(lease) = &mut *current.lock()
        && lease.uses_left > 0
        && boot_time() < lease.usable_until
    {
        lease.uses_left -= 1;
        return Ok(lease.id);
    }
    let usable_until = boot_time() + LEASE_USE;
    let granted = grant_unrenewed(inner, ttl).await?;
    *current.lock() = Some(MarkerLease {
        id: granted.id,
        usable_until,
        uses_left: uses - 1,
    });
    Ok(granted.id)
}

impl Queue {
    /// After an error, the write has had no effect unless its reach is [`Reach::Unknown`].
    pub(super) async fn write_once(
        &self,
        txn: Txn,
        idempotency_key: Option<&str>,
    ) -> Result<Written, CallError> {
        self.write_marked(txn, idempotency_key, false).await
    }

    /// If `txn` `has_timer`, the error `NotFound` means that the timer has ended, and nothing was written.
    pub(super) async fn write_marked(
        &self,
        txn: Txn,
        idempotency_key: Option<&str>,
        has_timer: bool,
    ) -> Result<Written, CallError> {
        let inner = &self.client.inner;
        let slot = Slot::take(inner);
        // Lease ids are unique, and increase within a client.
        let tag = inner.new_lease_id();
        let (marker, current, ttl, uses) = match idempotency_key {
            None => (
                Marker::in_slot(&self.keys, slot.1, tag),
                &inner.markers.slot_lease,
                SLOT_TTL_SECONDS,
                u32::MAX,
            ),
            Some(key) => (
                Marker::idempotent(&self.keys, key, tag),
                &inner.markers.idempotency_lease,
                IDEMPOTENCY_TTL_SECONDS,
                MAX_IDEMPOTENCY_KEYS_PER_LEASE,
            ),
        };
        let mut may_replace_lease = true;
        loop {
            let lease = marker_lease(inner, current, ttl, uses).await;
            let request = lease.and_then(|lease| marker.mark(txn.clone(), lease).into_wire());
            let request = request.map_err(CallError::not_taken)?;
            let operation = Operation::on("write to queue", self.name.as_bytes());
            let sent = inner
                .calls
                .send_with_reach(operation, Repeat::IfNotTaken, &request);
            let result = match sent.await {
                Err(failed) if failed.error.code() == ErrorCode::NotFound && may_replace_lease => {
                    // Somebody revoked the lease, or the cluster was restored.
                    *current.lock() = None;
                    may_replace_lease = false;
                    continue;
                }
                Err(CallError {
                    error,
                    reach: reach @ Reach::Unknown,
                }) => {
                    let repeated = patient_txn(inner, &request, true);
                    let resolved = within(inner, Some(RESOLUTION_TIMEOUT), "no response", repeated);
                    Box::pin(resolved).await.map_err(|cause| {
                        let code = match cause.code() {
                            ErrorCode::NotFound if has_timer => return CallError::not_taken(cause),
                            ErrorCode::Closed => ErrorCode::Closed,
                            _ => error.code(),
                        };
                        let error =
                            self.error(code, format_args!("{}{UNKNOWN_OUTCOME}", cause.message()));
                        CallError { error, reach }
                    })?
                }
                result => TxnResult::from(result?),
            };
            return Ok(marker.outcome(&result));
        }
    }
}
