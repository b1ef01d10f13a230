//! etcd's checks before a client's membership change: `--strict-reconfig-check` and `--max-learners`.
//!
//! As in etcd, the member that received the request makes them from its own connections. The leader's rules in
//! `server/storage/raft` protect the quorum with or without them.

use std::time::Duration;

use quorate_raft::{MemberStatus, Suffrage};
use quorate_store::EtcdError;

use super::Member;

/// How long a connection must have been up to count. etcd's 5 s count from a peer's start, and scripts wait that long;
/// our connections can open up to a second later.
const STABLE_AFTER: Duration = Duration::from_secs(4);
/// The longest wait for running members to publish their names and client URLs.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(2);

impl Member {
    /// Under `quorate etcd`, waits briefly until no connected member is listed as unstarted. An etcd member publishes its
    /// name before it serves, so scripts build the next `--initial-cluster` from the list as soon as it is healthy.
    pub async fn until_published(&self) {
        let is_pending = |known: &MemberStatus| {
            known.member.client_urls.is_empty() && self.connected_for(known.id).is_some()
        };
        let published = async {
            loop {
                let status = self.node().status();
                if !status.members.iter().any(is_pending) {
                    return;
                }
                self.node().members_change(status.members_since).await;
            }
        };
        if self.options().etcd.awaits_publication {
            // After that, the list shows what is known.
            let _ = tokio::time::timeout(PUBLISH_TIMEOUT, published).await;
        }
    }

    /// Checks a MemberAdd of these addresses.
    pub fn check_addition(&self, peer_urls: &[String], is_learner: bool) -> Result<(), EtcdError> {
        let (members, etcd) = (self.node().status().members, &self.options().etcd);
        let (stable, voters) = self.count_voters(&members);
        if etcd.strict_reconfig_check && !may_add(stable, voters) {
            return Err(EtcdError::Unhealthy);
        }
        // A repeated request gets the leader's error for a taken address.
        let is_taken = members
            .iter()
            .flat_map(|known| &known.member.peer_urls)
            .any(|url| peer_urls.contains(url));
        let learners = members
            .iter()
            .filter(|known| known.is_learner && known.member.suffrage == Suffrage::OnPromotion);
        let learners = learners.count();
        if is_learner && !is_taken && etcd.max_learners.is_some_and(|max| learners >= max) {
            return Err(EtcdError::TooManyLearners);
        }
        Ok(())
    }

    /// Checks a MemberRemove. A member without a vote, or one that is down, is no part of the active quorum.
    pub fn check_removal(&self, id: u64) -> Result<(), EtcdError> {
        let members = self.node().status().members;
        let is_voter = members
            .iter()
            .any(|known| known.id == id && !known.is_learner);
        let is_active = is_voter && self.connected_for(id).is_some();
        let (stable, voters) = self.count_voters(&members);
        if self.options().etcd.strict_reconfig_check && is_active && !may_remove(stable, voters) {
            return Err(EtcdError::Unhealthy);
        }
        Ok(())
    }

    fn connected_for(&self, id: u64) -> Option<Duration> {
        if id == self.options().member_id {
            return Some(Duration::MAX);
        }
        self.peers().connected_for(id)
    }

    /// The voters with a stable connection, and all voters.
    fn count_voters(&self, members: &[MemberStatus]) -> (usize, usize) {
        let voters = members.iter().filter(|known| !known.is_learner);
        let stable = voters
            .clone()
            .filter(|known| self.connected_for(known.id) >= Some(STABLE_AFTER));
        (stable.count(), voters.count())
    }
}

fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The new member counts as down, but a cluster of one must be able to grow.
fn may_add(stable: usize, voters: usize) -> bool {
    voters == 1 || stable >= majority(voters + 1)
}

/// The leader rejects the removal of the last voter, with another error.
fn may_remove(stable: usize, voters: usize) -> bool {
    voters <= 1 || stable > majority(voters - 1)
}
