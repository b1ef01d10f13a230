//! Counts, on all members, the clients that have a policy in force.

use std::time::Duration;

use futures::future::join_all;
use quorate_proto::v1::{self, Refusal, RefusalReason};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_registry::{MAX_LAGGARDS, Registry};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::from_error;
use quorate_server_catalog::policies;

use super::Member;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// This member's part. It may look at every session, so it does not run on the thread that sends heartbeats.
pub(crate) async fn answer(registry: Registry, request: v1::PolicyCensusRequest) -> PeerAnswer {
    let counted = away(move || {
        let scope = policies::scope_of(request.service.as_ref()).map_err(from_error)?;
        Ok(registry.policy_census(&scope, request.revision))
    });
    match counted.await {
        Ok(census) => PeerAnswer::PolicyCensus(census),
        Err(status) => PeerAnswer::Refused(Refusal {
            reason: RefusalReason::Invalid.into(),
            message: status.message().to_owned(),
        }),
    }
}

/// The sum of all members' parts.
pub async fn collect(
    member: &Member,
    registry: &Registry,
    request: &v1::PolicyCensusRequest,
) -> v1::PolicyStatusResponse {
    let members = member.node().status().members.into_iter();
    let parts = join_all(members.map(|known| async move {
        let part = if known.id == member.options().member_id {
            Some(answer(registry.clone(), request.clone()).await)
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
        let Some(PeerAnswer::PolicyCensus(part)) = part else {
            total.unreachable.push(name);
            continue;
        };
        add(&mut total.callers, part.callers);
        add(&mut total.providers, part.providers);
        for mut laggard in part.laggards {
            laggard.member.clone_from(&name);
            total.laggards.push(laggard);
        }
        for mut one in part.partial {
            one.client.get_or_insert_default().member.clone_from(&name);
            total.partial.push(one);
        }
    }
    total.laggards.sort_by_key(|laggard| laggard.unsupported);
    total.laggards.truncate(MAX_LAGGARDS);
    total.partial.truncate(MAX_LAGGARDS);
    total
}

fn add(sum: &mut Option<v1::PolicyCount>, part: Option<v1::PolicyCount>) {
    let (sum, part) = (sum.get_or_insert_default(), part.unwrap_or_default());
    sum.total = sum.total.saturating_add(part.total);
    sum.in_force = sum.in_force.saturating_add(part.in_force);
    sum.unsupported = sum.unsupported.saturating_add(part.unsupported);
    sum.partial = sum.partial.saturating_add(part.partial);
    sum.rejected = sum.rejected.saturating_add(part.rejected);
}
