//! What may be changed, judged by the leader: pure. The checks and their texts are etcd's; what differs is that a new
//! member never counts for a majority before it has caught up, so adding one needs no check of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::ChangeMembers;
use quorate_proto::v1::AnnounceRequest;
use quorate_store::EtcdError;

use super::{MemberChange, Roll};
use crate::types::{Member, Suffrage};

/// What the leader knows when it judges.
pub(super) struct View<'a> {
    pub(super) roll: &'a Roll,
    /// The one that judges.
    pub(super) leader: u64,
    /// How the others are.
    pub(super) health: BTreeMap<u64, Health>,
    /// How many members may be without a vote.
    pub(super) most_learners: usize,
}

/// How the leader sees another member.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Health {
    /// It has answered a moment ago.
    pub(super) answers: bool,
    /// It has (almost) all of the log.
    pub(super) in_sync: bool,
    /// The age of the latest request that it has acknowledged.
    pub(super) silent_for: Duration,
}

/// What is to be done for a change.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    /// Nothing: it is so already.
    Done,
    /// This goes into the log.
    Write(ChangeMembers<u64, Member>),
    /// This one is to lead.
    Lead(u64),
    /// This one is to lead first, and then to make the change.
    LeadFirst(u64),
}

type Judged = Result<Step, EtcdError>;

impl View<'_> {
    fn health(&self, id: u64) -> Health {
        let own = Health {
            answers: true,
            in_sync: true,
            silent_for: Duration::ZERO,
        };
        let other = self.health.get(&id).copied().unwrap_or_default();
        if id == self.leader { own } else { other }
    }

    /// Whether it has made itself known: it ran at least once.
    fn is_started(&self, id: u64) -> bool {
        let member = self.roll.get(id);
        id == self.leader || member.is_some_and(|member| !member.client_urls.is_empty())
    }

    fn is_voter(&self, id: u64) -> bool {
        self.roll.voters().contains(&id)
    }

    /// Refuses voters of whom too few are there to decide anything.
    fn ensure_majority(&self, voters: &[u64]) -> Result<(), EtcdError> {
        let majority = voters.len() / 2 + 1;
        let count = |is: &dyn Fn(u64) -> bool| voters.iter().filter(|id| is(**id)).count();
        if count(&|id| self.is_started(id)) < majority {
            return Err(EtcdError::NotEnoughStartedMembers);
        }
        if count(&|id| self.health(id).answers) < majority {
            return Err(EtcdError::Unhealthy);
        }
        Ok(())
    }

    /// A voter that can lead at once. A member that has just stopped still looks healthy, so the one that has
    /// responded last is chosen.
    pub(super) fn successor(&self) -> Option<u64> {
        let able = self.roll.voters().into_iter().filter(|id| {
            let health = self.health(*id);
            *id != self.leader && health.answers && health.in_sync
        });
        able.min_by_key(|id| self.health(*id).silent_for)
    }

    /// Who is to get a vote by itself, and whether it can have it now; `all`: also who would wait for a promotion.
    pub(super) fn candidates(&self, all: bool) -> Vec<(u64, bool)> {
        let is_one = |member: &Member| match member.suffrage {
            Suffrage::OnceInSync => true,
            Suffrage::OnPromotion => all,
            Suffrage::Never => false,
        };
        let members = self.roll.members();
        members
            .filter(|(id, member)| !self.is_voter(*id) && is_one(member))
            .map(|(id, _)| (id, promote(id, false, self).is_ok()))
            .collect()
    }
}

/// What a change takes; `again`: it may have been made already, and that is as good.
pub(super) fn judge(change: &MemberChange, again: bool, view: &View<'_>) -> Judged {
    match change {
        MemberChange::Add { id, member } => add(*id, member, view),
        MemberChange::Remove { id } => remove(*id, again, view),
        MemberChange::Move { id, peer_urls } => relocate(*id, peer_urls, view),
        MemberChange::Promote { id } => promote(*id, again, view),
        MemberChange::Lead { id } => lead(*id, view),
    }
}

fn add(id: u64, member: &Member, view: &View<'_>) -> Judged {
    if view.roll.has_removed(id) {
        return Err(EtcdError::MemberNotFound);
    }
    if let Some(known) = view.roll.get(id) {
        let is_same = known.peer_urls == member.peer_urls;
        return is_same.then_some(Step::Done).ok_or(EtcdError::MemberExists);
    }
    ensure_free(id, &member.peer_urls, view)?;
    let learners = view.roll.members().filter(|(id, _)| !view.is_voter(*id));
    if learners.count() >= view.most_learners {
        return Err(EtcdError::TooManyLearners);
    }
    let new = BTreeMap::from([(id, member.clone())]);
    Ok(Step::Write(ChangeMembers::AddNodes(new)))
}

fn remove(id: u64, again: bool, view: &View<'_>) -> Judged {
    if view.roll.get(id).is_none() {
        let is_done = again && view.roll.has_removed(id);
        return is_done
            .then_some(Step::Done)
            .ok_or(EtcdError::MemberNotFound);
    }
    let removed = BTreeSet::from([id]);
    if !view.is_voter(id) {
        return Ok(Step::Write(ChangeMembers::RemoveNodes(removed)));
    }
    let mut left = view.roll.voters();
    left.retain(|voter| *voter != id);
    view.ensure_majority(&left)?;
    if id == view.leader {
        let successor = view.successor().ok_or(EtcdError::Unhealthy)?;
        return Ok(Step::LeadFirst(successor));
    }
    Ok(Step::Write(ChangeMembers::RemoveVoters(removed)))
}

fn relocate(id: u64, peer_urls: &[String], view: &View<'_>) -> Judged {
    let known = view.roll.get(id).ok_or(EtcdError::MemberNotFound)?;
    if known.peer_urls == peer_urls {
        return Ok(Step::Done);
    }
    ensure_free(id, peer_urls, view)?;
    let moved = Member {
        peer_urls: peer_urls.to_vec(),
        ..known.clone()
    };
    let moved = BTreeMap::from([(id, moved)]);
    Ok(Step::Write(ChangeMembers::SetNodes(moved)))
}

fn promote(id: u64, again: bool, view: &View<'_>) -> Judged {
    let known = view.roll.get(id).ok_or(EtcdError::MemberNotFound)?;
    if view.is_voter(id) {
        return again.then_some(Step::Done).ok_or(EtcdError::NotALearner);
    }
    if known.suffrage == Suffrage::Never {
        return Err(EtcdError::NotALearner);
    }
    let health = view.health(id);
    // One that has not made itself known may have lost what it had, and nobody would notice.
    if !(view.is_started(id) && health.answers && health.in_sync) {
        return Err(EtcdError::LearnerNotReady);
    }
    let mut voters = view.roll.voters();
    voters.push(id);
    view.ensure_majority(&voters)?;
    let promoted = BTreeSet::from([id]);
    Ok(Step::Write(ChangeMembers::AddVoterIds(promoted)))
}

fn lead(id: u64, view: &View<'_>) -> Judged {
    if id == view.leader {
        return Ok(Step::Done);
    }
    if !view.is_voter(id) {
        return Err(EtcdError::BadTransferee);
    }
    if !view.health(id).answers {
        return Err(EtcdError::Unhealthy);
    }
    Ok(Step::Lead(id))
}

/// Refuses addresses that are another member's, or none.
fn ensure_free(id: u64, peer_urls: &[String], view: &View<'_>) -> Result<(), EtcdError> {
    if peer_urls.is_empty() {
        return Err(EtcdError::BadMemberUrls);
    }
    let mut others = view.roll.members().filter(|(other, _)| *other != id);
    let is_taken =
        others.any(|(_, other)| other.peer_urls.iter().any(|url| peer_urls.contains(url)));
    if is_taken {
        return Err(EtcdError::PeerUrlExists);
    }
    Ok(())
}

/// Writes down what a member says of itself. Where its peers reach it is not its own to say: an address that changed
/// by itself would be trusted by nobody.
pub(super) fn describe(id: u64, announced: &AnnounceRequest, view: &View<'_>) -> Judged {
    let known = view.roll.get(id).ok_or(EtcdError::MemberNotFound)?;
    let described = Member {
        name: announced.name.clone(),
        client_urls: announced.client_urls.clone(),
        ..known.clone()
    };
    if described == *known {
        return Ok(Step::Done);
    }
    let described = BTreeMap::from([(id, described)]);
    Ok(Step::Write(ChangeMembers::SetNodes(described)))
}

#[cfg(test)]
mod tests;
