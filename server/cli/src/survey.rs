//! Collects the state of a whole cluster through any of its members, for `status` and `doctor`.
//!
//! A member relays the reports of the others, so their client addresses need not be reachable from here. After the
//! endpoints' own status there are two rounds of half a request timeout each: the endpoints, then other members.

use std::time::Duration;

use futures::future::join_all;
use quorate::{ErrorCode, ServerStatus};
use quorate_proto::etcdserverpb::{self as pb, MemberListRequest, StatusRequest};
use quorate_proto::v1::{ClusterStatusRequest, MemberStatus};
use quorate_server_admin::Admin;
use quorate_server_base::address;
use quorate_server_base::failure::Failure;
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::{ClusterView, MemberView, Observation, Probe, authority};
use tokio::time::{Instant, timeout_at};

use super::reach::{connect, requiring_leader};
use super::{Context, edge_state, failure};

/// The most client addresses that are tried for one member.
const MAX_ADDRESSES: usize = 4;

/// Which members are also queried at their advertised client addresses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direct {
    /// The members that the endpoints know nothing about; all, if the endpoints see no quorum.
    IfNeeded,
    All,
}

pub(super) struct Survey {
    /// In the order of `--endpoints`.
    pub(super) endpoints: Vec<ServerStatus>,
    /// One, unless the endpoints belong to different clusters or none responds.
    pub(super) clusters: Vec<ClusterView>,
}

impl Survey {
    /// Fails if no endpoint has responded, and one has rejected the client's certificate or credentials.
    pub(super) fn require_access(&self) -> Result<(), Failure> {
        let errors = self.endpoints.iter().map(|one| one.result.as_ref().err());
        let errors = errors.collect::<Option<Vec<_>>>().unwrap_or_default();
        let denials = [ErrorCode::Unauthenticated, ErrorCode::PermissionDenied];
        let denial = errors.iter().find(|error| denials.contains(&error.code()));
        denial.map_or(Ok(()), |error| Err(failure(error)))
    }
}

pub(super) async fn survey(context: &Context, direct: Direct) -> Survey {
    let endpoints = context.client.server_status().await;
    let round = context.timeout / 2;
    let mut probes = join_all(endpoints.iter().map(|endpoint| async {
        Probe {
            address: endpoint.address.clone(),
            result: match &endpoint.result {
                Ok(_) => observe(context, &endpoint.address, round).await,
                Err(error) => Err(error.message().to_owned()),
            },
        }
    }))
    .await;
    let known = ClusterView::all(&probes);
    let mut addresses: Vec<&str> = known
        .iter()
        .flat_map(|cluster| client_addresses(cluster, direct))
        .filter(|address| probes.iter().all(|probe| probe.address != *address))
        .collect();
    addresses.sort_unstable();
    addresses.dedup();
    let others = join_all(addresses.into_iter().map(|address| async move {
        Probe {
            address: address.to_owned(),
            result: observe(context, address, round).await,
        }
    }));
    probes.extend(others.await);
    // An advertised address may lead to a server of an unrelated cluster.
    let mut clusters = ClusterView::all(&probes);
    clusters.retain(|cluster| known.iter().any(|known| known.id == cluster.id));
    let members = clusters.iter_mut().flat_map(|cluster| &mut cluster.members);
    join_all(members.map(|member| replace_edge_address(context, member))).await;
    Survey {
        endpoints,
        clusters,
    }
}

/// An edge node forwards the queries, so its upstream seems to respond at the edge node's address.
async fn replace_edge_address(context: &Context, member: &mut MemberView) {
    let Some(address) = member
        .address
        .as_deref()
        .filter(|_| member.report.is_some())
    else {
        return;
    };
    if member
        .client_urls
        .iter()
        .all(|url| authority(url) != address)
        && edge_state::at(&context.connection, address).await.is_some()
    {
        member.address = member
            .client_urls
            .first()
            .map(|url| authority(url).to_owned());
    }
}

fn client_addresses(cluster: &ClusterView, direct: Direct) -> impl Iterator<Item = &str> {
    let wants_all = direct == Direct::All || !cluster.has_quorum;
    let members = cluster.members.iter();
    members
        .filter(move |member| wants_all || member.status.is_none())
        .flat_map(|member| member.client_urls.iter().take(MAX_ADDRESSES))
        .filter(|url| address::defect(url, cluster.spans_machines()).is_none())
        .map(|url| authority(url))
}

/// Queries one server for its view of the cluster.
async fn observe(
    context: &Context,
    address: &str,
    timeout: Duration,
) -> Result<Observation, String> {
    let deadline = Instant::now() + timeout;
    let late = || format!("no response within {timeout:?}");
    let channel = timeout_at(deadline, connect(&context.connection, address)).await;
    let channel = channel.map_err(|_| late())??;
    let list = |linearizable| {
        let request = MemberListRequest { linearizable };
        if linearizable {
            channel.member_list(requiring_leader(request))
        } else {
            channel.member_list(request)
        }
    };
    let (status, local_list, confirmed_list, relayed) = tokio::join!(
        timeout_at(deadline, channel.status(StatusRequest {})),
        timeout_at(deadline, list(false)),
        timeout_at(deadline, list(true)),
        member_statuses(channel.clone(), timeout),
    );
    let members = match relayed {
        Some(members) => members,
        None => {
            let listed = body(local_list.map_err(|_| late())?)?;
            listed.members.into_iter().map(unqueried).collect()
        }
    };
    Ok(Observation {
        status: body(status.map_err(|_| late())?)?,
        has_quorum: matches!(confirmed_list, Ok(Ok(_))),
        members,
    })
}

fn body<T>(result: Result<T, ServiceError>) -> Result<T, String> {
    result.map_err(|status| {
        quorate_server_base::dial::readable(status.into())
            .message()
            .to_owned()
    })
}

/// The members as one server sees them; `None` if it does not report that within `timeout`, like etcd.
pub(super) async fn member_statuses(
    channel: Admin,
    timeout: Duration,
) -> Option<Vec<MemberStatus>> {
    // The server must stop waiting for its peers before this side stops waiting for the server.
    let timeout_ms = (timeout.as_millis() * 2 / 3).max(1);
    let request = ClusterStatusRequest {
        timeout_ms: timeout_ms.try_into().unwrap_or(u32::MAX),
    };
    let response = tokio::time::timeout(timeout, channel.cluster_status(request)).await;
    Some(response.ok()?.ok()?.members)
}

fn unqueried(member: pb::Member) -> MemberStatus {
    MemberStatus {
        id: member.id,
        name: member.name,
        peer_urls: member.peer_ur_ls,
        client_urls: member.client_ur_ls,
        is_learner: member.is_learner,
        ..MemberStatus::default()
    }
}
