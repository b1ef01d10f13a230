//! Lease reads (Ongaro's Raft thesis, 6.4.1): voters promise their leader not to vote again for a moment, and while a
//! majority is bound so, nobody else can be elected and the leader need not ask.
//!
//! A promise is kept where votes are saved, so it holds against everything: the voter's own candidacy, a transfer of
//! the leadership, a restart. openraft's lease holds against none of the last two. What it rests on is that the
//! leader's monotonic clock runs at least [`TRUSTED`] times as fast as the voters': not so on a machine that is
//! suspended together with its clock.

use std::time::Duration;

use tokio::time::Instant;

/// How long a promise binds. Far less than an election timeout, so that it does not delay the next leader. Not a
/// setting: who starts must know what it may have promised before.
const LASTS: Duration = Duration::from_millis(250);
/// The share of that on which a leader relies, counted from before it asked.
const TRUSTED: f64 = 0.7;

/// A voter's side.
#[derive(Debug)]
pub(crate) struct Given {
    until: Option<Instant>,
    /// Another vote waits to be saved: it would wait for ever if promises went on.
    is_ending: bool,
}

impl Given {
    /// Of a member that starts. One that followed somebody may have given a promise just before.
    pub(crate) fn at_start(followed: bool, now: Instant) -> Self {
        Self {
            until: followed.then(|| now + LASTS),
            is_ending: false,
        }
    }

    /// Promises to keep the saved vote; for how long, which may be not at all.
    pub(crate) fn give(&mut self, now: Instant) -> Duration {
        if self.is_ending {
            return Duration::ZERO;
        }
        self.until = Some(now + LASTS);
        LASTS
    }

    /// Gives no more until [`voted`](Self::voted). Returns until when the next vote has to wait, if it has to.
    pub(crate) fn end(&mut self, now: Instant) -> Option<Instant> {
        self.is_ending = true;
        self.until.filter(|until| now < *until)
    }

    /// The next vote is saved.
    pub(crate) fn voted(&mut self) {
        self.is_ending = false;
    }
}

/// The leader's side.
#[derive(Debug, Default)]
pub(crate) struct Received {
    term: u64,
    /// Who is bound, and until when.
    voters: Vec<(u64, Instant)>,
}

impl Received {
    /// A voter has agreed with the leader of this term, and promised to go on so.
    pub(crate) fn note(&mut self, term: u64, voter: u64, asked: Instant, promised: Duration) {
        let is_same_term = std::mem::replace(&mut self.term, term) == term;
        self.voters
            .retain(|(id, until)| is_same_term && *id != voter && asked < *until);
        self.voters.push((voter, asked + promised.mul_f64(TRUSTED)));
    }

    /// Who has certainly voted for nobody newer by now.
    pub(crate) fn bound(&self, term: u64, now: Instant) -> Vec<u64> {
        let voters = self.voters.iter();
        let bound = voters.filter(|(_, until)| self.term == term && now < *until);
        bound.map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_waits_for_the_last_promise_and_for_no_later_one() {
        let now = Instant::now();
        let mut given = Given::at_start(false, now);
        assert_eq!(given.give(now), LASTS);
        assert_eq!(given.end(now), Some(now + LASTS));
        assert_eq!(given.give(now + LASTS / 2), Duration::ZERO);
        assert_eq!(given.end(now + LASTS), None);
        given.voted();
        assert_eq!(given.give(now + LASTS), LASTS);
    }

    #[test]
    fn a_restart_frees_nobody() {
        let now = Instant::now();
        assert_eq!(Given::at_start(true, now).end(now), Some(now + LASTS));
        assert_eq!(Given::at_start(false, now).end(now), None);
    }

    #[test]
    fn a_leader_relies_on_a_part_of_a_promise_and_in_its_term_only() {
        let now = Instant::now();
        let mut received = Received::default();
        received.note(5, 1, now, LASTS);
        received.note(5, 2, now, Duration::ZERO);
        assert_eq!(received.bound(5, now), [1]);
        assert!(received.bound(5, now + LASTS * 3 / 4).is_empty());
        assert!(received.bound(6, now).is_empty());
        received.note(6, 3, now, LASTS);
        assert_eq!(received.bound(6, now), [3]);
    }
}
