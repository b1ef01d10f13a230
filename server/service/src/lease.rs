//! `etcdserverpb.Lease`: granting, keeping alive, revoking.

use std::sync::Arc;
use std::task::Poll;

use futures::FutureExt as _;
use futures::stream::{self, StreamExt, TryStreamExt};
use quorate_auth::{Access, Actor, AuthError, Rights};
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use quorate_proto::log::{LeaseGrant, LeaseRevoke};
use quorate_server_base::service_error::{ServiceError, denied, no_leader};
use quorate_server_node::auth::{Auth, Identity};
use quorate_server_node::member::Member;

use super::{Caller, Requests, Responses, Service};

/// Renewals of one stream that are made together, if they have arrived together.
const RENEWALS_AT_A_TIME: usize = 128;
/// Maximum number of a stream's renewal batches in flight, so that a batch that waits for the log does not let later
/// leases expire. Responses keep their order.
const BATCHES_AT_A_TIME: usize = 64;

/// Grants a lease; id 0 lets this choose one. The state machine raises a TTL that is too short.
pub(super) async fn grant(
    member: &Member,
    by: Actor<'_>,
    id: i64,
    ttl_seconds: i64,
) -> Result<LeaseGrantResponse, ServiceError> {
    let id = match id {
        0 => member.new_lease_id(),
        chosen => chosen,
    };
    member
        .lease_grant_within_limits(by, LeaseGrant { id, ttl_seconds })
        .await
}

impl Service {
    pub async fn lease_grant(
        &self,
        caller: &Caller,
        request: LeaseGrantRequest,
    ) -> Result<LeaseGrantResponse, ServiceError> {
        caller.require_writable()?;
        let (member, identity) = self.admit_user(caller).await?;
        grant(member, identity.actor(), request.id, request.ttl).await
    }

    pub async fn lease_revoke(
        &self,
        caller: &Caller,
        request: LeaseRevokeRequest,
    ) -> Result<LeaseRevokeResponse, ServiceError> {
        caller.require_writable()?;
        let (member, identity) = self.admit_user(caller).await?;
        member
            .lease_revoke(identity.actor(), LeaseRevoke { id: request.id })
            .await
    }

    pub async fn lease_keep_alive(
        &self,
        caller: &Caller,
        requests: impl Requests<LeaseKeepAliveRequest>,
    ) -> Result<Responses<LeaseKeepAliveResponse>, ServiceError> {
        caller.exempt();
        quorate_scheduler::prioritize();
        // A member whose disk hangs has no leader for other requests, but can still forward renewals.
        let (strict, mut caller) = (caller, caller.clone());
        let requires_leader = std::mem::take(&mut caller.requires_leader);
        if !self.admit_anyone(&caller)?.node().reaches_leader() {
            self.require_leader(strict)?;
        }
        let (member, identity) = self.admit_user(&caller).await?;
        let lost = self.auth().lost(identity.clone(), |_| true);
        let renewer = Arc::new(Renewer {
            member: member.clone(),
            auth: self.auth().clone(),
            identity,
        });
        let mut responses = requests
            .ready_chunks(RENEWALS_AT_A_TIME)
            .map(move |batch| Arc::clone(&renewer).renew(batch))
            .buffered(BATCHES_AT_A_TIME);
        let mut out_of_reach = {
            let member = member.clone();
            async move { member.node().leader_out_of_reach().await }
                .boxed()
                .fuse()
        };
        let responses = stream::poll_fn(move |context| {
            if requires_leader && out_of_reach.poll_unpin(context).is_ready() {
                return Poll::Ready(Some(Err(no_leader())));
            }
            responses.poll_next_unpin(context)
        });
        let responses = caller.while_served(member, lost, responses);
        Ok(responses.map_ok(stream::iter).try_flatten().boxed())
    }

    pub async fn lease_time_to_live(
        &self,
        caller: &Caller,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, ServiceError> {
        let (member, _) = self.admit_user(caller).await?;
        let LeaseTimeToLiveRequest { id, keys } = request;
        let found = member.lease_time_left(id, keys).await?;
        let is_allowed = |rights: &Rights<'_>| {
            let mut keys = found.iter().flat_map(|lease| &lease.keys);
            keys.all(|key| rights.may_access(Access::Read, key, &[]))
        };
        self.auth()
            .require(&caller.credentials, is_allowed)
            .map_err(denied)?;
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

    pub async fn lease_leases(
        &self,
        caller: &Caller,
        _request: LeaseLeasesRequest,
    ) -> Result<LeaseLeasesResponse, ServiceError> {
        let (member, _) = self.admit_user(caller).await?;
        member.read_barrier().await?;
        let leases = member.store().leases();
        let ids = leases.ids();
        self.auth()
            .require(&caller.credentials, |rights| leases.are_readable(rights))
            .map_err(denied)?;
        Ok(LeaseLeasesResponse {
            header: Some(member.header()),
            leases: ids.into_iter().map(|id| LeaseStatus { id }).collect(),
        })
    }
}

/// Renews the leases of one stream.
struct Renewer {
    member: Member,
    auth: Auth,
    identity: Identity,
}

impl Renewer {
    /// One response for each request, in which TTL 0 says that the lease is gone; or up to the first that is denied.
    async fn renew(
        self: Arc<Self>,
        requests: Vec<Result<LeaseKeepAliveRequest, ServiceError>>,
    ) -> Result<Vec<Result<LeaseKeepAliveResponse, ServiceError>>, ServiceError> {
        let ids = requests.into_iter().map(|request| Ok(request?.id));
        let ids = ids.collect::<Result<Vec<i64>, ServiceError>>()?;
        let mut allowed = self.count_allowed(&ids, false)?;
        if allowed < ids.len() {
            Box::pin(self.member.catch_up()).await;
            allowed = self.count_allowed(&ids, true)?;
        }
        let ttls = match allowed {
            0 => Vec::new(),
            _ => self.member.lease_renew(&ids[..allowed]).await?,
        };
        let denial = (allowed < ids.len()).then(|| Err(denied(AuthError::PermissionDenied)));
        let header = Some(self.member.header());
        let response = |(id, ttl)| Ok(LeaseKeepAliveResponse { header, id, ttl });
        Ok(ids
            .into_iter()
            .zip(ttls)
            .map(response)
            .chain(denial)
            .collect())
    }

    /// How many leases in a row have only keys that the user may write. One that is unknown here may have any, unless
    /// this member has caught up.
    fn count_allowed(&self, ids: &[i64], has_caught_up: bool) -> Result<usize, ServiceError> {
        let leases = self.member.store().leases();
        let count = self.auth.with_rights(&self.identity, |rights| {
            let is_allowed = |id: &&i64| {
                rights.is_root() || leases.is_writable(**id, rights).unwrap_or(has_caught_up)
            };
            ids.iter().take_while(is_allowed).count()
        });
        count.map_err(denied)
    }
}
