//! A node: what the rest of the server sees of consensus, and how it ends.
//!
//! Two threads of its own beside the log's: one for consensus (a tokio runtime of one thread), one that applies.
//! Callers may be on any tokio runtime with a timer; their answers come over channels.

mod answer;
mod defragment;
mod reach;
mod start;

pub use self::defragment::DefragmentError;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_opaque::Opaque;
use quorate_proto::log::Command;
use quorate_store::{Reply, Store};
use quorate_wal::Disk;
use tokio::sync::watch;

use crate::aside::Aside;
use crate::barrier::Barrier;
use crate::config::NodeConfig;
use crate::consensus_thread::ConsensusThread;
use crate::encoding::member_from_wire;
use crate::error::{ProposeError, RaftFault};
use crate::fault::{Fault, FaultCell};
use crate::leadership::Leadership;
use crate::log::{self, LogHistory, LogStore};
use crate::machine::{ApplierThread, ApplyQueue, Machine};
use crate::membership::{Asker, MemberChange, Removal, Roll};
use crate::peers::{Peers, WireVote};
use crate::propose::{Gathering, Proposer};
use crate::routing::{Leader, Route, Routing};
use crate::status::{self, NodeMetrics, NodeStatus};
use crate::types::Raft;
use crate::vigil::{Contact, Evidence, is_followed};

/// A member of the cluster, running. A cheap handle.
///
/// When the last handle goes, the member stops as if it crashed: nothing acknowledged is lost, but the next start
/// has more to replay than after [`shutdown`](Self::shutdown). That blocks until its threads have ended.
#[derive(Clone)]
pub struct Node {
    inner: Opaque<Inner>,
}

struct Inner {
    config: NodeConfig,
    store: Store,
    raft: Raft,
    log: LogStore,
    leadership: Arc<Leadership>,
    proposer: Proposer,
    barrier: Barrier,
    routing: Routing,
    asker: Asker,
    contact: Contact,
    evidence: Evidence,
    /// The members that have called since `reach` last looked.
    callers: Mutex<std::collections::BTreeSet<u64>>,
    aside: Aside,
    removal: Removal,
    /// Who belongs to the cluster, as applied.
    rolls: watch::Receiver<Arc<Roll>>,
    queue: Arc<ApplyQueue>,
    applied: watch::Receiver<Option<u64>>,
    fault: FaultCell,
    threads: Mutex<Option<Threads>>,
}

/// Ended in this order when dropped: consensus first, so that nothing new reaches the applier.
struct Threads {
    consensus: ConsensusThread,
    _applier: ApplierThread,
}

impl Node {
    /// Starts the member: recovers its log and state, or founds a cluster if it has none.
    ///
    /// A single voter leads when this returns; in a larger cluster nothing is known of a leader yet. `peers` is the
    /// way to the others; what comes from them is for [`answer`](Self::answer). Blocks for as long as recovery
    /// takes, so not for a thread that runs async tasks. `store` must not be applied to by anyone else.
    ///
    /// # Errors
    /// Log or state can't be read, are damaged, don't fit together, or are another member's.
    pub fn start(
        config: NodeConfig,
        store: Store,
        peers: Arc<dyn Peers>,
        thread: ConsensusThread,
    ) -> Result<Self, RaftFault> {
        let disk = config.log_timer.attach(log::directory(&config.wal_dir)?);
        Self::start_on(disk, config, store, peers, thread)
    }

    /// As [`start`](Self::start), with the log on this disk.
    pub(crate) fn start_on(
        disk: Arc<dyn Disk>,
        config: NodeConfig,
        store: Store,
        peers: Arc<dyn Peers>,
        thread: ConsensusThread,
    ) -> Result<Self, RaftFault> {
        let inner = Opaque::new(start::start(disk, config, store, peers, thread)?);
        Ok(Self { inner })
    }

    /// As [`start`](Self::start), with the log on this disk, and with tasks of the current runtime for threads. That
    /// must have one thread, and a clock that is held; the member ends with it.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    #[cfg(feature = "simulation")]
    pub async fn simulate(
        disk: Arc<dyn Disk>,
        config: NodeConfig,
        store: Store,
        peers: Arc<dyn Peers>,
    ) -> Result<Self, RaftFault> {
        crate::simulation::begin();
        let (applier, setup) = start::recover(disk, config, store, peers)?;
        tokio::spawn(crate::simulation::apply(applier));
        let inner = Opaque::new(Box::pin(setup).await?);
        Ok(Self { inner })
    }

    /// Has a command committed and applied, and returns its outcome. Everything that waits at a moment becomes
    /// one log entry. Dropping the future withdraws a command that is not under way yet.
    ///
    /// How large a command may be is for the caller to limit.
    ///
    /// # Errors
    /// See [`ProposeError`]; it says for each whether the command may still take effect.
    pub async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        self.inner
            .store
            .validate(&command)
            .map_err(ProposeError::Etcd)?;
        self.ensure_not_aside()?;
        let applied = self.inner.proposer.propose(command).await?;
        Ok(applied.reply)
    }

    /// Lets the commands that the caller is about to propose share a batch.
    #[must_use]
    pub fn gather(&self) -> Gathering {
        self.inner.proposer.gather()
    }

    /// Has commands committed and applied by this member as the leader in this term, together, or not at all: for
    /// what only a leader may decide, such as that a lease is over. See [`leads_in`](Self::leads_in).
    ///
    /// # Errors
    /// One answer for each; [`ProposeError::NoLeader`] if it no longer leads in this term.
    pub async fn propose_in_term(
        &self,
        term: u64,
        commands: Vec<Command>,
    ) -> Vec<Result<Reply, ProposeError>> {
        let answers = self.inner.proposer.propose_in_term(term, commands).await;
        answers
            .into_iter()
            .map(|answer| answer.map(|applied| applied.reply))
            .collect()
    }

    /// Returns when reading the store sees every write that was acknowledged, by any member, before the call.
    /// All who wait at a moment share one round; a leader that is the only voter needs none. While there is no
    /// leader, it waits for one.
    ///
    /// # Errors
    /// [`ProposeError`], but for `Etcd` and `TooManyRequests`.
    pub async fn read_barrier(&self) -> Result<(), ProposeError> {
        self.ensure_not_aside()?;
        self.inner.barrier.pass().await
    }

    /// Fails at once, so that the client tries another member.
    fn ensure_not_aside(&self) -> Result<(), ProposeError> {
        if self.inner.aside.is_on() {
            return Err(ProposeError::NoLeader { leader: None });
        }
        Ok(())
    }

    /// The newest vote this member has saved. Sent with a question to the leader, it may [save](Self::is_confirmed_by)
    /// that a round.
    #[must_use]
    pub fn newest_vote(&self) -> Option<WireVote> {
        self.inner.log.newest_vote()
    }

    /// Whether this member leads, and nobody newer can have been elected by the time another one had this as its
    /// [newest vote](Self::newest_vote); and all that was acknowledged by then is applied here.
    #[must_use]
    pub fn is_confirmed_by(&self, member: u64, newest: Option<&WireVote>) -> bool {
        let index = self.inner.barrier.confirmed_by(member, newest);
        index.is_some() && *self.inner.applied.borrow() >= index
    }

    /// Changes who is in the cluster, or who leads it. Whoever leads makes the change; it is known here when this
    /// returns. Asked for again after an error, each is made once.
    ///
    /// # Errors
    /// [`ProposeError::Etcd`] if it would endanger the cluster, or makes no sense. After
    /// [`Timeout`](ProposeError::Timeout) it may still be made.
    pub async fn change_members(&self, change: MemberChange) -> Result<(), ProposeError> {
        self.ensure_not_aside()?;
        self.inner.asker.ask(change).await
    }

    /// Asks the members of a cluster to add this one, which was started with [`Founding::Joins`](crate::Founding).
    /// Returns when the state here is as new as that. Asked for again, it is the same member.
    ///
    /// # Errors
    /// [`ProposeError::Etcd`] if they refuse it, `NoLeader` if none of them leads.
    pub async fn join(&self, others: Vec<quorate_proto::log::Member>) -> Result<(), ProposeError> {
        let config = &self.inner.config;
        let others: Vec<_> = others.into_iter().map(member_from_wire).collect();
        let asker = &self.inner.asker;
        asker.join(config.member_id, &config.member, &others).await
    }

    /// If this member leads, has another one lead that can at once; its id. For a member that is about to stop: what
    /// waits meanwhile is done by the next leader.
    pub async fn hand_over(&self) -> Option<u64> {
        self.inner.asker.changer.hand_over().await
    }

    /// If this member leads, starts a transfer of the leadership to that voter. Unlike [`hand_over`](Self::hand_over), it
    /// waits for neither a change of the membership nor the outcome: both need this member's disk.
    pub async fn start_transfer(&self, to: u64) {
        // It fails only if consensus has stopped.
        let _ = self.inner.raft.trigger().transfer_leader(to).await;
    }

    /// For a member whose disk hangs: until [`take_part`](Self::take_part), it rejects writes, linearizable reads, appends
    /// and votes. `leader` is the term and the id of the other member that leads, if one is known.
    pub fn stand_aside(&self, leader: Option<(u64, u64)>) {
        let route = leader.map_or(Route::Nowhere, |(term, id)| Route::To(Leader { id, term }));
        self.inner.aside.set(Some(route));
    }

    /// Ends [`stand_aside`](Self::stand_aside).
    pub fn take_part(&self) {
        self.inner.aside.set(None);
    }

    /// What it was started with.
    #[must_use]
    pub fn config(&self) -> &NodeConfig {
        &self.inner.config
    }

    /// Waits until somebody says that this member was removed from the cluster. It must end then, for good.
    pub async fn removed(&self) {
        self.inner.removal.wait().await;
    }

    /// Waits until there is something newer to be said of the members than
    /// [`NodeStatus::members_since`] has: who they are, or what they say of themselves.
    pub async fn members_change(&self, since: u64) {
        let mut rolls = self.inner.rolls.clone();
        if rolls.wait_for(|roll| roll.index() > since).await.is_err() {
            // The node has stopped: they change no more.
            std::future::pending::<()>().await;
        }
    }

    /// What it knows of itself and the cluster now.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        let (own, applied) = (self.inner.config.identity(), *self.inner.applied.borrow());
        let mut status = status::read(&self.inner.raft, own, applied, &self.inner.rolls.borrow());
        status.is_leader &= !self.inner.aside.is_on();
        status
    }

    /// What it has counted since it started.
    #[must_use]
    pub fn metrics(&self) -> NodeMetrics {
        NodeMetrics {
            leader_changes: self.inner.leadership.leader_changes(),
            commit_times: self.inner.proposer.commit_times(),
            fsync_times: self.inner.log.sync_times().all(),
            etcd_fsync_times: self.inner.log.sync_times().in_etcd_buckets(),
            failed_proposals: self.inner.proposer.failures(),
            queued_proposals: self.inner.proposer.queued(),
        }
    }

    /// The durations of the log's latest fsyncs, 128 at most, shortest first.
    #[must_use]
    pub fn recent_fsyncs(&self) -> Vec<Duration> {
        self.inner.log.sync_times().recent()
    }

    /// A view of its log, for comparing it with other members' logs.
    #[must_use]
    pub fn history(&self) -> LogHistory {
        LogHistory(self.inner.log.clone())
    }

    /// The newest term it has heard of; for the headers of answers.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.inner.leadership.term()
    }

    /// Whether it leads, and has applied everything committed before it did.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leads_in().is_some()
    }

    /// The term in which it leads, with everything before applied, if it does.
    #[must_use]
    pub fn leads_in(&self) -> Option<u64> {
        let term = self.inner.leadership.ready_term();
        term.filter(|_| !self.inner.aside.is_on())
    }

    /// Whether this member leads, and a majority has responded to it within an election timeout.
    #[must_use]
    pub fn is_followed(&self) -> bool {
        is_followed(&self.inner.raft, self.inner.config.timing.election)
    }

    /// The other member that leads, as far as this one knows.
    #[must_use]
    pub fn other_leader(&self) -> Option<u64> {
        match *self.inner.routing.borrow() {
            Route::To(leader) => Some(leader.id),
            Route::Here(_) | Route::Nowhere => None,
        }
    }

    /// Whether somebody leads, as far as this member knows, and it is neither [cut off](Self::cut_off) nor
    /// [aside](Self::stand_aside).
    #[must_use]
    pub fn has_leader(&self) -> bool {
        *self.inner.routing.borrow() != Route::Nowhere
            && !self.inner.contact.is_cut_off()
            && !self.inner.aside.is_on()
    }

    /// Waits until this member has had neither a leader nor a majority for some election timeouts:
    /// the others may have gone on without it.
    pub async fn cut_off(&self) {
        self.inner.contact.until_cut_off().await;
    }

    /// Whether a question can reach a leader: this member [has one](Self::has_leader), or stands aside and knows it.
    #[must_use]
    pub fn reaches_leader(&self) -> bool {
        self.has_leader() || (self.inner.aside.is_on() && self.other_leader().is_some())
    }

    /// Waits until this member is [cut off](Self::cut_off), and does not [reach a leader](Self::reaches_leader) either.
    pub async fn leader_out_of_reach(&self) {
        loop {
            self.cut_off().await;
            if !self.reaches_leader() {
                return;
            }
            self.leadership_changes(self.inner.config.timing.election)
                .await;
        }
    }

    /// Waits until this member no longer follows that one.
    pub async fn leader_is_not(&self, id: u64) {
        let mut routing = self.inner.routing.clone();
        let other = |route: &Route| !matches!(route, Route::To(leader) if leader.id == id);
        // If consensus has ended, it follows nobody.
        let _ = routing.wait_for(other).await;
    }

    /// Waits until the leadership is another than it was, at most this long.
    pub async fn leadership_changes(&self, at_most: Duration) {
        let mut routing = self.inner.routing.clone();
        routing.mark_unchanged();
        // In time or not, the caller looks again.
        let _ = tokio::time::timeout(at_most, routing.changed()).await;
    }

    /// Waits until the node can't go on, because of its disk or a defect. The process must end then.
    pub async fn fatal(&self) -> Fault {
        let fault = self.inner.fault.clone();
        fault.wait().await
    }

    /// Ends consensus and all else on [its thread](ConsensusThread), without waiting: for a member that has failed, and must
    /// not vote, lead or answer others while its process ends.
    pub fn abort(&self) {
        self.inner.leadership.stops();
        self.inner.proposer.close();
        if let Some(threads) = &mut *self.inner.threads.lock() {
            threads.consensus.stop();
        }
    }

    /// Stops it: takes no more commands, answers those it has, makes everything durable. Bounded in time. What
    /// it can't do in time, or because of a fault, the next start makes good.
    pub async fn shutdown(&self) {
        let inner = &self.inner;
        let within = inner.config.timing.shutdown;
        if tokio::time::timeout(within, inner.proposer.drain())
            .await
            .is_err()
        {
            tracing::warn!(
                ?within,
                "in-flight commands did not finish before the shutdown timeout"
            );
        }
        inner.proposer.close();
        inner.leadership.stops();
        if tokio::time::timeout(within, Machine::checkpoint(&inner.queue))
            .await
            .is_err()
        {
            tracing::warn!(
                ?within,
                "the final checkpoint did not finish before the shutdown timeout"
            );
        }
        // The core is joined on its own runtime; an error says it panicked, which was reported as a fault.
        let _ = inner.raft.shutdown().await;
        let threads = inner.threads.lock().take();
        let log = inner.log.clone();
        let ended = tokio::task::spawn_blocking(move || {
            drop(threads);
            log.sync()
        });
        match ended.await {
            Ok(Ok(())) => tracing::info!("Raft stopped"),
            Ok(Err(error)) => tracing::warn!(%error, "cannot sync the log at shutdown"),
            Err(error) => tracing::warn!(%error, "cannot sync the log at shutdown"),
        }
    }
}

#[cfg(test)]
impl Node {
    /// Commits bytes that no proposer would.
    pub(crate) async fn propose_bytes(&self, bytes: &'static [u8]) {
        let payload = crate::types::Payload::received(bytes::Bytes::from_static(bytes));
        let _ = self.inner.raft.client_write_ff(payload, None).await;
    }

    pub(crate) async fn checkpoint(&self) -> std::io::Result<()> {
        Machine::checkpoint(&self.inner.queue).await
    }

    pub(crate) async fn read_index(&self) -> Result<(), ProposeError> {
        self.inner.barrier.read_index().await.map(drop)
    }

    /// Waits until the log has let go of something.
    pub(crate) async fn until_purged(&self) {
        let within = Some(Duration::from_secs(30));
        let purged = |metrics: &openraft::RaftMetrics<_>| metrics.purged.is_some();
        let waiting = self.inner.raft.wait(within);
        waiting
            .metrics(purged, "something is purged")
            .await
            .unwrap();
    }

    /// Waits until so many commands wait for a batch.
    pub(crate) async fn until_queued(&self, count: usize) {
        while self.inner.proposer.queued() < count {
            tokio::task::yield_now().await;
        }
    }

    /// Waits until it takes no more commands.
    pub(crate) async fn until_closed(&self) {
        while !self.inner.proposer.is_closed() {
            tokio::task::yield_now().await;
        }
    }
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("cluster_id", &self.inner.config.cluster_id)
            .field("member_id", &self.inner.config.member_id)
            .finish_non_exhaustive()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.proposer.close();
    }
}
