//! Every member times the silences, and the leader deletes those that are over.

use std::time::Duration;

use quorate_alert::silence::Expiry;
use quorate_server_catalog::silences;
use quorate_store::Catalog;
use tokio::time::Instant;

use super::{alert_rules, leading};
use crate::member::Member;

const MAX_TICK: Duration = Duration::from_secs(1);

/// Runs until this future is dropped.
pub async fn expire(member: Member) {
    let (tick, started) = (member.traffic().interval().min(MAX_TICK), Instant::now());
    let mut expiry = Expiry::default();
    loop {
        tokio::time::sleep(tick).await;
        // A follower may be catching up, and would take an old silence for a new one.
        let is_leader = leading::term(&member).is_some();
        let expired = expiry.expired(
            silences::all(&member.catalog()),
            is_leader,
            alert_rules::now(started),
        );
        if !is_leader || expired.is_empty() {
            continue;
        }
        let change = |catalog: &Catalog| Ok(silences::expire(catalog, &expired));
        if let Err(error) = leading::amend(&member, change).await {
            tracing::warn!(%error, "cannot end silences; will retry");
        }
    }
}
