//! A member's side: it is the upstream of the edge nodes that connect to it, and a data node for those of all members.
//!
//! - `stream`: serves one edge node; `users`: the rights that it has through its clients;
//! - `connections`: all streams; `shares`: their limits;
//! - `relay`: the registry's requests from and to edge nodes; `status`: what all are told about the cluster;
//! - `governance`: their clients' reports, and the decisions for them; `agent`: their hosts' checks.

mod agent;
mod connections;
mod forwarding;
mod governance;
mod relay;
mod shares;
mod status;
mod stream;
mod users;

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::v1::edges_server::{Edges, EdgesServer};
use quorate_proto::v1::{
    ClusterIdentity, DescribeClusterRequest, EdgeList, EdgeMessage, ListEdgesRequest,
    UpstreamStatus,
};
use quorate_registry::Registry;
use quorate_server_api::caller;
use quorate_server_api::grpc_stream::{Placeholder, respond};
use quorate_server_base::service_error::denied;
use quorate_server_node::auth::Auth;
use quorate_server_node::member::Member;
use quorate_server_service::list_edges;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};

use self::connections::Connections;
use self::relay::Replicators;
use self::shares::{Pool, Queues};
use self::stream::Connection;

/// Maximum size of a message from an edge node. The registry's requests are about 1 MiB at most.
const MAX_MESSAGE_BYTES: usize = 8 << 20;
/// Maximum total size of all edge nodes' requests in flight and unsent responses.
const MAX_BUFFERED_BYTES: usize = 512 << 20;
/// Maximum total size of all edge nodes' lists of subscribers.
const MAX_SUBSCRIBER_BYTES: usize = 128 << 20;

/// A member's service for edge nodes; cheap to clone.
#[derive(Clone)]
pub struct Upstream(Arc<Inner>);

struct Inner {
    member: Member,
    registry: Registry,
    auth: Auth,
    connections: Mutex<Connections>,
    /// The limit on edge nodes' streams. One connection can carry many.
    streams: Pool,
    buffered: Pool,
    subscribers: Pool,
    probes: Pool,
    queues: Queues,
    replicators: Replicators,
    /// Kept current only while it has receivers.
    status: watch::Sender<UpstreamStatus>,
    background: Handle,
}

impl Upstream {
    /// Call it on the background runtime.
    pub fn new(member: Member, registry: Registry, auth: Auth, max_streams: usize) -> Self {
        let inner = Arc::new(Inner {
            member,
            registry,
            auth,
            connections: Mutex::default(),
            streams: Pool::new(max_streams),
            buffered: Pool::new(MAX_BUFFERED_BYTES),
            subscribers: Pool::new(MAX_SUBSCRIBER_BYTES),
            probes: Pool::new(agent::MAX_PROBES),
            queues: Queues::default(),
            replicators: Replicators::default(),
            status: watch::Sender::default(),
            background: Handle::current(),
        });
        inner
            .member
            .traffic()
            .set_edges(Arc::<Inner>::downgrade(&inner));
        Self(inner)
    }

    /// The background task, which runs until it is dropped.
    pub async fn run(self) {
        let port = self.0.member.options().tls.client.clone();
        let certificates = self.0.auth.verify_certificates_as(port);
        tokio::join!(
            self.publish_status(),
            self.expire_replicators(),
            certificates
        );
    }

    pub fn server(&self) -> EdgesServer<Self> {
        EdgesServer::new(self.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    fn connections(&self) -> Vec<Arc<Connection>> {
        self.0.connections.lock().values().cloned().collect()
    }
}

#[tonic::async_trait]
impl Edges for Upstream {
    type AttachStream = Placeholder<EdgeMessage>;

    async fn attach(
        &self,
        request: Request<Streaming<EdgeMessage>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let (caller, messages) = caller::split(request);
        Ok(respond(
            Box::pin(self.accept(caller, messages)).await?,
            None,
        ))
    }

    async fn describe_cluster(
        &self,
        _: Request<DescribeClusterRequest>,
    ) -> Result<Response<ClusterIdentity>, Status> {
        let mut response = Response::new(self.identity());
        quorate_server_api::probes::advise(response.metadata_mut());
        Ok(response)
    }

    async fn list(&self, request: Request<ListEdgesRequest>) -> Result<Response<EdgeList>, Status> {
        let (caller, _) = caller::split(request);
        let Inner { member, auth, .. } = &*self.0;
        auth.require_user(&caller.credentials).map_err(denied)?;
        let mut list = list_edges(member, self).await;
        list.agents.clear();
        Ok(Response::new(list))
    }
}
