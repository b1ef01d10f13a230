//! Repairs the live instances after a partition in which two hosts used one instance ID.
//!
//! The registry keeps only the later of the two. So the member that held a change removes its instance under the ID that
//! it has lost, and the member that took a host's last heartbeat repeats that. The slot's leader restores an instance
//! that has no check, or several, or a probe.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_types::Ttl;
use tokio::time::Instant;

use super::publish::register;
use super::{ConsulService, Name, Registration};
use crate::status::States;

/// The check states that this member last published for each registration whose only check is a TTL, by its identity,
/// with the end of that TTL.
pub(super) type LastBeats = HashMap<Name, (Arc<Registration>, States, Instant)>;

impl ConsulService {
    pub(super) fn remember(&self, one: &Arc<Registration>, states: &States, left: Duration) {
        if one.record.has_ttl() && !one.record.is_monitored() {
            let beat = (Arc::clone(one), states.clone(), Instant::now() + left);
            self.last_beats.lock().insert(one.identity(), beat);
        }
    }

    /// The states of the last heartbeat through this member, and the rest of its TTL.
    pub(super) fn last_states(&self, one: &Registration) -> Option<(States, Duration)> {
        let beats = self.last_beats.lock();
        let (known, states, end) = beats.get(&one.identity())?;
        let left = end.checked_duration_since(Instant::now())?;
        let is_same = known.service == one.service && known.record.check == one.record.check;
        (is_same && !one.record.is_monitored()).then(|| (states.clone(), left))
    }

    /// Removes the live instances that held changes have left under IDs that are no longer theirs.
    pub(super) async fn remove_displaced(&self) {
        let displaced = std::mem::take(&mut self.directory().displaced);
        for gone in displaced {
            let name = gone.name();
            let _turn = self.live_turns.first(&name).await;
            let live = self.server.instance(&gone.service, &name.id).await;
            let is_back =
                (self.directory().by_id.get(&name)).is_some_and(|one| one.is_version_of(&gone));
            if !is_back && live.is_some_and(|live| gone.rival_in(&live).is_none()) {
                // If that fails, it goes at its TTL.
                drop(self.server.deregister(&gone.removal()).await);
                self.renew(&self.server, &name).await;
            }
        }
    }

    /// Repeats the heartbeats whose live instance is missing, or another host's. Without `all`, only for shared IDs.
    pub(super) async fn repeat_lost_beats(&self, all: bool) {
        let known = Vec::from_iter(
            self.last_beats
                .lock()
                .values()
                .map(|(one, ..)| Arc::clone(one)),
        );
        for known in known {
            tokio::task::consume_budget().await;
            let (identity, id) = (known.identity(), known.client_name());
            let same_id = Vec::from_iter(self.directory().by_client_id.of(&id).cloned());
            let Some(one) = same_id.iter().find(|one| one.identity() == identity) else {
                self.last_beats.lock().remove(&identity);
                continue;
            };
            if (all || same_id.len() > 1) && self.server.has_leader() {
                Box::pin(self.repeat_if_lost(one)).await;
            }
        }
    }

    async fn repeat_if_lost(&self, one: &Arc<Registration>) {
        let name = one.name();
        // A deregistration changes the catalog first, so after a barrier it does not pass for a loss.
        if !self.is_lost(one).await || self.server.read_barrier().await.is_err() {
            return;
        }
        let _turn = self.live_turns.first(&name).await;
        let is_current = self.directory().by_id.get(&name) == Some(one);
        if is_current
            && self.is_lost(one).await
            && let Some((states, left)) = self.last_states(one)
            && left >= Ttl::MIN.as_duration()
        {
            register(&self.server, one, &one.live_for(&states, left)).await;
        }
    }

    /// Also forgets a heartbeat that one through another member has outdated.
    async fn is_lost(&self, one: &Registration) -> bool {
        let Some((states, _)) = self.last_states(one) else {
            return false;
        };
        match self.live_instance(one).await {
            None => self.states(one).await.is_some(),
            Some(live) if one.rival_in(&live).is_some() => true,
            Some(live) => {
                if States::of(Some(&live)).worst(&one.record) != states.worst(&one.record) {
                    self.last_beats.lock().remove(&one.identity());
                }
                false
            }
        }
    }
}
