//! `etcdserverpb.Lease`: granting, keeping alive, revoking.

use futures::stream::{self, StreamExt, TryStreamExt};
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use quorate_proto::log::{LeaseGrant, LeaseRevoke};
use tonic::Status;

use super::{Caller, Requests, Responses, Service};
use crate::member::Member;

/// Renewals of one stream that are made together, if they have arrived together.
const RENEWALS_AT_A_TIME: usize = 128;
/// One that waits for the log must not let the leases behind it run out. The answers keep their order.
const BATCHES_AT_A_TIME: usize = 64;

/// Grants a lease; id 0 lets this choose one. The state machine raises a TTL that is too short.
pub(super) async fn grant(
    member: &Member,
    id: i64,
    ttl_seconds: i64,
) -> Result<LeaseGrantResponse, Status> {
    let id = match id {
        0 => member.new_lease_id(),
        chosen => chosen,
    };
    member
        .lease_grant_within_limits(LeaseGrant { id, ttl_seconds })
        .await
}

impl Service {
    pub(crate) async fn lease_grant(
        &self,
        caller: &Caller,
        request: LeaseGrantRequest,
    ) -> Result<LeaseGrantResponse, Status> {
        let member = self.admit(caller)?;
        grant(member, request.id, request.ttl).await
    }

    pub(crate) async fn lease_revoke(
        &self,
        caller: &Caller,
        request: LeaseRevokeRequest,
    ) -> Result<LeaseRevokeResponse, Status> {
        let member = self.admit(caller)?;
        member.lease_revoke(LeaseRevoke { id: request.id }).await
    }

    pub(crate) async fn lease_keep_alive(
        &self,
        caller: &Caller,
        requests: impl Requests<LeaseKeepAliveRequest>,
    ) -> Result<Responses<LeaseKeepAliveResponse>, Status> {
        let member = self.admit(caller)?;
        let renewing = member.clone();
        let responses = requests
            .ready_chunks(RENEWALS_AT_A_TIME)
            .map(move |batch| renew(renewing.clone(), batch))
            .buffered(BATCHES_AT_A_TIME);
        let responses = caller.while_served(member, responses);
        let responses = responses.map_ok(|batch| stream::iter(batch).map(Ok));
        Ok(responses.try_flatten().boxed())
    }

    pub(crate) async fn lease_time_to_live(
        &self,
        caller: &Caller,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Status> {
        let member = self.admit(caller)?;
        let LeaseTimeToLiveRequest { id, keys } = request;
        let found = member.lease_time_left(id, keys).await?;
        let mut response = LeaseTimeToLiveResponse {
            header: Some(member.header()),
            id,
            ttl: -1,
            ..LeaseTimeToLiveResponse::default()
        };
        if let Some(lease) = found {
            response.ttl = lease.remaining;
            response.granted_ttl = lease.granted;
            response.keys = lease.keys.iter().map(|key| key.to_vec()).collect();
        }
        Ok(response)
    }

    pub(crate) async fn lease_leases(
        &self,
        caller: &Caller,
        _request: LeaseLeasesRequest,
    ) -> Result<LeaseLeasesResponse, Status> {
        let member = self.admit(caller)?;
        member.read_barrier().await?;
        let ids = member.store().leases().ids();
        Ok(LeaseLeasesResponse {
            header: Some(member.header()),
            leases: ids.into_iter().map(|id| LeaseStatus { id }).collect(),
        })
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
