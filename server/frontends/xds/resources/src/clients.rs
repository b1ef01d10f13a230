//! The types in which a server reports on xDS clients to the command line: their listing, and their stages in a
//! policy's explanation.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The stage of a part of the policy that Envoy ignores or approximates.
pub const ENVOY_STAGE: &str = "xds-envoy";
/// The same for gRPC's xDS client.
pub const GRPC_STAGE: &str = "xds-grpc";
/// The same for a provider's sidecar.
pub const SIDECAR_STAGE: &str = "sidecar";
/// The stages that describe the whole policy, not the way of the call.
pub const XDS_STAGES: [&str; 3] = [ENVOY_STAGE, GRPC_STAGE, SIDECAR_STAGE];

/// The xDS clients of one member.
#[derive(Deserialize, Serialize, ToSchema)]
pub struct XdsClients {
    /// The clients, starting with those that need attention.
    pub clients: Vec<XdsClient>,
    /// How many there are without the limit.
    pub total: usize,
    /// The user may not discover every service, and sees only its own clients.
    pub filtered: bool,
}

/// One ADS stream. Each list has at most 8 entries.
#[derive(Clone, Default, Deserialize, Serialize, ToSchema)]
pub struct XdsClient {
    /// The node id of the client's bootstrap file.
    pub node: String,
    /// `grpc`, `envoy`, `gateway` or `sidecar`.
    pub kind: String,
    /// `sotw` (state of the world) or `delta`.
    pub protocol: String,
    /// The service on whose behalf it says that it calls.
    #[schema(required)]
    pub caller: Option<String>,
    /// Null while authentication is off.
    #[schema(required)]
    pub user: Option<String>,
    /// The IP address that it connects from.
    #[schema(required)]
    pub address: Option<String>,
    /// Unix time.
    pub connected_at_ms: u64,
    /// The first that applies of `rejected`, `denied`, `missing`, `waiting`, `updating` and `synced`.
    pub state: String,
    /// How many services it uses.
    pub services: usize,
    /// Resources whose latest version it has rejected.
    pub rejected: Vec<XdsRejection>,
    /// Services that its user may not discover.
    pub denied: Vec<String>,
    /// The gateway that it serves, if there is no such document.
    #[schema(required)]
    pub missing_gateway: Option<String>,
    /// Services of which this member has not had a complete view yet.
    pub waiting: Vec<String>,
    /// Instances, lanes and routes that this client cannot be given.
    pub omitted: Vec<String>,
}

/// A resource that a client has rejected.
#[derive(Clone, Deserialize, Serialize, ToSchema)]
pub struct XdsRejection {
    /// `secret`, `cluster`, `endpoints`, `listener` or `routes`.
    pub r#type: String,
    /// The resource's name; `*` for a response without a new resource.
    pub name: String,
    /// The client's error message.
    pub error: String,
}
