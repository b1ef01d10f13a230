//! Replaces a leader that is gone or [silent](super::silence), without waiting for the election timeout.
//!
//! A voter takes the process for gone while the leader has had no stream to it for longer than a reconnect takes, and
//! the leader's addresses refuse connections. With either evidence it asks for pre-votes, which voters with evidence of
//! their own grant in spite of the leader's lease. With a majority it stands as after a leadership transfer, for which
//! Raft, reads and leases are safe at any time.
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

use super::{Contact, Evidence, Silence};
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

#[derive(Clone, Copy, PartialEq)]
enum Suspicion {
    /// The leader's streams have closed. It is gone while its addresses refuse connections.
    Closed,
    /// The leader has missed this timeout.
    Silent(Duration),
}

pub(crate) struct Failover {
    pub(crate) raft: Raft,
    pub(crate) member_id: u64,
    pub(crate) log: LogStore,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) contact: Contact,
    pub(crate) evidence: Evidence,
    pub(crate) silence: Silence,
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
                    Route::To(leader) => tokio::select! {
                        biased;
                        () = self.watch_streams(leader) => {}
                        () = self.watch_silence(leader) => {}
                    },
                    Route::Here(_) | Route::Nowhere => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                changed = routing.changed() => if changed.is_err() { return },
                () = watching => {}
            }
            self.evidence.set_gone(None);
            self.evidence.set_silent(None);
        }
    }

    /// Never returns.
    async fn watch_silence(&self, leader: Leader) {
        let suspect = |limit| async move {
            self.evidence.set_silent(Some(leader.vote()));
            let _ = timeout(
                self.timing.election,
                self.replace(leader, Suspicion::Silent(limit)),
            )
            .await;
        };
        loop {
            self.silence.watch(leader.id, suspect).await;
            self.evidence.set_silent(None);
            self.silence.pace().await;
        }
    }

    /// Returns when the leader has lost its streams to this member, and has opened a new one.
    async fn watch_streams(&self, leader: Leader) {
        self.evidence.until_stream(leader.id, false).await;
        tokio::select! {
            biased;
            () = self.evidence.until_stream(leader.id, true) => return,
            // After that the lease is over, and the ordinary election follows.
            _ = timeout(self.timing.election, self.replace(leader, Suspicion::Closed)) => {}
        }
        self.evidence.set_gone(None);
        self.evidence.until_stream(leader.id, true).await;
    }

    /// Stands as soon as a majority has evidence. For closed streams, it also keeps this member's evidence current.
    async fn replace(&self, leader: Leader, suspicion: Suspicion) {
        let heartbeat = self.timing.heartbeat;
        let (grace, mut since) = (heartbeat + RECONNECT_MARGIN, Instant::now());
        match suspicion {
            Suspicion::Closed => sleep(grace).await,
            Suspicion::Silent(_) => since = self.contact.last_heard(),
        }
        let (mut pause, mut first_majority) = (FIRST_PAUSE, None);
        loop {
            let within = match suspicion {
                Suspicion::Closed => self.check_gone(leader, since, grace).await,
                Suspicion::Silent(limit) => Some(limit),
            };
            // Two candidates can depose each other, so each better one gets a head start.
            if let Some(within) = within
                && let Some(better) = self.pre_vote(leader.vote(), suspicion, since, within).await
                && first_majority.get_or_insert_with(Instant::now).elapsed() >= better * within
            {
                break;
            }
            sleep(pause).await;
            pause = (pause * 3 / 2).min(heartbeat);
        }
        let why = match suspicion {
            Suspicion::Closed => "has closed its connections and refuses new ones",
            Suspicion::Silent(_) => "is silent",
        };
        tracing::info!(
            leader = format_args!("{:x}", leader.id),
            "the leader {why}; starting an election"
        );
        // openraft ignores it if this member has voted again meanwhile.
        let request = TransferLeaderRequest::new(leader.vote(), self.member_id, None);
        let _ = self.raft.handle_transfer_leader(request).await;
    }

    /// If the leader's process is gone, returns the time that a reconnect would have taken.
    async fn check_gone(
        &self,
        leader: Leader,
        closed: Instant,
        grace: Duration,
    ) -> Option<Duration> {
        let asked = Instant::now();
        let is_refused = self.peers.refuses_connections(leader.id).await;
        let reconnect = grace + RECONNECT_ROUND_TRIPS * asked.elapsed();
        let is_gone = is_refused && closed.elapsed().min(self.contact.silence()) >= reconnect;
        self.evidence.set_gone(is_gone.then(|| leader.vote()));
        is_gone.then_some(reconnect)
    }

    /// If a majority would elect this member, returns how many voters may be better candidates: by log, then by id.
    async fn pre_vote(
        &self,
        leader: Vote,
        suspicion: Suspicion,
        since: Instant,
        within: Duration,
    ) -> Option<u32> {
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
        let is_witness = |id: &u64| self.peers.connected_for(*id) >= Some(since.elapsed());
        let may_respond =
            |id: &u64| suspicion == Suspicion::Closed || *id != leader.leader_id.node_id;
        let witnesses = Vec::from_iter(
            membership
                .voter_ids()
                .filter(is_witness)
                .filter(may_respond),
        );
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
