//! A cluster as one of its members sees it, with the findings of `quorate doctor`.

use serde::Serialize;
use utoipa::ToSchema;

use super::checks::{Finding, diagnose};
use super::view::{ClusterView, MemberView, Observation, Probe};

/// The cluster as the responding member sees it. All IDs are hexadecimal.
#[derive(Debug, Serialize, ToSchema)]
pub struct ClusterReport {
    id: String,
    /// The ID of the responding member.
    seen_from: String,
    /// When it queried the other members, in Unix time.
    checked_at_ms: u64,
    /// Whether it completed a linearizable read.
    quorum: bool,
    /// The leader's ID; null without a quorum.
    #[schema(required)]
    leader: Option<String>,
    voters: usize,
    voters_up: usize,
    /// The number of voters that form a quorum.
    majority: usize,
    /// Decides which features are available; it rises when every member supports a higher one.
    cluster_version: u32,
    /// How far a standby cluster is behind its source; null unless it is a standby.
    #[schema(required)]
    standby_lag_ms: Option<u64>,
    /// The members, sorted by name.
    members: Vec<ClusterMember>,
    /// The findings of `quorate doctor`, errors first. Client addresses are not tested for reachability.
    findings: Vec<Finding>,
}

/// A member. What it reports about itself is null while it is down.
#[derive(Debug, Serialize, ToSchema)]
struct ClusterMember {
    id: String,
    /// Empty until a member that was added has started.
    name: String,
    /// Whether it responded.
    up: bool,
    /// Why it counts as down.
    #[schema(required)]
    error: Option<String>,
    /// `leader`, `voter` or `learner`.
    role: &'static str,
    /// The member's Quorate release; null for one that sends no report.
    #[schema(required)]
    version: Option<String>,
    #[schema(required)]
    term: Option<u64>,
    #[schema(required)]
    revision: Option<i64>,
    /// The committed log entries that it has not applied.
    #[schema(required)]
    lag: Option<u64>,
    /// The storage that counts toward its quota.
    #[schema(required)]
    used_bytes: Option<u64>,
    /// 0 is no limit.
    #[schema(required)]
    quota_bytes: Option<u64>,
    #[schema(required)]
    disk_free_bytes: Option<u64>,
    /// The median duration of its recent log fsyncs.
    #[schema(required)]
    fsync_ms: Option<f64>,
    /// Such as `NOSPACE` or `CORRUPT`.
    alarms: Vec<String>,
    peer_urls: Vec<String>,
    client_urls: Vec<String>,
}

impl ClusterReport {
    pub fn new(seen: Observation, cluster_version: u32, checked_at_ms: u64) -> Self {
        let header = seen.status.header.unwrap_or_default();
        let probe = Probe {
            address: String::new(),
            result: Ok(seen),
        };
        let cluster = ClusterView::merge(header.cluster_id, &[probe]);
        let members = cluster.members.iter();
        Self {
            id: format!("{:x}", cluster.id),
            seen_from: format!("{:x}", header.member_id),
            checked_at_ms,
            quorum: cluster.has_quorum,
            leader: cluster.leader.map(|id| format!("{id:x}")),
            voters: cluster.voters().count(),
            voters_up: cluster.voters_up(),
            majority: cluster.majority(),
            cluster_version,
            standby_lag_ms: cluster.standby_lag().map(|lag| lag.as_millis() as u64),
            members: members
                .map(|one| ClusterMember::of(&cluster, one))
                .collect(),
            findings: diagnose(std::slice::from_ref(&cluster), &[]),
        }
    }
}

impl ClusterMember {
    fn of(cluster: &ClusterView, member: &MemberView) -> Self {
        let (status, report) = (member.status.as_ref(), member.report.as_ref());
        let fsyncs = report.map_or(&[][..], |report| &report.fsync_micros);
        let median = fsyncs.get(fsyncs.len().saturating_sub(1) / 2);
        Self {
            id: format!("{:x}", member.id),
            name: member.name.clone(),
            up: member.is_up,
            error: (!member.is_up).then(|| member.down_reason()),
            role: cluster.role(member),
            version: report.map(|report| report.version.clone()),
            term: status.map(|status| status.raft_term),
            revision: status.and_then(|status| Some(status.header?.revision)),
            lag: cluster.lag(member),
            used_bytes: member.usage().map(|(used, _)| used),
            quota_bytes: member.usage().map(|(_, quota)| quota),
            disk_free_bytes: report.and_then(|report| report.disk_free_bytes),
            fsync_ms: median.map(|micros| *micros as f64 / 1e3),
            alarms: member.alarms.clone(),
            peer_urls: member.peer_urls.clone(),
            client_urls: member.client_urls.clone(),
        }
    }
}
