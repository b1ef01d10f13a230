//! Makes the registries of all members one: each is told what the clients of this one do.
//!
//! One that does not answer is tried through a third. Otherwise a single broken link would keep new instances from all
//! who read at that replica, for as long as it is broken.

mod stopped;

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use quorate_proto::v1::{RegistryAnswer, RegistryDetour, RegistryRequest};
use quorate_raft::{PeerAnswer, PeerCall, PeerRequest};
use quorate_registry::Replicator;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::member::Member;

/// How long a member may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// From one try of a broken link to the next.
const TRY_AGAIN: Duration = Duration::from_millis(250);

/// Tells every other member, from this call on and until its future is dropped.
pub fn replicate(member: Member) -> impl Future<Output = ()> {
    let mut told: HashMap<u64, AbortOnDropHandle<()>> = HashMap::new();
    let node = member.node().clone();
    let probing = Box::pin(stopped::report(member.clone()));
    let mut meet = move || {
        let status = member.node().status();
        let others = status.members.iter().map(|other| other.id);
        let others: HashSet<u64> = others.filter(|id| *id != status.member_id).collect();
        told.retain(|id, _| others.contains(id));
        for id in others {
            told.entry(id).or_insert_with(|| {
                let telling = tell(member.clone(), id, member.registry().replicator(id));
                AbortOnDropHandle::new(tokio::spawn(telling))
            });
        }
        status.members_since
    };
    let mut since = meet();
    async move {
        let _probing = AbortOnDropHandle::new(tokio::spawn(probing));
        loop {
            node.members_change(since).await;
            since = meet();
        }
    }
}

/// Tells one member.
async fn tell(member: Member, to: u64, mut replicator: Replicator) {
    let from = member.options().member_id;
    // Through whom, and what ends when that is no longer needed.
    let mut detour: Option<(u64, AbortOnDropHandle<()>)> = None;
    loop {
        let request = match replicator.next_request() {
            Ok(request) => request,
            Err(wait) => {
                // Either way it is time to ask again.
                drop(timeout(wait, replicator.news()).await);
                continue;
            }
        };
        let epoch = request.epoch;
        detour.take_if(|(_, mended)| mended.is_finished());
        let (first, request) = match &detour {
            None => (to, PeerRequest::Registry(request)),
            Some((third, _)) => (
                *third,
                PeerRequest::Detour(RegistryDetour {
                    from,
                    to,
                    request: Some(request),
                    ..RegistryDetour::default()
                }),
            ),
        };
        let answer = answer_to(member.peers().call(first, request)).await;
        if answer.is_none() {
            let mut thirds = member.registry().members();
            thirds.retain(|one| one.down_ms == 0 && ![from, to].contains(&one.id));
            let mended = detour.take().map(|(_, mended)| mended);
            detour = fastrand::choice(thirds).map(|third| {
                let wait = || {
                    AbortOnDropHandle::new(tokio::spawn(until_reached(member.clone(), to, epoch)))
                };
                (third.id, mended.unwrap_or_else(wait))
            });
        }
        replicator.answered(answer);
    }
}

async fn answer_to(call: PeerCall) -> Option<RegistryAnswer> {
    match timeout(ANSWER_WITHIN, call).await {
        Ok(Ok(PeerAnswer::Registry(answer))) => Some(answer),
        Ok(Ok(_) | Err(_)) | Err(_) => None,
    }
}

/// Returns when a member answers this one directly.
async fn until_reached(member: Member, to: u64, epoch: u64) {
    let nothing = || {
        PeerRequest::Registry(RegistryRequest {
            epoch,
            ..Default::default()
        })
    };
    while answer_to(member.peers().call(to, nothing()))
        .await
        .is_none()
    {
        sleep(TRY_AGAIN).await;
    }
}
