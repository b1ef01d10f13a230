//! `quorate status`: every member of the cluster, through any one of them.

mod catch_up;
mod edges;

use std::time::Duration;

use clap::Args;
use quorate::ServerStatus;
use quorate_proto::v1::{EdgeList, MemberReport};
use quorate_server_base::failure::{Exit, MAX_MESSAGE};
use quorate_server_base::links::state::LinkState;
use quorate_server_base::printable::printable;
use quorate_server_base::quota::{QUOTA_ADVICE, is_near_quota};
use quorate_server_base::readable::duration;
use quorate_server_base::readable::size;
use quorate_server_diagnosis::{ClusterView, MemberView};
use serde_json::{Value, json};

use self::edges::Edges;
use super::output::Format;
use super::survey::{Direct, Survey, survey};
use super::{Context, Ending};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate status --endpoints 10.0.0.1:2379
      Show all members of that server's cluster
  quorate status --output json | jq 'first(.[].cluster | values).members[] | select(.state == \"down\")'
      List the members that are down

The table has a row for each member. LAG counts the committed log entries that a member has not applied, and STORAGE \
is its use of its quota. JSON has an element for each endpoint, with the members in its field 'cluster'.

If the cluster has edge nodes, a summary and the first 20 follow. JSON has them all, in 'cluster.edges'.

The command needs no quorum, and takes at most twice --request-timeout. It exits with 0 if any endpoint responds, and \
with 7 otherwise. For an exit code that reflects the cluster's health, use 'quorate doctor'.";

const COLUMNS: [&str; 11] = [
    "address", "state", "version", "member", "name", "role", "term", "revision", "lag", "storage",
    "health",
];

#[derive(Args, Debug)]
pub struct StatusArguments {
    /// List all edge nodes, not only the first 20
    #[arg(long)]
    all_edges: bool,
}

pub(super) async fn run(context: &Context, arguments: StatusArguments) -> Ending {
    let (survey, edges) = tokio::join!(
        Box::pin(survey(context, Direct::IfNeeded)),
        Box::pin(Edges::query(context)),
    );
    survey.require_access()?;
    match context.printer.format() {
        Format::Table => {
            context.printer.rows(&COLUMNS, rows(&survey))?;
            for cluster in &survey.clusters {
                if let Some(summary) = links_summary(cluster) {
                    context.printer.raw(summary.as_bytes())?;
                }
                if let Some(list) = edges.of(cluster) {
                    edges::print(&context.printer, list, arguments.all_edges)?;
                }
            }
        }
        Format::Json => {
            let endpoints = survey.endpoints.iter();
            let endpoints = endpoints.map(|endpoint| endpoint_json(endpoint, &survey, &edges));
            context.printer.json(&endpoints.collect())?;
        }
    }
    for warning in warnings(&survey.clusters) {
        eprintln!("warning: {}", printable(&warning, MAX_MESSAGE));
    }
    if survey.endpoints.iter().all(|one| one.result.is_err()) {
        if let Some(cut_off) = Box::pin(super::edge_state::cut_off(&context.connection)).await {
            eprintln!(
                "warning: {}; see its /readyz and its log",
                printable(&cut_off, MAX_MESSAGE)
            );
        }
        return Ok((Exit::Unavailable as u8).into());
    }
    Ok(0.into())
}

fn held_version(cluster: &ClusterView) -> Option<u32> {
    let mut reports = cluster
        .members
        .iter()
        .filter_map(|member| member.report.as_ref());
    reports.find_map(|report| report.held_cluster_version)
}

fn links_summary(cluster: &ClusterView) -> Option<String> {
    let mut summary = format!("region: {}", cluster.region()?.0);
    for import in cluster.imports() {
        let state = LinkState::of(&import).name();
        let lag = duration(Duration::from_millis(import.lag_ms));
        summary += &format!(
            "; link from {}: {state}, {} copies, lag {lag}",
            import.region, import.copies
        );
    }
    Some(format!("\n{}", printable(&summary, usize::MAX)))
}

/// The member that responded at an endpoint; if none did, the one that advertises it.
fn member_at<'a>(
    endpoint: &ServerStatus,
    survey: &'a Survey,
) -> Option<(&'a ClusterView, &'a MemberView)> {
    members(survey).find(|(cluster, member)| match &endpoint.result {
        Ok(info) => (info.cluster_id, info.member_id) == (cluster.id, member.id),
        Err(_) => member.address.as_ref() == Some(&endpoint.address),
    })
}

fn members(survey: &Survey) -> impl Iterator<Item = (&ClusterView, &MemberView)> {
    let clusters = survey.clusters.iter();
    clusters.flat_map(|cluster| cluster.members.iter().map(move |member| (cluster, member)))
}

/// The endpoints in their order, then the other members.
fn rows(survey: &Survey) -> Vec<Vec<Value>> {
    let (mut rows, mut shown) = (Vec::new(), Vec::new());
    for endpoint in &survey.endpoints {
        match member_at(endpoint, survey) {
            Some((cluster, member)) if shown.contains(&(cluster.id, member.id)) => {}
            Some((cluster, member)) => {
                shown.push((cluster.id, member.id));
                rows.push(member_row(cluster, member));
            }
            None => {
                let (state, health) = match &endpoint.result {
                    Ok(_) => ("up", "not in a member list"),
                    Err(error) => ("down", error.message()),
                };
                let mut row = vec![endpoint.address.as_str().into(), state.into()];
                row.resize(COLUMNS.len() - 1, Value::Null);
                row.push(health.into());
                rows.push(row);
            }
        }
    }
    let others = members(survey).filter(|(cluster, one)| !shown.contains(&(cluster.id, one.id)));
    rows.extend(others.map(|(cluster, member)| member_row(cluster, member)));
    rows
}

fn member_row(cluster: &ClusterView, member: &MemberView) -> Vec<Value> {
    let fields = member_json(cluster, member);
    let version = match &member.report {
        Some(MemberReport {
            version,
            commit: Some(commit),
            ..
        }) => Some(format!("{version} ({commit})")),
        Some(report) => Some(report.version.clone()),
        None => member.is_up.then(|| "unknown".to_owned()),
    };
    let storage = member.usage().map(|usage| match usage {
        (used, 0) => size(used),
        (used, quota) => format!("{}/{}", size(used), size(quota)),
    });
    let cell = |column: &&str| match *column {
        "version" => version.clone().into(),
        "storage" => storage.clone().into(),
        column => fields[column].clone(),
    };
    COLUMNS.iter().map(cell).collect()
}

/// `ok`, or the member's problems.
fn health(cluster: &ClusterView, member: &MemberView) -> String {
    let mut problems = Vec::new();
    let has_no_leader = member.status.as_ref().is_some_and(|own| own.leader == 0);
    if member.is_up {
        if has_no_leader || !cluster.has_quorum {
            problems.push("no leader".to_owned());
        }
        let peers = member.peer_errors.iter();
        problems.extend(peers.map(|(peer, _)| format!("unreachable from {peer}")));
        let addresses = member.client_errors.iter();
        problems.extend(addresses.map(|(address, _)| format!("unreachable at {address}")));
    } else {
        problems.push(member.down_reason());
    }
    problems.extend(catch_up::of(cluster, member).map(catch_up::summary));
    problems.extend(member.disk_problem());
    problems.extend(member.registry_waits());
    problems.extend(member.alarms.iter().map(|alarm| format!("alarm {alarm}")));
    if problems.is_empty() {
        return "ok".to_owned();
    }
    problems.join("; ")
}

/// Scripts rely on one element per endpoint, in order, and on `version` being the emulated etcd version.
fn endpoint_json(endpoint: &ServerStatus, survey: &Survey, edges: &Edges) -> Value {
    let info = endpoint.result.as_ref().ok();
    let error = match &endpoint.result {
        Ok(info) => Some(info.errors.join("; ")).filter(|errors| !errors.is_empty()),
        Err(error) => Some(error.message().to_owned()),
    };
    let found = member_at(endpoint, survey);
    let report = found.and_then(|(_, member)| member.report.as_ref());
    json!({
        "address": endpoint.address,
        "state": if info.is_some() { "up" } else { "down" },
        "version": info.map(|info| &info.version),
        "member": info.map(|info| format!("{:x}", info.member_id)),
        "leader": info.map(|info| format!("{:x}", info.leader)),
        "term": info.map(|info| info.term),
        "revision": info.map(|info| info.revision),
        "bytes": report.map(|report| report.file_disk_bytes).or(info.map(|info| info.db_size)),
        "error": error,
        "quorate_version": report.map(|report| &report.version),
        "commit": report.and_then(|report| report.commit.as_ref()),
        "cluster": found.map(|(cluster, _)| cluster_json(cluster, edges.of(cluster))),
    })
}

fn cluster_json(cluster: &ClusterView, edges: Option<&EdgeList>) -> Value {
    let members = cluster.members.iter();
    json!({
        "id": format!("{:x}", cluster.id),
        "quorum": cluster.has_quorum,
        "standby": cluster.standby_lag().is_some(),
        "held_cluster_version": held_version(cluster),
        "region": cluster.region().map(|(name, drained)| json!({
            "name": name,
            "drained_percent": drained,
            "imports": cluster.imports().iter().map(|one| json!({
                "region": one.region,
                "state": LinkState::of(one),
                "copies": one.copies,
                "lag_ms": one.lag_ms,
            })).collect::<Value>(),
        })),
        "backups": cluster.backups().map(|report| json!({
            "stored_at_ms": report.stored_at_ms,
            "archived_at_ms": report.archived_at_ms,
            "failure": report.failure,
            "late": report.is_late,
        })),
        "leader": cluster.leader.map(|id| format!("{id:x}")),
        "members": members.map(|member| member_json(cluster, member)).collect::<Value>(),
        "edges": edges.map(|list| list.edges.iter().map(edges::fields).collect::<Value>()),
        "edges_unknown_at": edges.map(|list| &list.unreachable),
    })
}

fn member_json(cluster: &ClusterView, member: &MemberView) -> Value {
    let status = member.status.as_ref();
    json!({
        "member": format!("{:x}", member.id),
        "name": Some(&member.name).filter(|name| !name.is_empty()),
        "address": member.address,
        "state": member.state(),
        "role": cluster.role(member),
        "health": health(cluster, member),
        "quorate_version": member.report.as_ref().map(|report| &report.version),
        "commit": member.report.as_ref().and_then(|report| report.commit.as_ref()),
        "term": status.map(|status| status.raft_term),
        "revision": status.map(|status| status.header.unwrap_or_default().revision),
        "lag": cluster.lag(member),
        "catch_up": catch_up::of(cluster, member).map(catch_up::fields),
        "bytes": member.report.as_ref().map(|report| report.file_disk_bytes).or(status.map(|status| status.db_size.unsigned_abs())),
        "used_bytes": member.usage().map(|(used, _)| used),
        "quota_bytes": member.usage().map(|(_, quota)| quota),
        "alarms": member.alarms,
        "peer_urls": member.peer_urls,
        "client_urls": member.client_urls,
    })
}

fn warnings(clusters: &[ClusterView]) -> Vec<String> {
    let mut warnings = Vec::new();
    if clusters.len() > 1 {
        let count = clusters.len();
        warnings.push(format!(
            "the endpoints belong to {count} different clusters"
        ));
    }
    for cluster in clusters {
        let voters = cluster.voters_summary();
        let down = cluster.members.iter().filter(|member| !member.is_up);
        let down = down.map(MemberView::label).collect::<Vec<_>>().join(", ");
        if !cluster.has_quorum {
            warnings.push(format!(
                "no leader and no quorum ({voters}); run 'quorate doctor'"
            ));
        } else if !down.is_empty() {
            warnings.push(format!("down: {down} ({voters}); run 'quorate doctor'"));
        }
        let findings = cluster
            .backup_findings()
            .into_iter()
            .chain(cluster.link_findings())
            .chain(cluster.outlook_findings().into_iter().take(1));
        warnings.extend(findings.map(|finding| finding.problem + "; run 'quorate doctor'"));
        if cluster.standby_lag().is_some() {
            warnings.push(format!(
                "cluster {:x} is a standby, and rejects writes of keys; see 'quorate standby status'",
                cluster.id
            ));
        }
        if let Some(version) = held_version(cluster) {
            warnings.push(format!(
                "the cluster version is held at {version}; after the upgrade, run 'quorate cluster-version release'"
            ));
        }
        for member in &cluster.members {
            if let Some((used, quota)) = member.usage()
                && is_near_quota(used, quota)
            {
                let (name, used, quota) = (member.label(), size(used), size(quota));
                warnings.push(format!(
                    "member {name} uses {used} of its quota of {quota}; {QUOTA_ADVICE}"
                ));
            }
        }
    }
    warnings
}
