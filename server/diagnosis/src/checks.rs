//! The checks of `quorate doctor`: a pure function from the members' reports to findings.
//!
//! The codes are stable. `docs/operations/health.md` lists them with their thresholds.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1::DiskState;
use quorate_server_base::quota::{DISK_RESERVE, QUOTA_ADVICE, is_near_quota};
use quorate_server_base::readable::{duration, size};
use quorate_server_base::{address, voters};
use serde::Serialize;
use utoipa::ToSchema;

use super::view::{ClusterView, MemberView, authority};
use super::{issuers, security};

/// Every write waits for an fsync on a majority, so the median bounds the latency of all writes.
const MAX_MEDIAN_FSYNC: Duration = Duration::from_millis(10);
/// A tenth of the default election timeout.
const MAX_P90_FSYNC: Duration = Duration::from_millis(100);
/// Minimum number of fsyncs to judge by. With fewer, the slow ones at startup would dominate.
const MIN_FSYNCS: usize = 10;
const MAX_CLOCK_SKEW_MS: i64 = 1_000;
/// Maximum lag of a member, in log entries.
const MAX_LAG: u64 = 1_000;
/// Maximum lag of a standby, as in the alert rule `QuorateStandbyLagging`.
const MAX_STANDBY_LAG: Duration = Duration::from_secs(60);
/// Leaves time to act before the `NOSPACE` alarm.
const MIN_DISK_FREE: u64 = 4 * DISK_RESERVE;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ClusterFindingSeverity)]
pub enum Severity {
    /// Something has failed.
    Error,
    /// Everything works, but with a risk.
    Warning,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
        }
    }
}

/// A fault or a risk, with its fix.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = ClusterFinding)]
pub struct Finding {
    pub severity: Severity,
    /// A stable identifier, such as `member_down`. The texts may change.
    pub code: Cow<'static, str>,
    /// The member's ID in hexadecimal; null if it concerns the whole cluster.
    #[schema(required)]
    pub(crate) member: Option<String>,
    pub problem: String,
    pub advice: String,
}

pub(super) fn warning(
    code: &'static str,
    problem: impl Into<String>,
    advice: impl Into<String>,
) -> Finding {
    Finding {
        severity: Severity::Warning,
        code: code.into(),
        member: None,
        problem: problem.into(),
        advice: advice.into(),
    }
}

pub(super) fn error(
    code: &'static str,
    problem: impl Into<String>,
    advice: impl Into<String>,
) -> Finding {
    Finding {
        severity: Severity::Error,
        ..warning(code, problem, advice)
    }
}

/// All findings, errors first. `failed_endpoints` has the addresses that did not respond, each with its error.
pub fn diagnose(clusters: &[ClusterView], failed_endpoints: &[(&str, &str)]) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(several_clusters(clusters));
    for cluster in clusters {
        let checks = [
            quorum,
            voter_count,
            clock_skew,
            compaction,
            versions,
            standby,
        ];
        findings.extend(checks.iter().filter_map(|check| check(cluster)));
        findings.extend(security::exposure(cluster));
        findings.extend(issuers::disagreements(cluster));
        findings.extend(cluster.backup_findings());
        findings.extend(cluster.link_findings());
        findings.extend(cluster.outlook_findings());
        for member in &cluster.members {
            let mut own = addresses(cluster, member);
            own.extend(down(cluster, member));
            own.extend(lag(cluster, member));
            own.extend(alarms(member));
            own.extend(super::warm_up::findings(member));
            own.extend(security::certificates(member));
            own.extend(security::auth_lag(cluster, member));
            own.extend(issuers::failures(member));
            own.extend(super::secrets::keys(cluster, member));
            let checks = [sick_disk, fsync, quota, disk, no_report];
            own.extend(checks.iter().filter_map(|check| check(member)));
            findings.extend(own.into_iter().map(|finding| Finding {
                member: Some(format!("{:x}", member.id)),
                problem: format!("member {} {}", member.label(), finding.problem),
                ..finding
            }));
        }
    }
    let members = clusters.iter().flat_map(|cluster| &cluster.members);
    let advertised = members.flat_map(|member| &member.client_urls);
    let unknown = failed_endpoints
        .iter()
        .filter(|(address, _)| advertised.clone().all(|url| authority(url) != *address));
    findings.extend(unknown.map(|(address, why)| {
        warning(
            "endpoint_unreachable",
            format!("the endpoint {address} does not respond, and no member advertises it: {why}"),
            "start its server, or remove it from --endpoints and from the clients' configuration",
        )
    }));
    findings.sort_by_key(|finding| finding.severity);
    findings
}

fn labels<'a>(members: impl IntoIterator<Item = &'a MemberView>) -> String {
    let labels: Vec<_> = members.into_iter().map(MemberView::label).collect();
    labels.join(", ")
}

fn several_clusters(clusters: &[ClusterView]) -> Option<Finding> {
    let describe = |one: &ClusterView| format!("{:x} ({})", one.id, labels(&one.members));
    let all: Vec<_> = clusters.iter().map(describe).collect();
    (all.len() > 1).then(|| {
        error(
            "several_clusters",
            format!("the endpoints belong to different clusters: {}", all.join(" and ")),
            "correct --endpoints; if they should be one cluster, stop the stray server and start it with --join and an \
             empty data directory",
        )
    })
}

fn quorum(cluster: &ClusterView) -> Option<Finding> {
    let advice = if cluster.voters_up() < cluster.majority() {
        format!(
            "start the voters that are down ({}); only if their data is lost for good, recover from a survivor with \
             'quorate serve --force-new-cluster', which loses the writes that the survivor lacks",
            labels(cluster.voters().filter(|voter| !voter.is_up))
        )
    } else {
        "an election may be in progress, so run this again; if it lasts, check that the voters reach each other's \
         peer ports, and read their logs"
            .to_owned()
    };
    let problem = format!(
        "the cluster has no quorum ({}): keys, locks and leases are unavailable, and members cannot be changed",
        cluster.voters_summary()
    );
    (!cluster.has_quorum).then(|| error("no_quorum", problem, advice))
}

fn voter_count(cluster: &ClusterView) -> Option<Finding> {
    let count = cluster.voters().count();
    let risk = voters::advice(count)?;
    let (problem, advice) = risk.rsplit_once("; ")?;
    let code = match count {
        1 => "single_voter",
        even if even.is_multiple_of(2) => "even_voters",
        _ => "too_many_voters",
    };
    let advice = format!("{advice} ('quorate serve --join', 'quorate member remove')");
    Some(warning(code, problem, advice))
}

/// Reports only the skew that network delay cannot explain.
fn clock_skew(cluster: &ClusterView) -> Option<Finding> {
    let members = cluster.members.iter();
    let offsets = members.filter_map(|member| Some((member, member.clock_offset_ms?)));
    let (ahead, (lowest, _)) = offsets.clone().max_by_key(|(_, (lowest, _))| *lowest)?;
    let (behind, (_, highest)) = offsets.min_by_key(|(_, (_, highest))| *highest)?;
    let skew = lowest.saturating_sub(highest);
    (skew > MAX_CLOCK_SKEW_MS).then(|| {
        let (ahead, behind) = (ahead.label(), behind.label());
        let skew = duration(Duration::from_millis(skew.unsigned_abs()));
        warning(
            "clock_skew",
            format!("the clock of member {ahead} is {skew} ahead of the clock of {behind}"),
            "synchronize the clocks with NTP; leases and locks do not depend on them, but the registry's \
             revisions and the times in logs do",
        )
    })
}

/// Only the leader compacts, so the setting matters on every voter.
fn compaction(cluster: &ClusterView) -> Option<Finding> {
    let is_off = |voter: &&MemberView| {
        voter
            .report
            .as_ref()
            .is_some_and(|own| !own.auto_compaction)
    };
    let off = labels(cluster.voters().filter(is_off));
    (!off.is_empty()).then(|| {
        warning(
            "compaction_off",
            format!("scheduled compaction is off on {off}: under such a leader, the history takes up nearly all of the quota"),
            "restart each with --auto-compaction-retention 1h, unless a client compacts regularly",
        )
    })
}

fn standby(cluster: &ClusterView) -> Option<Finding> {
    let lag = cluster.standby_lag().filter(|lag| *lag > MAX_STANDBY_LAG)?;
    Some(warning(
        "standby_lagging",
        format!(
            "the cluster is a standby, and is {} behind its source",
            duration(lag)
        ),
        "start 'quorate mirror' and check its output; to accept writes here instead, run 'quorate standby promote'",
    ))
}

fn versions(cluster: &ClusterView) -> Option<Finding> {
    let mut by_version: BTreeMap<&str, Vec<&MemberView>> = BTreeMap::new();
    for member in &cluster.members {
        if let Some(report) = &member.report {
            by_version.entry(&report.version).or_default().push(member);
        }
    }
    let groups = by_version.into_iter();
    let groups = groups.map(|(version, members)| format!("{version} on {}", labels(members)));
    let groups: Vec<_> = groups.collect();
    (groups.len() > 1).then(|| {
        warning(
            "mixed_versions",
            format!("the members run different versions: {}", groups.join("; ")),
            "finish the rolling upgrade, one member at a time; 'quorate status' shows its progress",
        )
    })
}

fn down(cluster: &ClusterView, member: &MemberView) -> Option<Finding> {
    let remove = format!("'quorate member remove {:x}'", member.id);
    let advice = if cluster.has_quorum {
        format!(
            "start it, or check its network; if its data is lost, run {remove} and --join with an empty directory"
        )
    } else {
        "start it with its data directory, or check its network; no member can be removed without a quorum".to_owned()
    };
    let problem = format!("is down ({})", member.down_reason());
    (!member.is_up).then(|| error("member_down", problem, advice))
}

fn addresses(cluster: &ClusterView, member: &MemberView) -> Vec<Finding> {
    const ADVERTISE: &str =
        "restart it with --advertise-client set to an address that clients can reach";
    let update = format!("'quorate member update {:x} HOST:PORT'", member.id);
    let defect = |kind: &str, url: &String, needs_routable: bool| {
        let defect = address::defect(url, needs_routable)?;
        Some(format!(
            "advertises the {kind} address {url}, which {defect}"
        ))
    };
    let mut findings = Vec::new();
    for problem in member
        .peer_urls
        .iter()
        .filter_map(|url| defect("peer", url, cluster.spans_machines()))
    {
        let advice = format!("record an address that the other members can reach with {update}");
        findings.push(warning("peer_address_unusable", problem, advice));
    }
    let needs_routable = address::lacks_routable(&member.client_urls, cluster.spans_machines());
    for problem in member
        .client_urls
        .iter()
        .filter_map(|url| defect("client", url, needs_routable))
    {
        findings.push(warning("client_address_unusable", problem, ADVERTISE));
    }
    if !member.is_up {
        return findings;
    }
    if let Some((_, why)) = member.peer_errors.first() {
        let peers: Vec<&str> = member.peer_errors.iter().map(|(peer, _)| &**peer).collect();
        findings.push(error(
            "peer_address_unreachable",
            format!(
                "is running, but {} cannot reach it: {why}",
                peers.join(", ")
            ),
            format!("check the firewall and its --listen-peer; if it has moved, run {update}"),
        ));
    }
    // Across machines, a loopback address leads to this machine and says nothing about the member.
    let errors = member.client_errors.iter();
    let errors = errors.filter(|(at, _)| !(cluster.spans_machines() && address::is_local(at)));
    findings.extend(errors.map(|(address, why)| {
        warning(
            "client_address_unreachable",
            format!("is running, but this machine cannot reach it at its client address {address}: {why}"),
            format!("if clients run in this network, check the firewall and its --listen-client, or {ADVERTISE}"),
        )
    }));
    findings
}

fn lag(cluster: &ClusterView, member: &MemberView) -> Option<Finding> {
    if member.disk_state() == DiskState::Hung {
        return None;
    }
    if cluster.has_quorum && member.status.as_ref()?.leader == 0 {
        return Some(error(
            "member_without_leader",
            "has no leader, although the cluster has one",
            "check that the leader reaches its peer port, and read its log",
        ));
    }
    let lag = cluster.lag(member).filter(|lag| *lag > MAX_LAG)?;
    Some(warning(
        "member_lagging",
        format!("is {lag} log entries behind"),
        "if it has just started, let it catch up; otherwise check its disk, CPU and network",
    ))
}

fn alarms(member: &MemberView) -> impl Iterator<Item = Finding> {
    member.alarms.iter().map(|alarm| match alarm.as_str() {
        "NOSPACE" => error(
            "alarm_nospace",
            "has raised the NOSPACE alarm, so the cluster rejects writes that need space",
            format!("free space on its disk if that is full; otherwise {QUOTA_ADVICE}"),
        ),
        "CORRUPT" => error(
            "alarm_corrupt",
            "has a CORRUPT alarm: its data differs from the majority's",
            "check its disk and memory, remove it with 'quorate member remove', and --join with an empty directory",
        ),
        other => error("alarm", format!("has the alarm {other}"), "read its log"),
    })
}

fn sick_disk(member: &MemberView) -> Option<Finding> {
    let problem = format!("is unfit to lead: {}", member.disk_problem()?);
    Some(match member.disk_state() {
        DiskState::Hung => error(
            "disk_hung",
            problem,
            "check the volume and the kernel's log; the member catches up when the disk responds, or else replace it",
        ),
        DiskState::Full => error(
            "disk_full",
            problem,
            "free space on that volume, or enlarge it; the member exits when a write fails",
        ),
        DiskState::Slow | DiskState::Healthy => warning(
            "disk_slow",
            problem,
            "check the volume's health and its I/O limits, and what else loads it",
        ),
    })
}

fn fsync(member: &MemberView) -> Option<Finding> {
    let micros = &member.report.as_ref()?.fsync_micros;
    let count = Some(micros.len()).filter(|count| *count >= MIN_FSYNCS)?;
    let percentile = |percent: usize| Duration::from_micros(micros[(count - 1) * percent / 100]);
    let (median, p90) = (percentile(50), percentile(90));
    (median > MAX_MEDIAN_FSYNC || p90 > MAX_P90_FSYNC).then(|| {
        let (median, p90) = (duration(median), duration(p90));
        warning(
            "slow_fsync",
            format!("has a slow disk: its last {count} fsyncs took {median} (median) and {p90} (90th percentile)"),
            "move its data directory to an SSD that other programs do not load; slow fsyncs delay every write, and can \
             cause elections",
        )
    })
}

fn quota(member: &MemberView) -> Option<Finding> {
    let (used, quota) = member.usage()?;
    let problem = format!("uses {} of its quota of {}", size(used), size(quota));
    is_near_quota(used, quota).then(|| warning("quota_nearly_full", problem, QUOTA_ADVICE))
}

fn disk(member: &MemberView) -> Option<Finding> {
    let free = member.report.as_ref()?.disk_free_bytes?;
    let reserve = size(DISK_RESERVE);
    (free < MIN_DISK_FREE && member.disk_state() != DiskState::Full).then(|| {
        warning(
            "disk_nearly_full",
            format!("has {} of disk space left, and needs {reserve}", size(free)),
            "free space on the volume of its data directory, or enlarge it",
        )
    })
}

fn no_report(member: &MemberView) -> Option<Finding> {
    (member.is_up && member.report.is_none()).then(|| {
        warning(
            "not_checked",
            "sent no report, so its disk, clock and compaction were not checked",
            "run this again with a longer --request-timeout; etcd sends no reports",
        )
    })
}
