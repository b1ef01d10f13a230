//! How a leader knows that it still leads: a majority of the voters says that its newest vote is for nobody newer.
//!
//! Voters answer from what they have saved, without asking consensus: a question costs them next to nothing.
//!
//! # Why a read is linearizable then
//! It must see every write that was acknowledged, and all that any read has shown, before it arrived. Let the leader L
//! of term T begin a [`Confirmation`] after that.
//!
//! 1. *Nobody newer was elected before the read arrived.* Such a leader would have had the votes of a majority, each
//!    saved before it was given. Two majorities have a voter in common. It was asked after the read arrived, and its
//!    votes only grow, so it would not have confirmed L.
//! 2. *So whatever was seen was committed by L, or before it.* What was committed before T is in L's log, below L's
//!    first entry. L answers only once that one is applied ([`Leadership::ready_term`]).
//! 3. *What L has committed is within the index it answers with.* That is not what L has applied: a follower may apply,
//!    and show, what L has told it to be committed and has not applied itself, and L's own store shows a batch a moment
//!    before it counts as applied. So L notes each index before it tells anyone ([`Leadership::commits`]): `network`
//!    before followers are told, `log` before the state machine is.
//! 4. *Whoever has applied that index has all of it*, and may answer from its own state.
//!
//! The majority is of the newest membership in L's log, committed or not. A leader newer than L that was elected by
//! others would have had a newer membership, which only L can have brought about, and so L has it too; of two
//! memberships in a row, any two majorities meet.
//!
//! A voter that asks for a point to read at says in its question whom it has voted for, after those reads arrived. That
//! is as good as an answer: of three members, it and the leader are a majority, and nobody else need be asked.

use std::sync::Arc;

use quorate_proto::log::Vote;

use crate::leadership::{Leadership, is_majority};
use crate::types::Membership;

/// A question of the leader to its voters, and who has agreed.
#[derive(Debug)]
pub(super) struct Confirmation {
    /// The leader, and its term.
    id: u64,
    term: u64,
    membership: Arc<Membership>,
    agreed: Vec<u64>,
    /// The index of what may be read, if they agree.
    index: u64,
}

impl Confirmation {
    /// Begins one, for reads that have arrived before; `None` if this member does not lead, or not yet with everything
    /// before applied.
    pub(super) fn begin(leadership: &Leadership) -> Option<Self> {
        let id = leadership.member_id();
        // First: from then on, the index covers all that was committed before this term.
        let term = leadership.ready_term()?;
        let index = leadership.committed();
        let membership = leadership.membership()?;
        if leadership.ready_term() != Some(term) {
            // It may be a newer leader's, of members that know nothing of either.
            return None;
        }
        let is_voter = membership.voter_ids().any(|voter| voter == id);
        Some(Self {
            id,
            term,
            membership,
            agreed: if is_voter { vec![id] } else { Vec::new() },
            index,
        })
    }

    /// Counts what a member says is the newest vote it has saved; false if it does not agree.
    pub(super) fn hear(&mut self, from: u64, newest: Option<&Vote>) -> bool {
        let newest = newest.map_or((0, 0), |vote| (vote.term, vote.candidate));
        let agrees = newest <= (self.term, self.id);
        if agrees && !self.agreed.contains(&from) {
            self.agreed.push(from);
        }
        agrees
    }

    /// The index of what may be read, once a majority agrees.
    pub(super) fn confirmed(&self) -> Option<u64> {
        self.confirmed_with(&[])
    }

    /// The same, if these are known to agree without being asked.
    pub(super) fn confirmed_with(&self, more: &[u64]) -> Option<u64> {
        self.would_suffice(more).then_some(self.index)
    }

    pub(super) fn term(&self) -> u64 {
        self.term
    }

    /// Whether it is a majority if these agree too: of each set of voters, while their change is under way.
    pub(super) fn would_suffice(&self, more: &[u64]) -> bool {
        is_majority(&self.membership, |id| {
            self.agreed.contains(id) || more.contains(id)
        })
    }

    /// Who has agreed, this member among them.
    pub(super) fn agreed(&self) -> &[u64] {
        &self.agreed
    }

    /// The other voters.
    pub(super) fn others(&self) -> Vec<u64> {
        let voters = self.membership.voter_ids();
        voters.filter(|id| *id != self.id).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::types::{LeaderId, Vote as SavedVote};

    fn vote(term: u64, candidate: u64) -> Vote {
        Vote {
            term,
            candidate,
            committed: false,
        }
    }

    /// Member 2 leads term 5, with everything up to 70 told to others.
    fn begun(voters: &[&[u64]]) -> Confirmation {
        let leadership = Leadership::new(2);
        let sets: Vec<BTreeSet<u64>> = voters
            .iter()
            .map(|ids| ids.iter().copied().collect())
            .collect();
        leadership.membership_changes(&Membership::new_with_defaults(sets, [8, 9]));
        leadership.vote_saved(&SavedVote {
            leader_id: LeaderId {
                term: 5,
                node_id: 2,
            },
            committed: true,
        });
        leadership.commits(70);
        assert!(Confirmation::begin(&leadership).is_none(), "not ready yet");
        leadership.ready_in(5);
        Confirmation::begin(&leadership).unwrap()
    }

    #[test]
    fn a_majority_that_knows_nobody_newer_confirms() {
        let mut asked = begun(&[&[1, 2, 3, 4, 5]]);
        assert_eq!(asked.others().len(), 4);
        assert!(!asked.hear(1, Some(&vote(6, 1))), "a newer term");
        assert!(
            !asked.hear(1, Some(&vote(5, 3))),
            "a newer leader of the term"
        );
        assert!(asked.hear(3, Some(&vote(5, 2))));
        assert!(asked.hear(3, Some(&vote(5, 2))), "counts once");
        assert!(asked.hear(8, Some(&vote(5, 2))), "has no vote");
        assert_eq!(asked.confirmed(), None);
        assert!(asked.would_suffice(&[4]) && !asked.would_suffice(&[8]));
        assert!(asked.hear(4, None), "it has never voted");
        assert_eq!(asked.confirmed(), Some(70));
    }

    #[test]
    fn while_voters_change_a_majority_of_both_sets_is_needed() {
        let mut asked = begun(&[&[1, 2, 3], &[3, 4, 5]]);
        asked.hear(1, None);
        assert_eq!(asked.confirmed(), None);
        asked.hear(4, None);
        assert_eq!(asked.confirmed(), None);
        asked.hear(3, None);
        assert_eq!(asked.confirmed(), Some(70));
    }

    #[test]
    fn a_leader_that_has_no_vote_any_more_does_not_count() {
        let mut asked = begun(&[&[1, 3, 4]]);
        asked.hear(1, None);
        assert_eq!(asked.confirmed(), None);
        asked.hear(3, None);
        assert_eq!(asked.confirmed(), Some(70));
    }

    #[test]
    fn the_only_voter_confirms_itself() {
        assert_eq!(begun(&[&[2]]).confirmed(), Some(70));
    }
}
