//! Checks every key, lease and watch response for a restored or replaced cluster, and signals one.

use std::sync::Arc;

use antidote::Mutex;
use futures::{StreamExt, TryStreamExt};
use quorate_proto::etcdserverpb::cluster_client::ClusterClient;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{
    DeleteRangeResponse, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseRevokeResponse,
    LeaseTimeToLiveRequest, MemberListRequest, PutResponse, RangeRequest, RangeResponse,
    ResponseHeader, TxnResponse, WatchResponse,
};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Response, Status};

use super::channel::Channel;
use super::duplex::{Inbound, requiring_leader};
use crate::engine::cluster::{KnownCluster, Verdict};
use crate::engine::promotion::Report;

/// A response with etcd's header.
pub(crate) trait HasHeader {
    fn header(&self) -> Option<&ResponseHeader>;
}

macro_rules! has_header {
    ($($response:ty),*) => {$(
        impl HasHeader for $response {
            fn header(&self) -> Option<&ResponseHeader> {
                self.header.as_ref()
            }
        }
    )*};
}

has_header!(
    quorate_proto::v1::ConfigEvent,
    quorate_proto::v1::QueueOutcome,
    DeleteRangeResponse,
    LeaseGrantResponse,
    LeaseKeepAliveResponse,
    LeaseRevokeResponse,
    PutResponse,
    RangeResponse,
    TxnResponse,
    WatchResponse
);

/// The cluster behind a set of servers.
#[derive(Debug, Default)]
pub(crate) struct Cluster(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    known: KnownCluster,
    replaced: CancellationToken,
}

impl Cluster {
    pub(super) fn known(&self) -> KnownCluster {
        self.0.lock().known
    }

    /// Cancelled when the current cluster turns out to be restored or replaced.
    pub(super) fn replaced(&self) -> CancellationToken {
        self.0.lock().replaced.clone()
    }

    /// Signals a replacement with the same token as `other`.
    pub(super) fn share_token(&self, other: &Self) {
        let token = other.replaced();
        self.0.lock().replaced = token;
    }

    /// The client moves to this cluster.
    pub(super) fn activate(&self, report: &Report) {
        let mut state = self.0.lock();
        state.known.restart(report.cluster_id, report.revision);
        state.replaced = CancellationToken::new();
    }

    /// The client has moved to another cluster. The token stays cancelled, for callers that have yet to notice.
    pub(super) fn retire(&self) {
        self.0.lock().replaced.cancel();
    }

    /// Checks a response against what was [known](Self::known) before its request was sent.
    pub(super) fn observe(
        &self,
        baseline: KnownCluster,
        header: Option<&ResponseHeader>,
        linearizable: bool,
    ) -> Verdict {
        let Some(header) = header else {
            return Verdict::Unchanged;
        };
        let mut state = self.0.lock();
        let verdict = state.known.observe(baseline, header, linearizable);
        if verdict == Verdict::Replaced && !state.replaced.is_cancelled() {
            // Under the lock, so that the old token is cancelled before anybody has the new one.
            std::mem::take(&mut state.replaced).cancel();
            drop(state);
            tracing::warn!(
                cluster = format_args!("{:x}", header.cluster_id),
                revision = header.revision,
                previous_revision = baseline.revision,
                "the cluster was restored or replaced; watches end, and locks and leases are lost"
            );
        }
        verdict
    }

    /// Checks the responses of a new stream. If the first one is behind, it is held back until a linearizable read has
    /// shown whether the member only lags.
    pub(super) fn observe_stream<I: HasHeader + Send + 'static>(
        self: Arc<Self>,
        channel: Channel,
        responses: Inbound<I>,
    ) -> Inbound<I> {
        let baseline = self.known();
        let mut first = Some((Arc::clone(&self), channel));
        let check = move |response: I| {
            let behind = self.observe(baseline, response.header(), false) == Verdict::Behind;
            let verification = first.take().filter(|_| behind).map(|(cluster, channel)| {
                Box::pin(async move {
                    let request = requiring_leader(revision_request());
                    let read = KvClient::new(channel.clone()).range(request).await;
                    let header = or_without_keys(read, channel).await;
                    header.map(|header| cluster.observe(baseline, Some(&header), true))
                })
            });
            async move {
                match verification {
                    Some(verification) => verification.await.map(|_| response),
                    None => Ok(response),
                }
            }
        };
        responses.and_then(check).boxed()
    }
}

/// The header of the response to [`revision_request`]. If the user may not read that key, any user can get the same from
/// two calls: a linearizable member list brings the server up to date, but has no revision, and a lease query has one.
pub(super) async fn or_without_keys(
    read: Result<Response<RangeResponse>, Status>,
    channel: Channel,
) -> Result<ResponseHeader, Status> {
    let header = match read {
        Err(status) if status.code() == Code::PermissionDenied => {
            let request = requiring_leader(MemberListRequest { linearizable: true });
            ClusterClient::new(channel.clone())
                .member_list(request)
                .await?;
            let no_lease = LeaseTimeToLiveRequest::default();
            let lease = LeaseClient::new(channel).lease_time_to_live(no_lease).await;
            lease?.into_inner().header
        }
        read => read?.into_inner().header,
    };
    header.ok_or_else(|| Status::internal("the server's response has no header"))
}

/// The cheapest linearizable read, for the revision in its header.
pub(super) fn revision_request() -> RangeRequest {
    RangeRequest {
        key: vec![0],
        count_only: true,
        ..RangeRequest::default()
    }
}
