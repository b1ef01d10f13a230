//! An edge node as `quorate status` and `GET /v1/cluster/edges` show it.

use quorate_proto::v1::EdgeNode;
use serde::Serialize;
use utoipa::ToSchema;

/// An edge node, as it describes itself.
#[derive(Debug, Serialize, ToSchema)]
pub struct ListedEdgeNode {
    /// The node's ID in hexadecimal, which is new at each start.
    pub id: String,
    /// The node's name, which need not be unique.
    pub name: String,
    #[schema(required)]
    zone: Option<String>,
    /// The node's Quorate release.
    version: String,
    /// Where clients reach it, as `host:port`.
    addresses: Vec<String>,
    /// Whether the node rejects writes instead of forwarding them.
    read_only: bool,
    /// The members send SDK clients to it.
    takes_clients: bool,
    /// The name of the member that it is connected to.
    upstream: String,
    /// For how long it has been connected to that member.
    connected_ms: u64,
    /// The connected clients.
    sessions: u32,
    /// The number of instances that its clients have registered or subscribe to.
    instances: u64,
}

impl ListedEdgeNode {
    pub fn new(edge: &EdgeNode) -> Self {
        Self {
            id: format!("{:016x}", edge.id),
            name: edge.name.clone(),
            zone: Some(edge.zone.clone()).filter(|zone| !zone.is_empty()),
            version: edge.version.clone(),
            addresses: edge.addresses.clone(),
            read_only: edge.is_read_only,
            takes_clients: edge.takes_referrals,
            upstream: edge.upstream.clone(),
            connected_ms: edge.connected_ms,
            sessions: edge.sessions,
            instances: edge.instances,
        }
    }
}
