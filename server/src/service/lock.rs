//! `v3lockpb.Lock`: a lock held for as long as a lease lives.

use quorate_proto::etcdserverpb::DeleteRangeRequest;
use quorate_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use tonic::Status;

use super::wait_queue::Ticket;
use super::{Caller, Service};

impl Service {
    /// Answers when the lock is held. A caller that goes away meanwhile gives its place up.
    pub(crate) async fn lock(
        &self,
        caller: &Caller,
        request: LockRequest,
    ) -> Result<LockResponse, Status> {
        let member = self.admit(caller)?;
        let LockRequest { name, lease } = request;
        let ticket = Ticket::take(member, &name, lease, Vec::new()).await?;
        let header = ticket.wait_for_turn().await?;
        let (place, _) = ticket.keep();
        Ok(LockResponse {
            header: Some(header),
            key: place.key,
        })
    }

    pub(crate) async fn unlock(
        &self,
        caller: &Caller,
        request: UnlockRequest,
    ) -> Result<UnlockResponse, Status> {
        let member = self.admit(caller)?;
        let delete = DeleteRangeRequest {
            key: request.key,
            ..DeleteRangeRequest::default()
        };
        let deleted = member.delete_range(delete).await?;
        Ok(UnlockResponse {
            header: deleted.header,
        })
    }
}
