//! The connection to one server, and which way a request takes on it: together with others, or by itself.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use prost::Message;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, LeaseGrantRequest, LeaseGrantResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse,
    ResponseHeader, TxnRequest, TxnResponse, request_op,
};
use quorate_proto::v1::queues_client::QueuesClient;
use quorate_proto::v1::{QueueChange, QueueOutcome, call_answer, call_request};
use tonic::{Response, Status};

use super::call::{MAX_ANSWER, timed};
use super::channel::Channel;
use super::cluster::{Cluster, HasHeader, or_without_keys, revision_request};
use super::leader_check::LeaderCheck;
use super::multiplex::{LARGEST_CALL, Multiplex};
use super::silence::Awaiting;

/// An answer that may have more keys than this would hold up those behind it.
const FEW_KEYS: i64 = 16;

/// One HTTP/2 connection, made whenever it is needed.
#[derive(Debug)]
pub(crate) struct Connection {
    channel: Channel,
    multiplex: Multiplex,
    cluster: Arc<Cluster>,
    leader_check: LeaderCheck,
}

impl Connection {
    pub(super) fn new(channel: Channel, cluster: Arc<Cluster>) -> Self {
        Self {
            channel,
            multiplex: Multiplex::new(),
            cluster,
            leader_check: LeaderCheck::default(),
        }
    }

    /// For any call or stream of gRPC's.
    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// See [`Channel::awaiting`].
    pub(super) fn awaiting(&self) -> Awaiting {
        self.channel.awaiting()
    }

    /// Whether the server has a leader; `None` if that cannot be found out.
    pub(crate) async fn has_leader(&self) -> Option<bool> {
        self.leader_check.has_leader(self.channel()).await
    }

    /// A header with the cluster's current revision.
    pub(crate) async fn read_revision(
        &self,
        time: Duration,
    ) -> Result<Response<ResponseHeader>, Status> {
        let baseline = self.cluster.known();
        let read = self.send(&revision_request(), time).await;
        let header = or_without_keys(read, self.channel()).await?;
        self.cluster.observe(baseline, Some(&header), true);
        Ok(Response::new(header))
    }

    /// Sends a request, and tells the server that its answer is awaited for this time.
    pub(crate) async fn send<R: Request>(
        &self,
        request: &R,
        time: Duration,
    ) -> Result<Response<R::Answer>, Status> {
        let baseline = self.cluster.known();
        let response = if request.is_small()
            && let Some(answer) = self
                .multiplex
                .call(&self.channel, request.to_call(), time)
                .await
        {
            Response::new(R::answer(answer?)?)
        } else {
            request.by_itself(self.channel(), time).await?
        };
        let linearizable = request.access() >= Access::Read;
        let header = response.get_ref().header();
        self.cluster.observe(baseline, header, linearizable);
        Ok(response)
    }
}

/// What a request does to the keys. All but a stale read are linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    StaleRead,
    Read,
    Write,
}

/// A request of etcd's that can go either way.
pub(crate) trait Request: Sync {
    type Answer: HasHeader;

    fn access(&self) -> Access;
    /// Whether it is, and its answer.
    fn is_small(&self) -> bool;
    fn to_call(&self) -> call_request::Body;
    fn answer(body: call_answer::Body) -> Result<Self::Answer, Status>;
    fn by_itself(
        &self,
        channel: Channel,
        time: Duration,
    ) -> BoxFuture<'static, Result<Response<Self::Answer>, Status>>;
}

macro_rules! requests {
    ($($variant:ident($request:ty) -> $answer:ty, $client:ident::$method:ident, $access:expr $(, if $few:ident)?;)*) => {$(
        impl Request for $request {
            type Answer = $answer;

            fn access(&self) -> Access {
                let access: fn(&Self) -> Access = $access;
                access(self)
            }

            fn is_small(&self) -> bool {
                self.encoded_len() <= LARGEST_CALL $(&& $few(self))?
            }

            fn to_call(&self) -> call_request::Body {
                call_request::Body::$variant(self.clone())
            }

            fn answer(body: call_answer::Body) -> Result<$answer, Status> {
                match body {
                    call_answer::Body::$variant(answer) => Ok(answer),
                    _ => Err(Status::internal("the server returned an unexpected response type")),
                }
            }

            fn by_itself(
                &self,
                channel: Channel,
                time: Duration,
            ) -> BoxFuture<'static, Result<Response<$answer>, Status>> {
                let request = timed(self.clone(), time);
                let mut client = $client::new(channel).max_decoding_message_size(MAX_ANSWER);
                Box::pin(async move { client.$method(request).await })
            }
        }
    )*};
}

requests! {
    Range(RangeRequest) -> RangeResponse, KvClient::range, range_access, if reads_few;
    Put(PutRequest) -> PutResponse, KvClient::put, |_| Access::Write;
    DeleteRange(DeleteRangeRequest) -> DeleteRangeResponse, KvClient::delete_range, |_| Access::Write, if returns_few;
    Txn(TxnRequest) -> TxnResponse, KvClient::txn, txn_access, if each_answers_few;
    LeaseGrant(LeaseGrantRequest) -> LeaseGrantResponse, LeaseClient::lease_grant, |_| Access::Read;
    LeaseRevoke(LeaseRevokeRequest) -> LeaseRevokeResponse, LeaseClient::lease_revoke, |_| Access::Write;
    Queue(QueueChange) -> QueueOutcome, QueuesClient::change_queue, |_| Access::Write;
}

fn range_access(request: &RangeRequest) -> Access {
    if request.serializable {
        Access::StaleRead
    } else {
        Access::Read
    }
}

/// etcd serves a transaction without operations as a stale read.
fn txn_access(request: &TxnRequest) -> Access {
    let operations = request.success.iter().chain(&request.failure);
    let accesses = operations.map(|operation| match &operation.request {
        Some(request_op::Request::RequestRange(range)) => range_access(range),
        Some(request_op::Request::RequestTxn(txn)) => txn_access(txn),
        _ => Access::Write,
    });
    accesses.max().unwrap_or(Access::StaleRead)
}

fn reads_few(request: &RangeRequest) -> bool {
    request.range_end.is_empty() || (1..=FEW_KEYS).contains(&request.limit)
}

fn returns_few(request: &DeleteRangeRequest) -> bool {
    request.range_end.is_empty() || !request.prev_kv
}

fn each_answers_few(request: &TxnRequest) -> bool {
    let mut operations = request.success.iter().chain(&request.failure);
    operations.all(|operation| match &operation.request {
        Some(request_op::Request::RequestRange(range)) => reads_few(range),
        Some(request_op::Request::RequestDeleteRange(delete)) => returns_few(delete),
        Some(request_op::Request::RequestPut(_)) => true,
        // Nested too deeply, it could not be read, nor the others in its message.
        Some(request_op::Request::RequestTxn(_)) | None => false,
    })
}
