//! What a node says of itself.

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_histogram::Distribution;

use crate::encoding::Identity;
use crate::membership::Roll;
use crate::types::{Member, Raft};

/// What a node knows of itself and its cluster, at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// The cluster.
    pub cluster_id: u64,
    /// This member.
    pub member_id: u64,
    /// The term it is in.
    pub term: u64,
    /// Who leads, if it knows.
    pub leader: Option<u64>,
    /// Whether it leads.
    pub is_leader: bool,
    /// Index of the oldest entry its log may still have: all before it are let go of.
    pub first_log: u64,
    /// Index of the last entry of its log; 0 if there is none.
    pub last_log: u64,
    /// Index up to which it knows entries are committed; 0 if none is.
    pub committed: u64,
    /// Index up to which they are applied to its state; 0 if none is.
    pub applied: u64,
    /// Everyone in the cluster, by id.
    pub members: Vec<MemberStatus>,
    /// Index of the log entry that says so; see [`Node::members_change`](crate::Node::members_change).
    pub members_since: u64,
}

/// What a node has counted since it started.
#[derive(Clone, Copy, Debug)]
pub struct NodeMetrics {
    /// The number of terms in which it has known a leader.
    pub leader_changes: u64,
    /// For each batch that it proposed as the leader, the time until the batch was committed and applied.
    pub commit_times: Distribution,
    /// The durations of its log's fsyncs.
    pub fsync_times: Distribution,
    /// The same in etcd's buckets.
    pub etcd_fsync_times: Distribution,
    /// Proposals that were not committed, or whose caller stopped waiting for the outcome.
    pub failed_proposals: u64,
    /// Proposals that wait to be put into a batch.
    pub queued_proposals: usize,
}

/// A member, as the newest membership that is applied has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its id.
    pub id: u64,
    /// What it is called, and where it is reached.
    pub member: Member,
    /// Whether it only receives the log, and does not vote.
    pub is_learner: bool,
}

/// Asks openraft, for all but what is applied.
pub(crate) fn read(raft: &Raft, own: Identity, applied: Option<u64>, roll: &Roll) -> NodeStatus {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    // Before anything is applied, the log may know who founds the cluster.
    let membership = match roll.membership.log_id() {
        Some(_) => roll.membership.membership(),
        None => metrics.membership_config.membership(),
    };
    // A new voter adds no fault tolerance until the joint configuration has ended, so the old set counts until then.
    let voters = membership.get_joint_config().first();
    let members = membership.nodes().map(|(&id, member)| MemberStatus {
        id,
        member: member.clone(),
        is_learner: !voters.is_some_and(|voters| voters.contains(&id)),
    });
    NodeStatus {
        cluster_id: own.cluster_id,
        member_id: own.member_id,
        term: metrics.current_term,
        leader: metrics.current_leader,
        is_leader: metrics.current_leader == Some(own.member_id),
        first_log: metrics.purged.as_ref().map_or(0, |id| id.index + 1),
        last_log: metrics.last_log_index.unwrap_or(0),
        committed: metrics.local_committed.as_ref().map_or(0, |id| id.index),
        applied: applied.unwrap_or(0),
        members: members.collect(),
        members_since: roll.index(),
    }
}
