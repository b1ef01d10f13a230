//! The edge node types that the service and the peer port use. The rest is in `quorate-server-edge`.

pub mod documents;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use quorate_proto::v1::{
    EdgeList, FleetEjections, FleetQuotas, RegistryAnswer, RegistryDetour, TrafficSubscribers,
    UpstreamStatus, edge_request, edge_response,
};
use quorate_store::Catalog;
use quorate_types::ServiceKey;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::member::traffic::Traffic;
use crate::quotas::Quotas;

/// An edge node's state, the counterpart of a [`Member`](crate::member::Member); cheap to clone.
#[derive(Clone)]
pub struct Edge {
    /// The edge node's partial copy of the catalog.
    pub catalog: watch::Receiver<Catalog>,
    /// The upstream member's last status, which has no leader while the edge node is cut off.
    pub status: watch::Receiver<UpstreamStatus>,
    pub traffic: Traffic,
    pub quotas: Quotas,
    pub documents: Arc<documents::Copies>,
    pub agent: Arc<crate::agent::Agent>,
    pub stopping: CancellationToken,
}

/// A member's responses to other members' requests about edge nodes.
pub trait EdgeRelay: Send + Sync {
    /// Handles a request from or to an edge node, which the member `via` has sent. `None` without a response.
    fn relay(&self, via: u64, detour: RegistryDetour)
    -> BoxFuture<'static, Option<RegistryAnswer>>;

    /// The edge nodes that are connected to this member.
    fn list(&self) -> EdgeList;
}

/// The edge nodes that are connected to a member, as its governance needs them. No method waits for an edge node.
pub trait ConnectedEdges: crate::agent::ConnectedAgents + Send + Sync {
    fn count(&self) -> usize;

    /// The subscriptions of the edge nodes' clients, as last reported.
    fn subscribers(&self) -> Vec<TrafficSubscribers>;

    /// Sends a service's ejections to those that may see them, in the place of unsent ones.
    fn send_ejections(&self, service: &ServiceKey, list: &FleetEjections);

    /// Sends a session its shares, in the place of unsent ones. False if the session is known to have ended.
    fn send_shares(
        &self,
        edge: u64,
        session: u64,
        service: &ServiceKey,
        shares: FleetQuotas,
    ) -> bool;

    /// Sends each a request, which is built for its id.
    fn call_all(
        &self,
        request: &dyn Fn(u64) -> edge_request::Body,
        timeout: Duration,
    ) -> BoxFuture<'static, Vec<EdgeReply>>;
}

/// One edge node's part of [`ConnectedEdges::call_all`].
pub struct EdgeReply {
    pub id: u64,
    pub name: String,
    /// `None` without a valid response in time.
    pub response: Option<edge_response::Body>,
}
