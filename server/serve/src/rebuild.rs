//! `--force-new-cluster`: what one member has becomes a cluster of its own, when the others are lost for good.
//!
//! Here it is decided, and written into the directory's identity; whoever opens state and log makes it so, also after
//! an interruption.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::v1::IdentifyRequest;
use quorate_raft::Member;
use quorate_server_base::failure::Failure;
use quorate_server_base::peer_client;
use quorate_server_data_dir::{DataDir, Identity};

use super::state::recorded_members;

/// How long the others may take to show that they are there.
const ASKED_WITHIN: Duration = Duration::from_secs(3);

/// Gives the directory the identity of a new cluster, unless its member is alone already.
///
/// # Errors
/// Other members are still there: they would go on as the old cluster.
pub(super) async fn decide(data_dir: &mut DataDir) -> Result<(), Failure> {
    let identity = data_dir.identity();
    let mut members = recorded_members(data_dir)?;
    if members.is_empty() {
        // A member that has joined records the others only at its first checkpoint.
        let contact = |url: &String| Member {
            name: url.clone(),
            peer_urls: vec![url.clone()],
            ..Member::default()
        };
        members.extend((1..).zip(identity.contacts().iter().map(contact)));
    }
    let own = identity.member_id.0;
    if members.keys().all(|&id| id == own) {
        tracing::warn!(
            "--force-new-cluster has no effect because this is already a single-member cluster; remove the flag"
        );
        return Ok(());
    }
    if let Some(alive) = any_alive(identity, &members).await {
        return Err(data_dir.rejected(format!(
            "cannot force a new cluster while member '{alive}' is still running; stop all other members first or, \
             if a majority is still running, remove --force-new-cluster"
        )));
    }
    let (cluster, member) = (identity.cluster_id, identity.member_id);
    let new = Identity::alone_after(identity);
    tracing::warn!(
        lost = %cluster,
        was = %member,
        cluster = %new.cluster_id,
        member = %new.member_id,
        members = members.len(),
        "forcing a new single-member cluster from this member's keys, leases and revisions; never restart the \
         other members of the old cluster, and remove --force-new-cluster before the next start"
    );
    data_dir.become_member(new)
}

/// The name of another member that answers.
async fn any_alive(identity: &Identity, members: &BTreeMap<u64, Member>) -> Option<String> {
    // After an interruption the identity is the new cluster's already, and the others know the lost one.
    let lost = identity.lost();
    let request = IdentifyRequest {
        cluster_id: lost.map_or(identity.cluster_id.0, |lost| lost.cluster_id),
        member_id: lost.map_or(identity.member_id.0, |lost| lost.member_id),
    };
    let others = members.iter().filter(|(id, _)| **id != request.member_id);
    let asked = join_all(others.map(|(_, member)| async move {
        for url in &member.peer_urls {
            let asked = tokio::time::timeout(ASKED_WITHIN, peer_client::identify(url, request));
            if asked.await.is_ok_and(|answer| answer.is_ok()) {
                return Some(member.name.clone());
            }
        }
        None
    }));
    asked.await.into_iter().flatten().next()
}
