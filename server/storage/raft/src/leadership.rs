//! Whether this member leads, and whether it may answer linearizable reads from its own state.
//!
//! A leader that is the only member needs no round of messages to know that it still leads: nobody can have been
//! elected without its vote, and nothing can have been committed without it. Every acknowledged write was
//! applied here before it was acknowledged. So its reads are linearizable as they are, from the moment its
//! first entry of the term is applied until it votes again or another member enters the log: a learner may show what
//! this member has not applied yet. Both of these pass through [`LogStore`](crate::log::LogStore), which says so here
//! before anyone else can know. When the others have left, it asks for an index as any leader does until its next term:
//! who was there a moment ago may still show more than is applied here.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::Mutex;
use quorate_store::Store;
use tokio::sync::{Notify, watch};

use crate::routing::{Leader, Route};
use crate::types::{Membership, Raft, Vote};
use crate::vigil::Contact;

/// How long a new leader that can't confirm its leadership waits before it tries again.
const CONFIRM_AGAIN: Duration = Duration::from_millis(50);

/// What this member knows of its own leadership. Terms begin at 1; 0 stands for none.
#[derive(Debug, Default)]
pub(crate) struct Leadership {
    member_id: u64,
    /// The term this member's newest vote made it the leader of.
    voted: AtomicU64,
    /// The term in which it has applied everything committed before.
    ready: AtomicU64,
    /// Everybody, as the newest membership in its log has it; `None` while that is not known.
    membership: Mutex<Option<Arc<Membership>>>,
    /// Whether it is the only member of that, and has been since it began to lead. For asking on every read.
    alone: AtomicBool,
    /// The index up to which anybody may have been told that entries are committed.
    committed: AtomicU64,
    /// The newest term it has heard of, for those who only report it.
    term: AtomicU64,
    /// In how many terms it has known a leader.
    leader_changes: AtomicU64,
    /// Told when `ready` changes.
    became_ready: Notify,
}

impl Leadership {
    pub(crate) fn new(member_id: u64) -> Self {
        Self {
            member_id,
            ..Self::default()
        }
    }

    pub(crate) fn member_id(&self) -> u64 {
        self.member_id
    }

    /// Whether the local state is linearizable to read.
    pub(crate) fn reads_are_local(&self) -> bool {
        self.is_ready() && self.alone.load(Ordering::SeqCst)
    }

    /// The term it leads, with everything before applied.
    pub(crate) fn is_ready(&self) -> bool {
        self.ready_term().is_some()
    }

    /// The term it leads with everything before applied, if it does.
    pub(crate) fn ready_term(&self) -> Option<u64> {
        let ready = self.ready.load(Ordering::SeqCst);
        let voted = self.voted.load(Ordering::SeqCst);
        (voted != 0 && voted == ready).then_some(voted)
    }

    /// The newest term it has heard of.
    pub(crate) fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }

    pub(crate) fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// A vote is about to be given.
    pub(crate) fn vote_changes(&self) {
        self.voted.store(0, Ordering::SeqCst);
    }

    /// A vote is durable; a committed one for itself makes this member the leader.
    pub(crate) fn vote_saved(&self, vote: &Vote) {
        let leads = vote.committed && vote.leader_id.node_id == self.member_id;
        let term = vote.leader_id.term;
        self.term.fetch_max(term, Ordering::Relaxed);
        self.voted
            .store(if leads { term } else { 0 }, Ordering::SeqCst);
    }

    /// A membership is about to enter the log, where it counts at once.
    pub(crate) fn membership_changes(&self, membership: &Membership) {
        let alone = is_sole_voter(membership, self.member_id) && membership.nodes().count() == 1;
        let mut known = self.membership.lock();
        // Before it is ready, it has yet to apply all that anybody else was told.
        let was_alone = self.alone.load(Ordering::SeqCst) || !self.is_ready();
        self.alone.store(alone && was_alone, Ordering::SeqCst);
        *known = Some(Arc::new(membership.clone()));
    }

    /// The newest membership of the log was cut off.
    pub(crate) fn membership_unknown(&self) {
        let mut known = self.membership.lock();
        self.alone.store(false, Ordering::SeqCst);
        *known = None;
    }

    /// The newest membership in its log, committed or not.
    pub(crate) fn membership(&self) -> Option<Arc<Membership>> {
        self.membership.lock().clone()
    }

    /// Somebody is about to be told that entries up to this one are committed: this member's state machine, or another
    /// member.
    pub(crate) fn commits(&self, index: u64) {
        self.committed.fetch_max(index, Ordering::SeqCst);
    }

    /// The index up to which anybody may have been told that entries are committed.
    pub(crate) fn committed(&self) -> u64 {
        self.committed.load(Ordering::SeqCst)
    }

    /// The node is stopping: reads must not be answered locally any more.
    pub(crate) fn stops(&self) {
        self.voted.store(0, Ordering::SeqCst);
    }

    /// Whether it is the only voter of the newest membership in its log.
    pub(crate) fn is_sole_voter(&self) -> bool {
        let known = self.membership.lock();
        let known = known.as_ref();
        known.is_some_and(|membership| is_sole_voter(membership, self.member_id))
    }

    pub(crate) fn ready_in(&self, term: u64) {
        self.ready.store(term, Ordering::SeqCst);
        self.became_ready.notify_waiters();
    }

    /// Waits until it leads, with everything before applied.
    pub(crate) async fn until_ready(&self) {
        loop {
            let became_ready = self.became_ready.notified();
            tokio::pin!(became_ready);
            // Registered before looking, so that it is not missed in between.
            became_ready.as_mut().enable();
            if self.is_ready() {
                return;
            }
            became_ready.await;
        }
    }
}

/// Whether this member is the only one with a vote.
pub(crate) fn is_sole_voter(membership: &Membership, member_id: u64) -> bool {
    let mut voters = membership.voter_ids();
    voters.next() == Some(member_id) && voters.next().is_none()
}

/// Whether a majority of the voters agrees: of each set of voters, while their change is in flight.
pub(crate) fn is_majority(membership: &Membership, agrees: impl Fn(&u64) -> bool) -> bool {
    let mut sets = membership.get_joint_config().iter();
    sets.all(|voters| voters.iter().filter(|id| agrees(id)).count() > voters.len() / 2)
}

/// Follows the leadership: says where proposals go, makes the store's leases count on the leader, once it has applied
/// what was committed before it, and stops them when it no longer leads.
pub(crate) async fn follow(
    raft: Raft,
    store: Store,
    applied: watch::Receiver<Option<u64>>,
    leadership: Arc<Leadership>,
    route: watch::Sender<Route>,
    contact: Contact,
    mut aside: watch::Receiver<Option<Route>>,
) {
    let mut metrics = raft.server_metrics();
    let mut term_led = None;
    let mut last_term_with_leader = None;
    loop {
        let now = {
            let metrics = metrics.borrow_and_update();
            let term = metrics.vote.leader_id.term;
            leadership.term.fetch_max(term, Ordering::Relaxed);
            aside.borrow_and_update().unwrap_or(Route::of(&metrics))
        };
        if let Route::Here(term) | Route::To(Leader { term, .. }) = now
            && last_term_with_leader.replace(term) != Some(term)
        {
            leadership.leader_changes.fetch_add(1, Ordering::Relaxed);
        }
        let leads = match now {
            Route::Here(term) => Some(term),
            Route::Nowhere | Route::To(_) => None,
        };
        if let Some(term) = term_led.filter(|_| leads != term_led) {
            tracing::info!(term, "lost leadership");
            store.leases().step_down();
            term_led = None;
        }
        if *route.borrow() != now {
            if let Route::To(Leader { id, term }) = now {
                tracing::info!(term, leader = format_args!("{id:x}"), "following a leader");
            }
            route.send_replace(now);
        }
        if let Some(term) = leads.filter(|_| term_led.is_none()) {
            let taken_over = tokio::select! {
                taken_over = take_over(&raft, &leadership, applied.clone()) => taken_over,
                Ok(()) = aside.changed() => continue,
                // It may be over already: look again.
                changed = metrics.changed() => match changed {
                    Ok(()) => continue,
                    Err(_) => return,
                },
            };
            if taken_over {
                term_led = Some(term);
                store.leases().become_primary();
                contact.heard();
                leadership.ready_in(term);
                tracing::info!(term, "became leader");
            } else {
                tracing::debug!(term, "leadership not confirmed yet");
                let changed = tokio::time::timeout(CONFIRM_AGAIN, metrics.changed()).await;
                if !matches!(changed, Ok(Err(_))) {
                    continue;
                }
            }
        }
        let changed = tokio::select! {
            biased;
            changed = metrics.changed() => changed,
            Ok(()) = aside.changed() => Ok(()),
        };
        if changed.is_err() {
            // Consensus has stopped.
            if term_led.is_some() {
                store.leases().step_down();
            }
            return;
        }
    }
}

/// Waits until everything is applied that was committed before this member came to lead, and its own first entry;
/// false if it does not lead, or not any more.
async fn take_over(
    raft: &Raft,
    leadership: &Arc<Leadership>,
    mut applied: watch::Receiver<Option<u64>>,
) -> bool {
    let known = Arc::clone(leadership);
    // It may have been cut off with the end of the log. On consensus' own task, so that none that is newer comes between.
    let told = raft.with_raft_state(move |state| {
        known.membership_changes(state.membership_state.effective().membership());
    });
    if told.await.is_err() {
        return false;
    }
    let Ok(confirmed) = raft.get_read_linearizer(ReadPolicy::ReadIndex).await else {
        return false;
    };
    let index = confirmed.read_log_id().index();
    let reached = applied.wait_for(|applied| *applied >= Some(index)).await;
    reached.is_ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::types::LeaderId;

    fn vote(term: u64, node_id: u64, committed: bool) -> Vote {
        Vote {
            leader_id: LeaderId { term, node_id },
            committed,
        }
    }

    fn membership(configs: &[&[u64]]) -> Membership {
        let configs: Vec<BTreeSet<u64>> = configs
            .iter()
            .map(|ids| ids.iter().copied().collect())
            .collect();
        Membership::new_with_defaults(configs, [])
    }

    fn ready() -> Leadership {
        let leadership = Leadership::new(1);
        leadership.membership_changes(&membership(&[&[1]]));
        leadership.vote_saved(&vote(3, 1, true));
        leadership.ready_in(3);
        leadership
    }

    #[test]
    fn the_only_voter_reads_locally_once_it_is_ready() {
        let leadership = Leadership::new(1);
        leadership.membership_changes(&membership(&[&[1]]));
        assert!(!leadership.reads_are_local());
        leadership.vote_saved(&vote(3, 1, false));
        leadership.ready_in(3);
        assert!(!leadership.reads_are_local(), "no quorum voted for it yet");
        leadership.vote_saved(&vote(3, 1, true));
        assert!(leadership.reads_are_local());
    }

    #[test]
    fn a_new_vote_or_voter_ends_local_reads() {
        let leadership = ready();
        leadership.vote_changes();
        assert!(!leadership.reads_are_local());
        leadership.vote_saved(&vote(4, 1, true));
        assert!(!leadership.reads_are_local(), "ready in term 3, not 4");
        leadership.ready_in(3);
        assert!(!leadership.reads_are_local(), "told too late");

        let leadership = ready();
        leadership.membership_changes(&membership(&[&[1], &[1, 2]]));
        assert!(!leadership.reads_are_local());

        let leadership = ready();
        leadership.vote_saved(&vote(4, 2, true));
        assert!(!leadership.reads_are_local());

        let leadership = ready();
        leadership.membership_unknown();
        assert!(!leadership.reads_are_local());
    }

    #[test]
    fn who_has_left_may_know_more_until_the_next_term() {
        let leadership = ready();
        leadership.membership_changes(&membership(&[&[1, 2]]));
        leadership.membership_changes(&membership(&[&[1]]));
        assert!(!leadership.reads_are_local());
        leadership.vote_saved(&vote(4, 1, true));
        leadership.membership_changes(&membership(&[&[1]]));
        leadership.ready_in(4);
        assert!(leadership.reads_are_local());
    }
}
