//! The metrics of this member's identity, of Raft, and of its links to the other members.

use std::fmt;

use quorate_server_api::sheet::Sheet;
use quorate_server_base::version;
use quorate_server_node::peers::RequestKind;

use super::Watched;

pub(super) fn build(to: &mut Sheet<'_>) -> fmt::Result {
    let build = [
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("max_cluster_version", version::SUPPORTED.to_string()),
    ];
    to.gauges(
            "quorate_build_info",
            "Always 1; the labels give this binary's version and the highest cluster version that it supports",
            [(build, 1)],
        )
}

impl Watched {
    pub(super) fn identity(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let options = self.member.options();
        let member = [
            ("name", options.name.clone()),
            ("member_id", format!("{:x}", options.member_id)),
            ("cluster_id", format!("{:x}", options.cluster_id)),
        ];
        to.gauges(
            "quorate_member_info",
            "Always 1; the labels identify this member",
            [(member, 1)],
        )
    }

    pub(super) fn edges(&self, to: &mut Sheet<'_>) -> fmt::Result {
        to.gauge(
            "quorate_edges",
            "Number of edge nodes connected to this member",
            self.member
                .traffic()
                .edges()
                .map_or(0, |edges| edges.count()),
        )
    }

    pub(super) fn consensus(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let node = self.member.node().status();
        to.gauge(
            "quorate_cluster_version",
            "Cluster version that this member has applied",
            u64::from(self.member.options().cluster_version.get()),
        )?;
        to.gauge(
            "quorate_raft_term",
            "Current Raft term of this member",
            node.term,
        )?;
        to.gauge(
            "quorate_raft_has_leader",
            "1 if this member knows a leader, otherwise 0",
            u64::from(self.member.has_leader()),
        )?;
        to.gauge(
            "quorate_raft_is_leader",
            "1 if this member is the leader, otherwise 0",
            u64::from(node.is_leader),
        )?;
        to.gauge(
            "quorate_raft_members",
            "Number of cluster members, including non-voting ones",
            node.members.len(),
        )?;
        to.gauge(
            "quorate_raft_voters",
            "Number of voting members",
            node.members.iter().filter(|one| !one.is_learner).count(),
        )?;
        to.gauge(
            "quorate_raft_last_log_index",
            "Index of the last entry in this member's Raft log",
            node.last_log,
        )?;
        to.gauge(
            "quorate_raft_committed_index",
            "Index of the last Raft entry that this member knows to be committed",
            node.committed,
        )?;
        to.gauge(
            "quorate_raft_applied_index",
            "Index of the last Raft entry applied to this member's store",
            node.applied,
        )?;
        let counted = self.member.node().metrics();
        to.counter(
            "quorate_raft_leader_changes",
            "Raft terms in which this member has known a leader, including the first since it started",
            counted.leader_changes,
        )?;
        to.histogram(
            "quorate_raft_commit_duration_seconds",
            "Time from proposing a batch of writes until it is committed and applied; only the leader observes it",
            counted.commit_times,
        )?;
        to.histogram(
            "quorate_wal_fsync_duration_seconds",
            "Duration of an fsync of the write-ahead log",
            counted.fsync_times,
        )
    }

    pub(super) fn peers(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let members = self.member.node().status().members.into_iter();
        let links = members.filter_map(|peer| {
            let labels = vec![
                ("peer", peer.member.name),
                ("peer_id", format!("{:x}", peer.id)),
            ];
            Some((labels, self.links.metrics(peer.id)?))
        });
        let links: Vec<_> = links.collect();
        to.gauges(
            "quorate_peer_up",
            "1 if this member has a working connection to the peer, otherwise 0",
            links
                .iter()
                .map(|(labels, link)| (labels.clone(), u64::from(link.is_up()))),
        )?;
        to.labelled_counters(
            "quorate_peer_disconnects",
            "Connections to the peer that broke or timed out",
            links
                .iter()
                .map(|(labels, link)| (labels.clone(), link.disconnects())),
        )?;
        let round_trips = links.iter().flat_map(|(labels, link)| {
            RequestKind::ALL.map(|kind| {
                let mut labels = labels.clone();
                labels.push(("kind", kind.name().to_owned()));
                (labels, link.round_trips(kind))
            })
        });
        to.histograms(
            "quorate_peer_round_trip_seconds",
            "Time from sending a request to the peer until its response; append includes the peer's fsync, forward the commit, and registry little but the network",
            round_trips,
        )
    }
}
