//! Replaces a leader whose process is gone, without waiting for the election timeout.
//!
//! A voter takes the process for gone while the leader has had no stream to it for longer than a reconnect takes, and
//! the leader's addresses refuse connections. It then asks for pre-votes, which voters with the same evidence grant in
//! spite of the leader's lease. With a majority it stands as after a leadership transfer, for which Raft, reads and
//! leases are safe at any time.
//!
//! The pre-vote is not openraft's, which needs the lease to be ended first. No heartbeat restores an ended lease, so one
//! false suspicion would leave the leader unprotected for the rest of its term.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::{Contact, Evidence};
use crate::config::Timing;
use crate::leadership::is_majority;
use crate::log::LogStore;
use crate::messages;
use crate::peers::{PeerAnswer, PeerRequest, Peers};
use crate::routing::{Leader, Route, Routing};
use crate::types::{Raft, Vote};

/// A working leader reconnects with its next heartbeat at the latest, and gets this much longer.
const RECONNECT_MARGIN: Duration = Duration::from_millis(50);
/// The round trips of a reconnect: TCP, TLS, the comparison of histories, and the stream.
const RECONNECT_ROUND_TRIPS: u32 = 4;
/// The first pause between attempts. Each is half as long again, up to a heartbeat interval.
const FIRST_PAUSE: Duration = Duration::from_millis(5);

pub(crate) struct Failover {
    pub(crate) raft: Raft,
    pub(crate) member_id: u64,
    pub(crate) log: LogStore,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) contact: Contact,
    pub(crate) evidence: Evidence,
    /// Has a route while this member's disk hangs.
    pub(crate) aside: watch::Receiver<Option<Route>>,
    pub(crate) timing: Timing,
}

impl Failover {
    /// Watches each leader that this member follows, until consensus stops.
    pub(crate) async fn run(self, mut routing: Routing) {
        loop {
            let route = *routing.borrow_and_update();
            let watching = async {
                match route {
                    Route::To(leader) => self.watch(leader).await,
                    Route::Here(_) | Route::Nowhere => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                changed = routing.changed() => if changed.is_err() { return },
                () = watching => {}
            }
            self.evidence.set_gone(None);
        }
    }

    /// Returns when the leader has lost its streams to this member, and has opened a new one.
    async fn watch(&self, leader: Leader) {
        self.evidence.until_stream(leader.id, false).await;
        tokio::select! {
            biased;
            () = self.evidence.until_stream(leader.id, true) => return,
            // After that the lease is over, and the ordinary election follows.
            _ = timeout(self.timing.election, self.replace(leader)) => {}
        }
        self.evidence.set_gone(None);
        self.evidence.until_stream(leader.id, true).await;
    }

    /// Keeps the evidence current from the moment that the leader's last stream closed, and stands if it suffices.
    async fn replace(&self, leader: Leader) {
        let (closed, heartbeat) = (Instant::now(), self.timing.heartbeat);
        let vote = Vote::new_committed(leader.term, leader.id);
        let grace = heartbeat + RECONNECT_MARGIN;
        sleep(grace).await;
        let (mut pause, mut first_majority) = (FIRST_PAUSE, None);
        loop {
            let asked = Instant::now();
            let is_refused = self.peers.refuses_connections(leader.id).await;
            let reconnect = grace + RECONNECT_ROUND_TRIPS * asked.elapsed();
            let is_gone = is_refused && closed.elapsed().min(self.contact.silence()) >= reconnect;
            self.evidence.set_gone(is_gone.then_some(vote));
            // Two candidates can depose each other, so each better one gets a head start.
            if is_gone
                && let Some(better) = self.pre_vote(vote, closed, reconnect).await
                && first_majority.get_or_insert_with(Instant::now).elapsed() >= better * reconnect
            {
                break;
            }
            sleep(pause).await;
            pause = (pause * 3 / 2).min(heartbeat);
        }
        tracing::info!(
            leader = format_args!("{:x}", leader.id),
            "the leader has closed its connections and refuses new ones; starting an election"
        );
        // openraft ignores it if this member has voted again meanwhile.
        let request = TransferLeaderRequest::new(vote, self.member_id, None);
        let _ = self.raft.handle_transfer_leader(request).await;
    }

    /// If a majority would elect this member, returns how many voters may be better candidates: by log, then by id.
    async fn pre_vote(&self, leader: Vote, closed: Instant, within: Duration) -> Option<u32> {
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let own_id = self.member_id;
        if self.aside.borrow().is_some() || !membership.voter_ids().any(|id| id == own_id) {
            return None;
        }
        let last_log_id = self.log.last_log_id();
        let request = messages::vote_request_to_wire(&VoteRequest {
            vote: Vote::new(leader.leader_id.term + 1, own_id),
            last_log_id,
            leadership_transfer_from: Some(leader),
        });
        // If the connection to a voter broke too, the fault is the network's, and the leader may be about to reconnect.
        let is_witness = |id: &u64| self.peers.connected_for(*id) >= Some(closed.elapsed());
        let witnesses: Vec<u64> = membership.voter_ids().filter(is_witness).collect();
        let ask = |id: &u64| timeout(within, self.peers.call(*id, PeerRequest::PreVote(request)));
        let calls: Vec<_> = witnesses.iter().map(ask).collect();
        let answers = join_all(calls).await;
        let (mut granted, mut better) = (vec![own_id], 0);
        for (id, answer) in witnesses.into_iter().zip(answers) {
            match answer {
                Ok(Ok(PeerAnswer::Vote(answer))) => {
                    let answer = messages::vote_answer_from_wire(&answer).ok()?;
                    if id == leader.leader_id.node_id || answer.vote.leader_id > leader.leader_id {
                        // The leader lives, or another voter stands already.
                        return None;
                    }
                    granted.extend(answer.vote_granted.then_some(id));
                    better += u32::from((answer.last_log_id, id) > (last_log_id, own_id));
                }
                Ok(_) => {}
                // It may be saving its vote for itself.
                Err(_) => better += 1,
            }
        }
        let has_majority = is_majority(membership, |id| granted.contains(id));
        has_majority.then_some(better)
    }
}
