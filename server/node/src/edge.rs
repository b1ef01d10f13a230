//! What the service and the members' peer port need to know of edge nodes. The rest is in `quorate-server-edge`.

use futures::future::BoxFuture;
use quorate_proto::v1::{EdgeList, RegistryAnswer, RegistryDetour, UpstreamStatus};
use quorate_store::Catalog;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::member::traffic::Traffic;
use crate::quotas::Quotas;

/// What an edge node has in the place of a [`Member`](crate::member::Member); cheap to clone.
#[derive(Clone)]
pub struct Edge {
    /// Its partial copy.
    pub catalog: watch::Receiver<Catalog>,
    /// The last one, which has no leader while the edge node is cut off.
    pub status: watch::Receiver<UpstreamStatus>,
    pub traffic: Traffic,
    pub quotas: Quotas,
    pub stopping: CancellationToken,
}

/// A member's responses to other members' requests about edge nodes.
pub trait EdgeRelay: Send + Sync {
    /// Handles a request from or to an edge node, which the member `via` has sent. `None` without a response.
    fn relay(&self, via: u64, detour: RegistryDetour)
    -> BoxFuture<'static, Option<RegistryAnswer>>;

    /// Those that are connected to this member.
    fn list(&self) -> EdgeList;
}
