//! Removes a member that has lost its data, at the request of the server that now runs at its address.

use std::time::Duration;

use quorate_proto::v1::{IdentifyRequest, RemoveLostRequest};
use quorate_raft::MemberChange;
use quorate_server_base::peer_client::{self, WAITING_PROCESS};
use tonic::Status;

use crate::member::Member;

const CALLBACK_TIMEOUT: Duration = Duration::from_secs(3);

/// Succeeds once a quorum has confirmed that the member is not in the cluster.
pub(super) async fn remove_lost(member: &Member, request: RemoveLostRequest) -> Result<(), Status> {
    if request.cluster_id != member.options().cluster_id {
        return Err(Status::failed_precondition(
            "this member is in another cluster",
        ));
    }
    member.read_barrier().await?;
    let id = request.member_id;
    let members = member.node().members();
    let lost = members.iter().find(|known| known.id == id);
    let is_replaced = lost.is_none() && members.iter().any(|known| known.client_urls.is_empty());
    if member.only_root_adds_members() && !is_replaced {
        return Err(Status::permission_denied(
            "authentication is enabled and the peer port requires no certificate, so only root can replace a member; \
             stop this server, run 'quorate member remove' and 'quorate member add' as root, and start it again",
        ));
    }
    if let Some(lost) = lost {
        if !is_at(&lost.peer_urls, request.process).await {
            return Err(Status::failed_precondition(format!(
                "the address of member {id:x} does not lead to this server; check --advertise-peer"
            )));
        }
        member.hold_version_for(lost).await?;
        member.change_members(MemberChange::Remove { id }).await?;
        tracing::warn!(
            member = format_args!("{id:x}"),
            name = lost.name,
            "removed a member that has lost its data; its server rejoins with --auto-repair"
        );
    }
    member.withdraw_alarms(id).await;
    Ok(())
}

/// Whether that process waits at one of the URLs. A server with a copy of another's flags must not remove that one.
async fn is_at(urls: &[String], process: u64) -> bool {
    for url in urls {
        let call = peer_client::identify(url, IdentifyRequest::default());
        if let Ok(Err(status)) = tokio::time::timeout(CALLBACK_TIMEOUT, call).await
            && status.metadata().get(WAITING_PROCESS) == Some(&process.into())
        {
            return true;
        }
    }
    false
}
