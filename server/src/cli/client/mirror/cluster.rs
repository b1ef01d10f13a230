//! The calls that a mirror makes to one server of the source or the destination.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{
    AuthStatusRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest, RangeResponse,
};
use quorate_proto::v1::policies_client::PoliciesClient;
use quorate_proto::v1::registry_admin_client::RegistryAdminClient;
use quorate_proto::v1::standby_client::StandbyClient;
use quorate_proto::v1::{
    DecisionsRequest, DecisionsResponse, ListPoliciesRequest, MirroredLease, PolicyRevision,
    StandbyStatusRequest, StandbyStatusResponse,
};
use quorate_store::EtcdError;
use tonic::{Code, Response, Status};

use super::stop::Stop;
use crate::cli::client::reach::{Channel, requiring_leader};

/// The largest response. etcd sends up to 1,000 revisions in one.
pub(super) const MAX_MESSAGE_BYTES: usize = i32::MAX as usize;
/// Calls about single leases that are in flight together.
pub(super) const CONCURRENT_CALLS: usize = 32;

/// A connection to one server of a side.
pub(super) struct Cluster {
    /// "source" or "destination".
    pub(super) name: &'static str,
    pub(super) id: u64,
    pub(super) channel: Channel,
    timeout: Duration,
    /// Whether keys are read with the call that also works during a copy.
    is_standby: bool,
}

impl Cluster {
    /// Reads the cluster's id, which also shows that the server has a quorum and accepts the credentials.
    pub(super) async fn identify(
        name: &'static str,
        channel: Channel,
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
    pub(super) fn try_call<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> impl Future<Output = Result<T, Status>> {
        let timeout = self.timeout;
        let late = move |_| Status::deadline_exceeded(format!("no response within {timeout:?}"));
        let response = tokio::time::timeout(timeout, Box::pin(call));
        async move { response.await.map_err(late)?.map(Response::into_inner) }
    }

    pub(super) fn call<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> impl Future<Output = Result<T, Stop>> {
        let (name, response) = (self.name, self.try_call(call));
        async move { response.await.map_err(|status| Stop::of(name, &status)) }
    }

    /// As [`call`](Self::call); `None` if the server does not have the RPC.
    async fn call_if_known<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<Option<T>, Stop> {
        match self.try_call(call).await {
            Ok(response) => Ok(Some(response)),
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => Err(Stop::of(self.name, &status)),
        }
    }

    pub(super) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    pub(super) fn leases(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    pub(super) fn standby(&self) -> StandbyClient<Channel> {
        StandbyClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// `None` for etcd, and for a release of Quorate that cannot be a standby.
    pub(super) async fn standby_status(&self) -> Result<Option<StandbyStatusResponse>, Stop> {
        let request = requiring_leader(StandbyStatusRequest::default());
        self.call_if_known(self.standby().standby_status(request))
            .await
    }

    /// The default if the cluster has never been a standby.
    pub(super) async fn standby_state(&self) -> Result<quorate_proto::v1::StandbyState, Stop> {
        let status = self.standby_status().await?;
        Ok(status.and_then(|status| status.state).unwrap_or_default())
    }

    /// As [`standby_status`](Self::standby_status), for the destination: its keys can then be read during a copy.
    pub(super) async fn probe_standby(&mut self) -> Result<Option<StandbyStatusResponse>, Stop> {
        let status = self.standby_status().await?;
        self.is_standby = status.is_some();
        Ok(status)
    }

    /// A linearizable read.
    pub(super) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Stop> {
        let request = requiring_leader(request);
        let response = if self.is_standby {
            self.call(self.standby().mirror_range(request)).await?
        } else {
            self.call(self.kv().range(request)).await?
        };
        // The channel reconnects by itself, and the address may have been reused.
        if ![0, response.header.unwrap_or_default().cluster_id].contains(&self.id) {
            let why = format!("the {} is now another cluster", self.name);
            return Err(Stop::Retry(why));
        }
        Ok(response)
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
        let mut client = self.leases();
        let all = self
            .call(client.lease_leases(LeaseLeasesRequest {}))
            .await?;
        Ok(all.leases.iter().map(|lease| lease.id).collect())
    }

    /// The granted TTL of each lease, in the same order; 0 if it has ended.
    pub(super) async fn lease_ttls(&self, ids: Vec<i64>) -> Result<Vec<MirroredLease>, Stop> {
        let ttl = |id| async move {
            let (mut client, request) = (self.leases(), LeaseTimeToLiveRequest { id, keys: false });
            let ttl_seconds = match self.try_call(client.lease_time_to_live(request)).await {
                Ok(lease) => lease.granted_ttl.max(0),
                Err(status) if status.message() == EtcdError::LeaseNotFound.message() => 0,
                Err(status) => return Err(Stop::of(self.name, &status)),
            };
            Ok(MirroredLease { id, ttl_seconds })
        };
        let calls = stream::iter(ids).map(ttl);
        calls.buffered(CONCURRENT_CALLS).try_collect().await
    }

    /// The overrides and persistent instances; `None` for etcd.
    pub(super) async fn registry(&self) -> Result<Option<DecisionsResponse>, Stop> {
        // The server responds from its local state.
        self.revision().await?;
        let mut client = RegistryAdminClient::new(self.channel.clone())
            .max_decoding_message_size(MAX_MESSAGE_BYTES);
        let call = client.decisions(DecisionsRequest {});
        let registry = self.call_if_known(call).await?;
        if registry.as_ref().is_some_and(|registry| registry.filtered) {
            return Err(Stop::refused(format!(
                "the user of the {} may not discover all services; grant it the role root",
                self.name
            )));
        }
        Ok(registry)
    }

    /// The current revisions of all policies, deletions included; none for a server without policies.
    pub(super) async fn policies(&self, contents: bool) -> Result<Vec<PolicyRevision>, Stop> {
        let mut client = PoliciesClient::new(self.channel.clone());
        let mut all: Vec<PolicyRevision> = Vec::new();
        loop {
            let request = ListPoliciesRequest {
                namespace: "*".to_owned(),
                limit: u32::MAX,
                after: all.last().and_then(|last| last.service.clone()),
                contents,
                deleted: true,
            };
            let page = self.call_if_known(client.list_policies(request)).await?;
            let page = page.unwrap_or_default();
            all.extend(page.policies);
            if !page.more {
                return Ok(all);
            }
        }
    }

    /// `false` also if the server does not say.
    pub(super) async fn has_authentication(&self) -> bool {
        let mut client = AuthClient::new(self.channel.clone());
        let status = self
            .try_call(client.auth_status(AuthStatusRequest {}))
            .await;
        status.is_ok_and(|status| status.enabled)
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
