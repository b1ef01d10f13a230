//! Transfers the leadership if a majority cannot connect to the leader.
//!
//! Its appends and their responses use its own connections, so Raft sees no fault when only its peer port is blocked.
//! But the followers can then forward no write and no read.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_proto::v1::ConfirmRequest;
use tokio::time::{sleep, timeout};

use super::Node;
use crate::leadership::is_majority;
use crate::peers::{PeerAnswer, PeerRequest};

const TICK: Duration = Duration::from_millis(500);
/// Longer than a proxy's restart, and short enough for a lease of 10 s. A longer election timeout replaces it.
const MIN_SILENCE: Duration = Duration::from_secs(3);
/// The members of a large cluster call each other less often.
const SILENCE_PER_MEMBER: Duration = Duration::from_millis(40);
const MAX_SILENCE: Duration = Duration::from_secs(5);

impl Node {
    /// Notes a message on a connection that another member has opened.
    pub fn note_call(&self, from: u64) {
        self.inner.callers.lock().insert(from);
    }

    /// Runs until it is dropped. Each member must call each other one about twice a second: see
    /// [`note_call`](Self::note_call).
    pub async fn hand_over_when_unreachable(self) {
        let (inner, mut silences) = (&self.inner, BTreeMap::new());
        let (own_id, election) = (inner.config.member_id, inner.config.timing.election);
        loop {
            // Counted in ticks: a process that was paused has yet to read its messages.
            sleep(TICK).await;
            let callers = std::mem::take(&mut *inner.callers.lock());
            if !self.is_leader() {
                silences.clear();
                continue;
            }
            let metrics = inner.raft.metrics().borrow_watched().clone();
            let membership = metrics.membership_config.membership();
            silences = (membership.voter_ids())
                .filter(|id| *id != own_id && !callers.contains(id))
                .map(|id| (id, silences.get(&id).map_or(TICK, |before| *before + TICK)))
                .collect();
            let limit = (SILENCE_PER_MEMBER * membership.nodes().count() as u32)
                .clamp(MIN_SILENCE, MAX_SILENCE);
            let is_silent = |id: &u64| silences.get(id) >= Some(&election.max(limit));
            if !is_majority(membership, is_silent) {
                continue;
            }
            // The successor cannot ask for this member's vote, so the silent ones must be up.
            let responds = |id| async move {
                let call = inner
                    .asker
                    .peers
                    .call(id, PeerRequest::Confirm(ConfirmRequest::default()));
                matches!(
                    timeout(election, call).await,
                    Ok(Ok(PeerAnswer::Confirm(_)))
                )
                .then_some(id)
            };
            let calls = Vec::from_iter(membership.voter_ids().filter(is_silent).map(responds));
            let mut up = Vec::from_iter(join_all(calls).await.into_iter().flatten());
            // After a partition, both directions return at about the same time.
            sleep(2 * TICK).await;
            up.retain(|id| !inner.callers.lock().contains(id));
            let matched = |id: &&u64| metrics.replication.as_ref().and_then(|all| all.get(*id));
            if is_majority(membership, |id| up.contains(id))
                && let Some(&to) = up.iter().max_by_key(matched)
            {
                let why = "a majority of the voters cannot call this member; check its peer port";
                tracing::warn!(
                    to = format_args!("{to:x}"),
                    "transferring leadership, because {why}"
                );
                self.start_transfer(to).await;
            }
            silences.clear();
        }
    }
}
