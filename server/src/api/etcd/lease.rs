//! `etcdserverpb.Lease`: granting, keeping alive, revoking.

use std::task::Poll;

use futures::FutureExt;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use quorate_proto::etcdserverpb::lease_server::{Lease, LeaseServer};
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use quorate_proto::log::{LeaseGrant, LeaseRevoke};
use tonic::{Request, Response, Status, Streaming};

use crate::member::Member;
use crate::member::error::{end_of_stream, require_leader};

/// Renewals of one stream that are made together, if they have arrived together.
const RENEWALS_AT_A_TIME: usize = 128;
/// One that waits for the log must not let the leases behind it run out. The answers keep their order.
const BATCHES_AT_A_TIME: usize = 64;

struct LeaseDoor {
    member: Member,
}

/// The service.
pub(crate) fn service(member: Member) -> LeaseServer<impl Lease> {
    LeaseServer::new(LeaseDoor { member })
}

/// Grants a lease; id 0 lets this choose one. The state machine raises a TTL that is too short.
pub(crate) async fn grant(
    member: &Member,
    id: i64,
    ttl_seconds: i64,
) -> Result<LeaseGrantResponse, Status> {
    let id = match id {
        0 => member.new_lease_id(),
        chosen => chosen,
    };
    member.lease_grant(LeaseGrant { id, ttl_seconds }).await
}

#[tonic::async_trait]
impl Lease for LeaseDoor {
    async fn lease_grant(
        &self,
        request: Request<LeaseGrantRequest>,
    ) -> Result<Response<LeaseGrantResponse>, Status> {
        require_leader(request.metadata(), &self.member)?;
        let request = request.into_inner();
        let granted = grant(&self.member, request.id, request.ttl);
        granted.await.map(Response::new)
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> Result<Response<LeaseRevokeResponse>, Status> {
        let id = request.into_inner().id;
        let revoked = self.member.lease_revoke(LeaseRevoke { id });
        revoked.await.map(Response::new)
    }

    type LeaseKeepAliveStream = BoxStream<'static, Result<LeaseKeepAliveResponse, Status>>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        require_leader(request.metadata(), &self.member)?;
        let end = end_of_stream(request.metadata(), &self.member);
        let member = self.member.clone();
        let batches = request.into_inner().ready_chunks(RENEWALS_AT_A_TIME);
        let mut batches = batches
            .map(move |batch| renew(member.clone(), batch))
            .buffered(BATCHES_AT_A_TIME);
        let mut end = end.fuse();
        // An error is the last thing that is read of a stream.
        let answers = stream::poll_fn(move |context| match end.poll_unpin(context) {
            Poll::Ready(status) => Poll::Ready(Some(Err(status))),
            Poll::Pending => batches.poll_next_unpin(context),
        });
        let answers = answers.map_ok(|batch| stream::iter(batch).map(Ok));
        Ok(Response::new(answers.try_flatten().boxed()))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        let LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let found = self.member.lease_time_left(id).await?;
        let mut response = LeaseTimeToLiveResponse {
            header: Some(self.member.header()),
            id,
            ttl: -1,
            ..LeaseTimeToLiveResponse::default()
        };
        if let Some(lease) = found {
            response.ttl = lease.remaining;
            response.granted_ttl = lease.granted;
            if keys {
                response.keys = lease.keys.iter().map(|key| key.to_vec()).collect();
            }
        }
        Ok(Response::new(response))
    }

    async fn lease_leases(
        &self,
        _request: Request<LeaseLeasesRequest>,
    ) -> Result<Response<LeaseLeasesResponse>, Status> {
        self.member.read_barrier().await?;
        let ids = self.member.store().leases().ids();
        Ok(Response::new(LeaseLeasesResponse {
            header: Some(self.member.header()),
            leases: ids.into_iter().map(|id| LeaseStatus { id }).collect(),
        }))
    }
}

/// Renews leases; TTL 0 says that one is gone.
async fn renew(
    member: Member,
    requests: Vec<Result<LeaseKeepAliveRequest, Status>>,
) -> Result<Vec<LeaseKeepAliveResponse>, Status> {
    let ids = requests.into_iter().map(|request| Ok(request?.id));
    let ids = ids.collect::<Result<Vec<i64>, Status>>()?;
    let ttls = member.lease_renew(&ids).await?;
    let header = Some(member.header());
    let answer = |(id, ttl)| LeaseKeepAliveResponse { header, id, ttl };
    Ok(ids.into_iter().zip(ttls).map(answer).collect())
}
