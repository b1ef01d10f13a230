//! Makes the registries of all members one: each is told what the clients of this one do.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_raft::{PeerAnswer, PeerRequest, Peers};
use quorate_registry::{Registry, Replicator};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::doors::member::Member;

/// How long a member may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Tells every other member, from this call on and until its future is dropped.
pub(super) fn replicate(member: Member, registry: Registry) -> impl Future<Output = ()> {
    let mut told: HashMap<u64, AbortOnDropHandle<()>> = HashMap::new();
    let node = member.node().clone();
    let mut meet = move || {
        let status = member.node().status();
        let others = status.members.iter().map(|other| other.id);
        let others: HashSet<u64> = others.filter(|id| *id != status.member_id).collect();
        told.retain(|id, _| others.contains(id));
        for id in others {
            told.entry(id).or_insert_with(|| {
                let telling = tell(Arc::clone(member.peers()), id, registry.replicator(id));
                AbortOnDropHandle::new(tokio::spawn(telling))
            });
        }
        status.members_since
    };
    let mut since = meet();
    async move {
        loop {
            node.members_change(since).await;
            since = meet();
        }
    }
}

/// Tells one member.
async fn tell(peers: Arc<dyn Peers>, id: u64, mut replicator: Replicator) {
    loop {
        match replicator.next_request() {
            Ok(request) => {
                let call = peers.call(id, PeerRequest::Registry(request));
                let answer = match timeout(ANSWER_WITHIN, call).await {
                    Ok(Ok(PeerAnswer::Registry(answer))) => Some(answer),
                    Ok(Ok(_)) | Ok(Err(_)) | Err(_) => None,
                };
                replicator.answered(answer);
            }
            // Either way it is time to ask again.
            Err(wait) => drop(timeout(wait, replicator.news()).await),
        }
    }
}
