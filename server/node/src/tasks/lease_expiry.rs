//! Ends leases whose time is over: proposes to revoke them, at their deadlines, many at a time.
//!
//! It sleeps until the next deadline, but not longer than to the next [beat](crate::member::stall). The
//! shortest lease is longer than that, so a new one is seen in time.
//!
//! A leader without a majority cannot confirm renewals, so the leases' clock stops meanwhile. A revocation would stay in
//! its log, and take effect when the others return.

use quorate_store::Counter;
use quorate_types::ErrorCode;
use tokio::task::JoinSet;

use crate::member::Member;
use crate::member::stall::BEAT;

/// Leases revoked at a time; together they become one log entry.
const BATCH: usize = 512;

/// Watches over the leases until this future is dropped.
pub async fn keep(member: Member) {
    // One job at a time, beside this loop: it must go on beating while the log is slow.
    let mut job = JoinSet::new();
    let mut was_alone = false;
    loop {
        member.feel_pulse();
        let node = member.node();
        let is_alone = node.leads_in().is_some() && !node.is_followed();
        if is_alone {
            // One election timeout has passed unnoticed, and a new leader would add two.
            let extension = 3 * node.config().timing.election;
            member
                .store()
                .leases()
                .credit(if was_alone { BEAT } else { extension });
        }
        was_alone = is_alone;
        if job.is_empty() && !is_alone {
            start_due(&member, &mut job);
        }
        member.pulse().beat();
        let deadline = member.store().leases().until_next_deadline();
        let sleep = match deadline {
            Some(deadline) if job.is_empty() && !is_alone => deadline.min(BEAT),
            // What is due meanwhile waits for the job's end.
            _ => BEAT,
        };
        tokio::select! {
            () = tokio::time::sleep(sleep) => {}
            Some(_) = job.join_next() => {}
        }
    }
}

/// Starts on what has run out, and on noting how much time long leases have left.
fn start_due(member: &Member, job: &mut JoinSet<()>) {
    // Looked up first: if another leads by the time this is proposed, it is refused, for what is over here may
    // have been renewed there.
    let Some(term) = member.node().leads_in() else {
        return;
    };
    let expired = member.store().leases().take_expired(BATCH);
    let checkpoint_is_due = member.store().leases().checkpoint_is_due();
    if expired.is_empty() && !checkpoint_is_due {
        return;
    }
    let member = member.clone();
    job.spawn(async move {
        revoke(&member, term, expired).await;
        if checkpoint_is_due && let Err(status) = member.lease_checkpoint(term).await {
            tracing::warn!(%status, "cannot checkpoint the remaining TTL of leases");
        }
    });
}

async fn revoke(member: &Member, term: u64, expired: Vec<i64>) {
    if expired.is_empty() {
        return;
    }
    tracing::debug!(leases = expired.len(), "leases expired");
    let outcomes = member.lease_expire(term, &expired).await;
    for (id, outcome) in expired.iter().zip(outcomes) {
        match outcome {
            Ok(()) => member.store().operations().add(Counter::LeaseExpiries, 1),
            // Its holder revoked it at the same moment.
            Err(status) if status.code() == ErrorCode::NotFound => {}
            // The store names it again in a few seconds.
            Err(status) => {
                tracing::warn!(lease = id, %status, "cannot revoke an expired lease; will retry")
            }
        }
    }
}
