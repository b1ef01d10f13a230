//! Requests and responses in one form for both protocols, and their conversions from and to the wire.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Versioned;
use crate::Kind;
use crate::proto::Any;
use crate::proto::core::Node;
use crate::proto::discovery::{
    self, DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};

/// The two variants of ADS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// A request has all names of its type, and a response of clusters or listeners has all resources.
    StateOfTheWorld,
    /// Requests and responses have only changes.
    Delta,
}

/// The subscription that a request states.
#[derive(Clone, Debug)]
pub enum Names {
    /// All names.
    All(Vec<String>),
    /// A change.
    Changed {
        /// Names to add, or to send again.
        subscribe: Vec<String>,
        /// Names to remove.
        unsubscribe: Vec<String>,
        /// The versions that the client has from an earlier stream, by name.
        known: BTreeMap<String, String>,
    },
}

/// A request of either protocol.
#[derive(Clone, Debug)]
pub struct Request {
    /// Only the first request of a stream must have it.
    pub node: Option<Node>,
    /// `None` for a type that Quorate does not serve.
    pub kind: Option<Kind>,
    /// The subscription.
    pub names: Names,
    /// The nonce of the response that this request accepts or rejects.
    pub nonce: Option<u64>,
    /// Why the client has rejected that response.
    pub error: Option<String>,
}

/// A response of either protocol.
#[derive(Clone, Debug)]
pub struct Response {
    /// The type of its resources.
    pub kind: Kind,
    /// Unique within the stream.
    pub nonce: u64,
    /// The resources.
    pub resources: Vec<Arc<Versioned>>,
    /// The names that do not exist. Only the delta protocol sends them.
    pub removed: Vec<String>,
}

impl From<DiscoveryRequest> for Request {
    fn from(request: DiscoveryRequest) -> Self {
        Self {
            node: request.node,
            kind: Kind::from_type_url(&request.type_url),
            names: Names::All(request.resource_names),
            nonce: request.response_nonce.parse().ok(),
            error: request.error_detail.map(|status| status.message),
        }
    }
}

impl From<DeltaDiscoveryRequest> for Request {
    fn from(request: DeltaDiscoveryRequest) -> Self {
        Self {
            node: request.node,
            kind: Kind::from_type_url(&request.type_url),
            names: Names::Changed {
                subscribe: request.resource_names_subscribe,
                unsubscribe: request.resource_names_unsubscribe,
                known: request.initial_resource_versions,
            },
            nonce: request.response_nonce.parse().ok(),
            error: request.error_detail.map(|status| status.message),
        }
    }
}

impl From<Response> for DiscoveryResponse {
    fn from(response: Response) -> Self {
        Self {
            version_info: version_text(combined_version(&response.resources)),
            resources: response.resources.iter().map(|one| packed(one)).collect(),
            type_url: response.kind.type_url().to_owned(),
            nonce: response.nonce.to_string(),
        }
    }
}

impl From<Response> for DeltaDiscoveryResponse {
    fn from(response: Response) -> Self {
        let resources = response.resources.iter().map(|one| discovery::Resource {
            name: one.name().to_owned(),
            version: version_text(one.version),
            resource: Some(packed(one)),
        });
        Self {
            system_version_info: version_text(combined_version(&response.resources)),
            resources: resources.collect(),
            type_url: response.kind.type_url().to_owned(),
            nonce: response.nonce.to_string(),
            removed_resources: response.removed,
        }
    }
}

/// The version of a set of resources, in any order.
pub(super) fn combined_version(resources: &[Arc<Versioned>]) -> u64 {
    let versions = resources.iter().map(|one| one.version);
    versions.fold(0, u64::wrapping_add)
}

/// `None` for the version of another control plane.
pub(super) fn parse_version(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

fn version_text(version: u64) -> String {
    format!("{version:016x}")
}

fn packed(one: &Versioned) -> Any {
    Any {
        type_url: one.resource.kind.type_url().to_owned(),
        value: one.resource.body.clone(),
    }
}
