//! The calls that a mirror makes to one server of the source or the destination.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use quorate::ErrorCode;
use quorate_proto::etcdserverpb::{
    AuthStatusRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest, RangeResponse,
    ResponseHeader,
};
use quorate_proto::v1::{
    MirrorCatalogRequest, MirrorCatalogResponse, MirroredLease, StandbyStatusRequest,
    StandbyStatusResponse,
};
use quorate_server_admin::{Admin, Rpc};
use quorate_server_base::service_error::ServiceError;
use quorate_server_cli::reach::requiring_leader;
use quorate_store::EtcdError;

use super::stop::Stop;

/// Calls about single leases that are in flight together.
pub(super) const CONCURRENT_CALLS: usize = 32;

/// A connection to one server of a side.
pub(super) struct Cluster {
    /// "source" or "destination".
    pub(super) name: &'static str,
    pub(super) id: u64,
    pub(super) channel: Admin,
    timeout: Duration,
    /// Whether keys are read with the call that also works during a copy.
    pub(super) is_standby: bool,
}

impl Cluster {
    /// Reads the cluster's id, which also shows that the server has a quorum and accepts the credentials.
    pub(super) async fn identify(
        name: &'static str,
        channel: Admin,
        timeout: Duration,
    ) -> Result<Self, Stop> {
        let mut cluster = Self {
            name,
            id: 0,
            channel,
            timeout,
            is_standby: false,
        };
        let header = match cluster.standby_status().await? {
            Some(status) => status.header,
            None => cluster.range(any_key(0)).await?.header,
        };
        cluster.id = header.unwrap_or_default().cluster_id;
        Ok(cluster)
    }

    /// Awaits a response, or the server's error. The call is boxed at once, so that its callers' futures stay small.
    pub(super) fn try_within_timeout<T>(
        &self,
        call: impl Future<Output = Result<T, ServiceError>>,
    ) -> impl Future<Output = Result<T, ServiceError>> {
        let timeout = self.timeout;
        let late =
            move |_| ServiceError::deadline_exceeded(format!("no response within {timeout:?}"));
        let response = tokio::time::timeout(timeout, Box::pin(call));
        async move { response.await.map_err(late)? }
    }

    pub(super) fn within_timeout<T>(
        &self,
        call: impl Future<Output = Result<T, ServiceError>>,
    ) -> impl Future<Output = Result<T, Stop>> {
        let (name, response) = (self.name, self.try_within_timeout(call));
        async move { response.await.map_err(|status| Stop::of(name, &status)) }
    }

    /// Sends one request, within the timeout.
    pub(super) async fn try_call<R, T>(
        &self,
        rpc: Rpc<R, T>,
        request: R,
    ) -> Result<T, ServiceError> {
        self.try_within_timeout(rpc(&self.channel, request)).await
    }

    /// Like [`Self::try_call`], for a request whose failure stops the session.
    pub(super) async fn call<R, T>(&self, rpc: Rpc<R, T>, request: R) -> Result<T, Stop> {
        self.within_timeout(rpc(&self.channel, request)).await
    }

    /// Like [`Self::call`], but returns `None` if the server does not implement the RPC.
    async fn call_if_known<R, T>(&self, rpc: Rpc<R, T>, request: R) -> Result<Option<T>, Stop> {
        match self.try_call(rpc, request).await {
            Ok(response) => Ok(Some(response)),
            Err(status) if status.code() == ErrorCode::Unimplemented => Ok(None),
            Err(status) => Err(Stop::of(self.name, &status)),
        }
    }

    /// `None` for etcd.
    pub(super) async fn standby_status(&self) -> Result<Option<StandbyStatusResponse>, Stop> {
        let request = requiring_leader(StandbyStatusRequest::default());
        self.call_if_known(Admin::standby_status, request).await
    }

    /// The default if the cluster has never been a standby.
    pub(super) async fn standby_state(&self) -> Result<quorate_proto::v1::StandbyState, Stop> {
        let status = self.standby_status().await?;
        Ok(status.and_then(|status| status.state).unwrap_or_default())
    }

    /// Reads the destination's [`standby_status`](Self::standby_status), so that its keys can then be read during a
    /// copy.
    pub(super) async fn probe_standby(&mut self) -> Result<Option<StandbyStatusResponse>, Stop> {
        let status = self.standby_status().await?;
        self.is_standby = status.is_some();
        Ok(status)
    }

    /// A linearizable read.
    pub(super) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Stop> {
        let request = requiring_leader(request);
        let response = if self.is_standby {
            self.call(Admin::mirror_range, request).await?
        } else {
            self.call(Admin::range, request).await?
        };
        self.check_id(response.header)?;
        Ok(response)
    }

    /// The channel reconnects by itself, and the address may have been reused.
    fn check_id(&self, header: Option<ResponseHeader>) -> Result<(), Stop> {
        if ![0, header.unwrap_or_default().cluster_id].contains(&self.id) {
            let why = format!("the {} is now another cluster", self.name);
            return Err(Stop::Retry(why));
        }
        Ok(())
    }

    /// A page of the mirrored documents; `None` for etcd.
    pub(super) async fn catalog(
        &self,
        request: MirrorCatalogRequest,
    ) -> Result<Option<MirrorCatalogResponse>, Stop> {
        let request = requiring_leader(request);
        let page = self.call_if_known(Admin::mirror_catalog, request).await?;
        page.map(|page| self.check_id(page.header).map(|()| page))
            .transpose()
    }

    pub(super) async fn revision(&self) -> Result<i64, Stop> {
        let response = self.range(any_key(0)).await?;
        Ok(response.header.unwrap_or_default().revision)
    }

    /// Whether the keys at a revision can still be read.
    pub(super) async fn has_revision(&self, revision: i64) -> Result<bool, Stop> {
        match self.range(any_key(revision)).await {
            Err(Stop::Compacted) => Ok(false),
            response => response.map(|_| true),
        }
    }

    /// The oldest readable revision from `lowest` on. etcd's API has no call for it, so this is a binary search.
    pub(super) async fn oldest_revision(&self, mut lowest: i64) -> Result<i64, Stop> {
        if self.has_revision(lowest).await? {
            return Ok(lowest);
        }
        let mut readable = self.revision().await?;
        while lowest + 1 < readable {
            let middle = lowest.midpoint(readable);
            if self.has_revision(middle).await? {
                readable = middle;
            } else {
                lowest = middle;
            }
        }
        Ok(readable)
    }

    /// The ids of all leases.
    pub(super) async fn lease_ids(&self) -> Result<BTreeSet<i64>, Stop> {
        // etcd lists its local state, so the member has to catch up first.
        self.revision().await?;
        let request = LeaseLeasesRequest {};
        let all = self.call(Admin::lease_leases, request).await?;
        Ok(all.leases.iter().map(|lease| lease.id).collect())
    }

    /// The granted TTL of each lease, in the same order; 0 if it has ended.
    pub(super) async fn lease_ttls(&self, ids: Vec<i64>) -> Result<Vec<MirroredLease>, Stop> {
        let ttl = |id| async move {
            let request = LeaseTimeToLiveRequest { id, keys: false };
            let ttl_seconds = match self.try_call(Admin::lease_time_to_live, request).await {
                Ok(lease) => lease.granted_ttl.max(0),
                Err(status) if status.is(EtcdError::LeaseNotFound) => 0,
                Err(status) => return Err(Stop::of(self.name, &status)),
            };
            Ok(MirroredLease { id, ttl_seconds })
        };
        let calls = stream::iter(ids).map(ttl);
        calls.buffered(CONCURRENT_CALLS).try_collect().await
    }

    /// etcd 3.4 does not say, which counts as `false`.
    pub(super) async fn has_authentication(&self) -> Result<bool, Stop> {
        match self
            .try_call(Admin::auth_status, AuthStatusRequest {})
            .await
        {
            Ok(status) => Ok(status.enabled),
            Err(error) if error.code() == ErrorCode::Unimplemented => Ok(false),
            Err(error) if error.code() == ErrorCode::PermissionDenied => Ok(true),
            Err(error) => Err(Stop::of(self.name, &error)),
        }
    }
}

/// The cheapest read at a revision; 0 is the newest.
fn any_key(revision: i64) -> RangeRequest {
    RangeRequest {
        key: vec![0],
        revision,
        count_only: true,
        ..RangeRequest::default()
    }
}
