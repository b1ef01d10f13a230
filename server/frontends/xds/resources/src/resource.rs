//! An encoded xDS resource, and its types.

use prost::Message;
use prost::bytes::Bytes;

/// The types of resources, in the order in which a client needs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// SDS.
    Secret,
    /// CDS.
    Cluster,
    /// EDS.
    Endpoints,
    /// LDS.
    Listener,
    /// RDS.
    Routes,
}

impl Kind {
    /// All types, in order.
    pub const ALL: [Self; 5] = [
        Self::Secret,
        Self::Cluster,
        Self::Endpoints,
        Self::Listener,
        Self::Routes,
    ];

    /// The type URL in requests and responses.
    #[must_use]
    pub const fn type_url(self) -> &'static str {
        match self {
            Self::Secret => "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
            Self::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            Self::Endpoints => "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            Self::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
            Self::Routes => "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
        }
    }

    /// The inverse of [`type_url`](Self::type_url).
    #[must_use]
    pub fn from_type_url(url: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.type_url() == url)
    }
}

/// A named resource, encoded once for all streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// The xDS resource type.
    pub kind: Kind,
    /// Unique within the type.
    pub name: String,
    /// The encoded message.
    pub body: Bytes,
}

impl Resource {
    /// Encodes a message of the type `kind`.
    pub fn new(kind: Kind, name: impl Into<String>, message: &impl Message) -> Self {
        Self {
            kind,
            name: name.into(),
            body: message.encode_to_vec().into(),
        }
    }
}
