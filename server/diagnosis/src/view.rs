//! Merges what several servers report into one view of each cluster. No I/O.

use std::time::Duration;

use quorate_proto::etcdserverpb::StatusResponse;
use quorate_proto::v1::{DiskReport, DiskState, MemberReport, MemberStatus};
use quorate_server_base::address;

/// The query of one client address.
pub struct Probe {
    pub address: String,
    pub result: Result<Observation, String>,
}

/// One server's view of its cluster.
pub struct Observation {
    pub status: StatusResponse,
    /// Whether it completed a linearizable read.
    pub has_quorum: bool,
    /// From etcd, they have neither a response nor an error.
    pub members: Vec<MemberStatus>,
}

impl Observation {
    fn cluster_id(&self) -> u64 {
        self.status.header.unwrap_or_default().cluster_id
    }

    fn member_id(&self) -> u64 {
        self.status.header.unwrap_or_default().member_id
    }

    fn member(&self, id: u64) -> Option<&MemberStatus> {
        self.members.iter().find(|member| member.id == id)
    }
}

#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    pub id: u64,
    /// Whether any member completed a linearizable read.
    pub has_quorum: bool,
    /// `None` without a quorum, whatever the members remember.
    pub leader: Option<u64>,
    /// The members, sorted by name.
    pub members: Vec<MemberView>,
}

#[derive(Clone, Debug, Default)]
pub struct MemberView {
    pub id: u64,
    /// Empty until a member that was added has started.
    pub name: String,
    pub(crate) is_learner: bool,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    /// The first address at which it responded to the observer, or else its first advertised one.
    pub address: Option<String>,
    /// Whether it responded to the observer or to another member.
    pub is_up: bool,
    pub status: Option<StatusResponse>,
    /// Absent for a member that is down, and for etcd.
    pub report: Option<MemberReport>,
    /// The kinds of its alarms, such as `NOSPACE`.
    pub alarms: Vec<String>,
    /// The members that cannot reach it, each with its error.
    pub peer_errors: Vec<(String, String)>,
    /// The member's advertised client addresses that the observer cannot reach, each with its error.
    pub client_errors: Vec<(String, String)>,
    /// The lowest and highest possible offset of its clock from one member's, the same for all, in milliseconds.
    pub(crate) clock_offset_ms: Option<(i64, i64)>,
}

/// The `host:port` of a URL.
pub fn authority(url: &str) -> &str {
    quorate_server_base::address::bare(url)
}

impl ClusterView {
    /// The clusters of the servers that responded, in the order of the probes.
    pub fn all(probes: &[Probe]) -> Vec<Self> {
        let mut clusters: Vec<Self> = Vec::new();
        for seen in probes.iter().filter_map(|probe| probe.result.as_ref().ok()) {
            if clusters.iter().all(|known| known.id != seen.cluster_id()) {
                clusters.push(Self::merge(seen.cluster_id(), probes));
            }
        }
        clusters
    }

    pub(super) fn merge(id: u64, probes: &[Probe]) -> Self {
        let observations = probes.iter().filter_map(|probe| probe.result.as_ref().ok());
        let mut observations: Vec<_> = observations
            .filter(|seen| seen.cluster_id() == id)
            .collect();
        // The first has the newest membership.
        observations.sort_by_key(|seen| (!seen.has_quorum, !seen.status.raft_applied_index));
        let responses =
            |seen: &&&Observation| seen.members.iter().filter(|one| one.responded).count();
        let clock = observations.iter().max_by_key(responses).copied();
        let listed = observations.first().map_or(&[][..], |seen| &seen.members);
        let mut members: Vec<_> = listed
            .iter()
            .map(|listed| MemberView::merge(id, listed, &observations, clock, probes))
            .collect();
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let has_quorum = observations.iter().any(|seen| seen.has_quorum);
        let statuses = members.iter().filter_map(|member| member.status.as_ref());
        let newest = statuses
            .filter(|status| has_quorum && status.leader != 0)
            .max_by_key(|status| status.raft_term);
        Self {
            id,
            has_quorum,
            leader: newest.map(|status| status.leader),
            members,
        }
    }

    /// How far a standby is behind its source, by its most current member. `None` for a primary.
    pub fn standby_lag(&self) -> Option<Duration> {
        let reports = self.members.iter().filter_map(|one| one.report.as_ref());
        let newest = reports.max_by_key(|report| Some(report.status.as_ref()?.raft_applied_index));
        newest?.standby_lag_ms.map(Duration::from_millis)
    }

    /// The leader's own report, if it has sent one.
    pub fn leader_report(&self) -> Option<&MemberReport> {
        let is_leader = |member: &&MemberView| Some(member.id) == self.leader;
        self.members.iter().find(is_leader)?.report.as_ref()
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &MemberView> {
        self.members.iter().filter(|member| !member.is_learner)
    }

    pub(crate) fn voters_up(&self) -> usize {
        self.voters().filter(|voter| voter.is_up).count()
    }

    /// The number of voters that form a quorum.
    pub(crate) fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// The state of the quorum, as a clause.
    pub fn voters_summary(&self) -> String {
        let (up, voters) = (self.voters_up(), self.voters().count());
        format!("{up} of {voters} voters up, {} needed", self.majority())
    }

    pub fn role(&self, member: &MemberView) -> &'static str {
        match member {
            member if self.leader == Some(member.id) => "leader",
            member if member.is_learner => "learner",
            _ => "voter",
        }
    }

    /// The log entries that some member knows to be committed, and this one has not applied.
    pub fn lag(&self, member: &MemberView) -> Option<u64> {
        let statuses = self.members.iter().filter_map(|one| one.status.as_ref());
        let committed = statuses.map(|status| status.raft_index).max()?;
        Some(committed.saturating_sub(member.status.as_ref()?.raft_applied_index))
    }

    /// Whether any peer address is other than loopback.
    pub fn spans_machines(&self) -> bool {
        let mut urls = self.members.iter().flat_map(|member| &member.peer_urls);
        urls.any(|url| !address::is_local(url))
    }
}

impl MemberView {
    fn merge(
        cluster_id: u64,
        listed: &MemberStatus,
        observations: &[&Observation],
        clock: Option<&Observation>,
        probes: &[Probe],
    ) -> Self {
        let id = listed.id;
        let is_it = |seen: &Observation| (seen.cluster_id(), seen.member_id()) == (cluster_id, id);
        let direct = probes.iter().find_map(|probe| {
            let seen = probe.result.as_ref().ok().filter(|seen| is_it(seen))?;
            Some((probe.address.as_str(), &seen.status))
        });
        let relayed = || observations.iter().filter_map(|seen| seen.member(id));
        let report = relayed().find_map(|member| member.report.clone());
        let relayed_status = report.as_ref().and_then(|report| report.status.clone());
        let peer_errors = observations.iter().filter_map(|seen| {
            let error = &seen.member(id).filter(|one| !one.error.is_empty())?.error;
            let name = seen.member(seen.member_id()).map_or("", |own| &own.name);
            Some((label(seen.member_id(), name), error.clone()))
        });
        let mut peer_errors: Vec<_> = peer_errors.collect();
        peer_errors.sort();
        peer_errors.dedup_by(|one, other| one.0 == other.0);
        let advertised = || listed.client_urls.iter().map(|url| authority(url));
        let client_errors = advertised().filter_map(|address| {
            let error = match &probes.iter().find(|probe| probe.address == address)?.result {
                Ok(seen) if is_it(seen) => return None,
                Ok(_) => "another server responds there".to_owned(),
                Err(error) => error.clone(),
            };
            Some((address.to_owned(), error))
        });
        // Alarms are replicated, and listed in etcd's format with a decimal ID.
        let prefix = format!("memberID:{id} alarm:");
        let errors = observations
            .iter()
            .take(1)
            .flat_map(|seen| &seen.status.errors);
        let alarms =
            errors.filter_map(|error| Some(error.strip_prefix(&prefix)?.trim().to_owned()));
        let timed = clock.and_then(|seen| seen.member(id));
        let clock_offset_ms = timed.filter(|one| one.report.is_some()).map(|one| {
            let (offset, error) = (one.clock_offset_ms, i64::from(one.round_trip_ms / 2) + 1);
            (offset.saturating_sub(error), offset.saturating_add(error))
        });
        let address = direct.map(|(address, _)| address);
        Self {
            id,
            name: listed.name.clone(),
            is_learner: listed.is_learner,
            peer_urls: listed.peer_urls.clone(),
            client_urls: listed.client_urls.clone(),
            address: address.or_else(|| advertised().next()).map(str::to_owned),
            is_up: direct.is_some() || relayed().any(|member| member.responded),
            status: relayed_status.or_else(|| direct.map(|(_, status)| status.clone())),
            report,
            alarms: alarms.collect(),
            peer_errors,
            client_errors: client_errors.collect(),
            clock_offset_ms,
        }
    }

    /// The member's name, or its ID while it has none.
    pub fn label(&self) -> String {
        label(self.id, &self.name)
    }

    pub fn state(&self) -> &'static str {
        if self.is_up { "up" } else { "down" }
    }

    pub(crate) fn disk_state(&self) -> DiskState {
        let disk = self.report.as_ref().and_then(|report| report.disk.as_ref());
        disk.map_or(DiskState::Healthy, DiskReport::state)
    }

    /// The member's disk problem, as a clause that names the disk.
    pub fn disk_problem(&self) -> Option<String> {
        quorate_alert::disk_problem(self.report.as_ref()?.disk.as_ref()?)
    }

    /// Why it counts as down, as a clause.
    pub fn down_reason(&self) -> String {
        let mut errors = self.peer_errors.iter().chain(&self.client_errors);
        let error = errors.next().map_or("no response", |(_, error)| error);
        if self.client_urls.is_empty() {
            format!("never seen: {error}")
        } else {
            format!("unreachable: {error}")
        }
    }

    /// The bytes that count toward its quota, and the quota, where 0 is no limit.
    pub fn usage(&self) -> Option<(u64, u64)> {
        let status = self.status.as_ref()?;
        let used = status.db_size_in_use.try_into().ok()?;
        Some((used, status.db_size_quota.try_into().ok()?))
    }
}

fn label(id: u64, name: &str) -> String {
    match name {
        "" => format!("{id:x}"),
        name => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::etcdserverpb::ResponseHeader;

    use super::*;

    /// The response of etcd, which has no reports, in a cluster of members 1 to 3.
    fn etcd(at: u64, cluster_id: u64, member_id: u64, leader: u64, has_quorum: bool) -> Probe {
        let members = (1..=3).map(|id| MemberStatus {
            id,
            name: format!("m{id}"),
            client_urls: vec![format!("http://h{id}:1")],
            ..MemberStatus::default()
        });
        let status = StatusResponse {
            header: Some(ResponseHeader {
                cluster_id,
                member_id,
                ..ResponseHeader::default()
            }),
            leader,
            raft_term: leader,
            raft_index: 10 * member_id,
            raft_applied_index: 10 * member_id,
            errors: vec!["memberID:2 alarm:NOSPACE".to_owned()],
            ..StatusResponse::default()
        };
        Probe {
            address: format!("h{at}:1"),
            result: Ok(Observation {
                status,
                has_quorum,
                members: members.collect(),
            }),
        }
    }

    #[test]
    fn etcds_members_are_known_from_their_client_addresses() {
        let probes = [
            etcd(1, 7, 1, 1, false),
            etcd(2, 7, 2, 2, true),
            etcd(3, 8, 3, 3, true),
        ];
        let cluster = &ClusterView::all(&probes)[0];
        assert_eq!((cluster.has_quorum, cluster.leader), (true, Some(2)));
        let [stale, leader, impostor] = &cluster.members[..] else {
            panic!("{cluster:?}");
        };
        assert_eq!(
            (cluster.role(stale), cluster.lag(stale)),
            ("voter", Some(10))
        );
        assert!(stale.alarms.is_empty() && leader.alarms == ["NOSPACE"]);
        assert!(!impostor.is_up);
        assert_eq!(
            impostor.down_reason(),
            "unreachable: another server responds there"
        );
    }

    #[test]
    fn a_remembered_leader_does_not_count_without_a_quorum() {
        let cluster = &ClusterView::all(&[etcd(1, 7, 1, 3, false)])[0];
        assert_eq!(cluster.leader, None);
        assert_eq!(cluster.voters_summary(), "1 of 3 voters up, 2 needed");
    }
}
