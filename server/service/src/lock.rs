//! `v3lockpb.Lock`: a lock held for as long as a lease lives.

use quorate_proto::etcdserverpb::DeleteRangeRequest;
use quorate_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use quorate_server_base::service_error::ServiceError;

use super::{Caller, Service};

impl Service {
    /// Answers when the lock is held. A caller that goes away meanwhile gives its place up.
    pub async fn lock(
        &self,
        caller: &Caller,
        request: LockRequest,
    ) -> Result<LockResponse, ServiceError> {
        let LockRequest { name, lease } = request;
        let (ticket, header) = self.wait_in_queue(caller, &name, lease, Vec::new()).await?;
        let (place, _) = ticket.keep();
        Ok(LockResponse {
            header: Some(header),
            key: place.key,
        })
    }

    pub async fn unlock(
        &self,
        caller: &Caller,
        request: UnlockRequest,
    ) -> Result<UnlockResponse, ServiceError> {
        let delete = DeleteRangeRequest {
            key: request.key,
            ..DeleteRangeRequest::default()
        };
        let deleted = self.delete_range(caller, delete).await?;
        Ok(UnlockResponse {
            header: deleted.header,
        })
    }
}
