//! Counts, on all members and edge nodes, the clients that have a policy in force.

use std::time::Duration;

use futures::future::{OptionFuture, join_all};
use quorate_proto::v1::{self, RefusalReason, edge_request, edge_response};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_registry::{MAX_LAGGARDS, Registry};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::policies;

use super::{Member, former_edges};
use crate::peers::refusal;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// Leaves a member the time to respond without the edge node.
const EDGE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// This node's clients. It may look at every session, so it does not run on the thread that sends heartbeats.
///
/// # Errors
/// The request names no valid scope.
pub async fn count(
    registry: Registry,
    request: v1::PolicyCensusRequest,
) -> Result<v1::PolicyStatusResponse, ServiceError> {
    away(move || {
        let scope = policies::scope_of(request.service.as_ref())?;
        Ok(registry.policy_census(&scope, request.revision))
    })
    .await
}

/// This member's part, with that of its edge nodes.
pub(crate) async fn answer(member: &Member, request: v1::PolicyCensusRequest) -> PeerAnswer {
    let calls = member.traffic().edges().map(|edges| {
        edges.call_all(
            &|_| edge_request::Body::Census(request.clone()),
            EDGE_TIMEOUT,
        )
    });
    let own = count(member.registry().clone(), request);
    let (own, replies) = tokio::join!(own, OptionFuture::from(calls));
    match own {
        Ok(mut census) => {
            let mut contacts = member.former_edges().list();
            for reply in replies.unwrap_or_default() {
                contacts.push(v1::EdgeContact {
                    id: reply.id,
                    ..Default::default()
                });
                let part = match reply.response {
                    Some(edge_response::Body::Census(part)) => Some(part),
                    _ => None,
                };
                add_part(&mut census, format!("edge node {}", reply.name), part);
            }
            // This also drops those that an edge node has sent.
            census.disconnected_edges = contacts;
            PeerAnswer::PolicyCensus(census)
        }
        Err(status) => refusal(RefusalReason::Invalid, status.message()),
    }
}

/// The sum of all members' parts.
pub async fn collect(
    member: &Member,
    request: &v1::PolicyCensusRequest,
) -> v1::PolicyStatusResponse {
    let members = member.node().status().members.into_iter();
    let parts = join_all(members.map(|known| async move {
        let part = if known.id == member.options().member_id {
            Some(Box::pin(answer(member, request.clone())).await)
        } else {
            let call = member
                .peers()
                .call(known.id, PeerRequest::PolicyCensus(request.clone()));
            tokio::time::timeout(PEER_TIMEOUT, call)
                .await
                .ok()
                .and_then(Result::ok)
        };
        let name = Some(known.member.name).filter(|name| !name.is_empty());
        (name.unwrap_or_else(|| format!("{:x}", known.id)), part)
    }));
    let mut total = v1::PolicyStatusResponse::default();
    for (name, part) in parts.await {
        let part = match part {
            Some(PeerAnswer::PolicyCensus(part)) => Some(part),
            _ => None,
        };
        add_part(&mut total, name, part);
    }
    former_edges::keep_lost(&mut total.disconnected_edges);
    total
}

/// Adds a node's part, or its name if it has not responded.
fn add_part(
    total: &mut v1::PolicyStatusResponse,
    name: String,
    part: Option<v1::PolicyStatusResponse>,
) {
    let Some(mut part) = part else {
        return total.unreachable.push(name);
    };
    add(&mut total.callers, part.callers);
    add(&mut total.providers, part.providers);
    let partial = part
        .partial
        .iter_mut()
        .map(|one| one.client.get_or_insert_default());
    for client in partial
        .chain(&mut part.laggards)
        .filter(|client| client.member.is_empty())
    {
        client.member.clone_from(&name);
    }
    total.unreachable.extend(part.unreachable);
    total.disconnected_edges.extend(part.disconnected_edges);
    total.laggards.extend(part.laggards);
    total.partial.extend(part.partial);
    total.laggards.sort_by_key(|laggard| laggard.unsupported);
    total.laggards.truncate(MAX_LAGGARDS);
    total.partial.truncate(MAX_LAGGARDS);
}

fn add(sum: &mut Option<v1::PolicyCount>, part: Option<v1::PolicyCount>) {
    let (sum, part) = (sum.get_or_insert_default(), part.unwrap_or_default());
    sum.total = sum.total.saturating_add(part.total);
    sum.in_force = sum.in_force.saturating_add(part.in_force);
    sum.unsupported = sum.unsupported.saturating_add(part.unsupported);
    sum.partial = sum.partial.saturating_add(part.partial);
    sum.rejected = sum.rejected.saturating_add(part.rejected);
}
