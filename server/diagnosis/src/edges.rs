//! An edge node as `quorate status` and `GET /v1/cluster/edges` show it.

use quorate_proto::v1::EdgeNode;
use serde::Serialize;
use utoipa::ToSchema;

/// An edge node, as it describes itself.
#[derive(Debug, Serialize, ToSchema)]
pub struct ListedEdgeNode {
    /// Hexadecimal, and new at each start.
    pub id: String,
    /// Not necessarily unique.
    pub name: String,
    #[schema(required)]
    zone: Option<String>,
    /// Its release of Quorate.
    version: String,
    /// Where clients reach it, as `host:port`.
    addresses: Vec<String>,
    /// It rejects the writes that it would forward.
    read_only: bool,
    /// The members send SDK clients to it.
    takes_clients: bool,
    /// The name of the member that it is connected to.
    upstream: String,
    /// For how long it has been connected to that member.
    connected_ms: u64,
    /// The connected clients.
    sessions: u32,
    /// Its clients' instances, and those of the services that they subscribe to.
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
