//! Which receiver is owed which alert. The record is stored with the alert, so it passes to the next leader.

use std::time::Duration;

use quorate_proto::v1::{Alert, AlertDelivery};

/// For how long a resolution is offered to a receiver that does not accept it.
const RESOLUTION_TIMEOUT_MS: u64 = 3_600_000;

/// Whether the receiver has yet to accept the alert in its current state, or accepted a firing one `repeat` ago.
pub fn is_due(alert: &Alert, receiver: u64, repeat: Option<Duration>, now_ms: u64) -> bool {
    let is_resolved = alert.ends_at_ms > 0;
    match alert.deliveries.iter().find(|one| one.receiver == receiver) {
        Some(last) if last.resolved == is_resolved => {
            let age = Duration::from_millis(now_ms.saturating_sub(last.at_ms));
            !is_resolved && repeat.is_some_and(|repeat| age >= repeat)
        }
        _ => true,
    }
}

/// Records in `stored` that the receiver accepted `sent`, unless the alert has fired anew since. Records of receivers
/// that are not `configured` any more are dropped.
pub fn mark_delivered(
    stored: &mut Alert,
    sent: &Alert,
    receiver: u64,
    configured: &[u64],
    at_ms: u64,
) {
    if stored.starts_at_ms != sent.starts_at_ms {
        return;
    }
    let is_kept =
        |one: &AlertDelivery| one.receiver != receiver && configured.contains(&one.receiver);
    stored.deliveries.retain(is_kept);
    stored.deliveries.push(AlertDelivery {
        receiver,
        at_ms,
        resolved: sent.ends_at_ms > 0,
    });
}

/// Whether an alert can be forgotten.
pub fn is_settled(alert: &Alert, receivers: &[u64], now_ms: u64) -> bool {
    let is_owed = |receiver: &u64| is_due(alert, *receiver, None, now_ms);
    let is_old = now_ms.saturating_sub(alert.ends_at_ms) >= RESOLUTION_TIMEOUT_MS;
    alert.ends_at_ms > 0 && (is_old || !receivers.iter().any(is_owed))
}
