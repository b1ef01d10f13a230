//! The metrics that etcd's alert rules and dashboards use, with etcd's names, labels and buckets.

use std::fmt;
use std::sync::atomic::Ordering;

use quorate_server_api::request_metrics;
use quorate_server_api::sheet::Sheet;
use quorate_server_base::version::ETCD_VERSION;

use super::Watched;

impl Watched {
    pub(super) fn etcd_server(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let (status, counted) = (self.member.status(), self.member.node().metrics());
        let id = self.member.options().member_id;
        let cluster_version = self.member.etcd_cluster_version();
        to.gauges(
            "etcd_server_version",
            "Always 1; the label gives the etcd version that this member emulates",
            [([("server_version", ETCD_VERSION)], 1)],
        )?;
        to.gauges(
            "etcd_cluster_version",
            "Always 1; the label gives the cluster's etcd version, without the patch level",
            [(
                [("cluster_version", cluster_version.trim_end_matches(".0"))],
                1,
            )],
        )?;
        to.gauges(
            "etcd_server_id",
            "Always 1; the label gives this member's ID",
            [([("server_id", format!("{id:x}"))], 1)],
        )?;
        to.gauge(
            "etcd_server_has_leader",
            "1 if this member knows a leader, otherwise 0",
            u64::from(status.leader != 0),
        )?;
        to.gauge(
            "etcd_server_is_leader",
            "1 if this member is the leader, otherwise 0",
            u64::from(status.leader == id),
        )?;
        to.gauge(
            "etcd_server_is_learner",
            "1 if this member has no vote, otherwise 0",
            u64::from(status.is_learner),
        )?;
        to.counter(
            "etcd_server_leader_changes_seen",
            "Raft terms in which this member has known a leader, including the first since it started",
            counted.leader_changes,
        )?;
        to.gauge(
            "etcd_server_proposals_committed_total",
            "Index of the last committed Raft entry; an entry is a batch of writes",
            status.raft_index,
        )?;
        to.gauge(
            "etcd_server_proposals_applied_total",
            "Index of the last applied Raft entry",
            status.raft_applied_index,
        )?;
        to.gauge(
            "etcd_server_proposals_pending",
            "Number of writes that wait for a leader or for the next batch",
            counted.queued_proposals,
        )?;
        to.counter(
            "etcd_server_proposals_failed",
            "Writes that were not committed in time, or whose client stopped waiting",
            counted.failed_proposals,
        )?;
        // Gauges, because the encoder would add `_total` to the name of a counter.
        to.gauge(
            "etcd_server_health_success",
            "Requests to /health that have found this member healthy",
            self.health_checks.successes.load(Ordering::Relaxed),
        )?;
        to.gauge(
            "etcd_server_health_failures",
            "Requests to /health that have found this member unhealthy",
            self.health_checks.failures.load(Ordering::Relaxed),
        )?;
        to.gauge(
            "etcd_debugging_auth_revision",
            "Revision of the users and roles on this member",
            self.auth.state().revision(),
        )?;
        // The rules divide by it, so a 0 would raise an alert.
        if self.member.options().quota_bytes > 0 {
            to.gauge(
                "etcd_server_quota_backend_bytes",
                "This member's quota in bytes; absent if it has none",
                status.db_size_quota,
            )?;
        }
        to.gauge(
            "etcd_mvcc_db_total_size_in_bytes",
            "The dbSize of this member's status",
            status.db_size,
        )?;
        to.gauge(
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "The dbSizeInUse of this member's status",
            status.db_size_in_use,
        )?;
        let store = self.member.store();
        if let Some(keys) = store.live_keys() {
            to.gauge("etcd_debugging_mvcc_keys_total", "Number of keys", keys)?;
        }
        to.gauge(
            "etcd_debugging_mvcc_current_revision",
            "Current revision of this member's key-value store",
            store.revision(),
        )?;
        to.gauge(
            "etcd_debugging_mvcc_compact_revision",
            "Revision up to which the history is compacted",
            store.compacted_revision(),
        )?;
        to.histogram(
            "etcd_disk_wal_fsync_duration_seconds",
            "Duration of an fsync of the write-ahead log",
            counted.etcd_fsync_times,
        )?;
        to.histogram(
            "etcd_disk_backend_commit_duration_seconds",
            "Duration of a commit to the store's database file; writes do not wait for it",
            store.commit_times(),
        )
    }

    pub(super) fn etcd_network(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let members = self.member.node().status().members.into_iter();
        let links = members
            .filter_map(|peer| Some((format!("{:x}", peer.id), self.links.metrics(peer.id)?)));
        let links: Vec<_> = links.collect();
        let labelled = |label: &'static str| {
            let links = links.iter();
            links.map(move |(id, link)| ([(label, id.as_str())], link))
        };
        let own = format!("{:x}", self.member.options().member_id);
        let known = self.member.node().status().members.into_iter();
        to.gauges(
            "etcd_network_known_peers",
            "Always 1; there is a series for each member of the cluster, including this one",
            known.map(|peer| {
                let remote = format!("{:x}", peer.id);
                ([("Local", own.clone()), ("Remote", remote)], 1)
            }),
        )?;
        to.gauges(
            "etcd_network_active_peers",
            "1 if this member has a working connection to the peer, otherwise 0",
            labelled("Remote").map(|([remote], link)| {
                ([("Local", own.as_str()), remote], u64::from(link.is_up()))
            }),
        )?;
        to.labelled_counters(
            "etcd_network_peer_sent_bytes",
            "Bytes of the messages and snapshots sent to the peer",
            labelled("To").map(|(labels, link)| (labels, link.sent_bytes())),
        )?;
        to.labelled_counters(
            "etcd_network_peer_received_bytes",
            "Bytes of the messages and snapshots received from the peer",
            labelled("From").map(|(labels, link)| (labels, link.received_bytes())),
        )?;
        to.labelled_counters(
            "etcd_network_peer_sent_failures",
            "Requests to the peer that could not be sent, or whose connection broke",
            labelled("To").map(|(labels, link)| (labels, link.failures())),
        )?;
        to.histograms(
            "etcd_network_peer_round_trip_time_seconds",
            "Round-trip time of requests that the peer serves from memory",
            labelled("To").map(|(labels, link)| (labels, link.network_round_trips())),
        )?;
        let (received, sent) = request_metrics::traffic();
        to.counter(
            "etcd_network_client_grpc_received_bytes",
            "Bytes received on clients' HTTP/2 connections, with framing and without TLS",
            received,
        )?;
        to.counter(
            "etcd_network_client_grpc_sent_bytes",
            "Bytes sent on clients' HTTP/2 connections, with framing and without TLS",
            sent,
        )
    }

    pub(super) fn etcd_grpc(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let rpcs = request_metrics::rpcs();
        to.labelled_counters(
            "grpc_server_started",
            "RPCs that have started",
            rpcs.iter()
                .map(|(rpc, counts)| (rpc_labels(rpc), counts.started)),
        )?;
        let handled = rpcs.iter().flat_map(|(rpc, counts)| {
            counts.handled.iter().map(move |(code, count)| {
                let [method, service, kind] = rpc_labels(rpc);
                ([("grpc_code", &**code), method, service, kind], *count)
            })
        });
        to.labelled_counters("grpc_server_handled", "RPCs that have ended", handled)?;
        if !self.has_grpc_histograms {
            return Ok(());
        }
        let used = rpcs.iter().filter(|(_, counts)| counts.started > 0);
        to.default_bucket_histograms(
            "grpc_server_handling_seconds",
            "Duration of an RPC, or of a whole stream; in etcd mode only with --metrics extensive",
            used.map(|(rpc, counts)| (rpc_labels(rpc), counts.durations)),
        )
    }
}

fn rpc_labels(rpc: &str) -> [(&str, &str); 3] {
    let (service, method) = rpc.split_once('/').unwrap_or_default();
    [
        ("grpc_method", method),
        ("grpc_service", service),
        ("grpc_type", request_metrics::rpc_type(rpc)),
    ]
}
