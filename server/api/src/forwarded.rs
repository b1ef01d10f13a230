//! The headers that an edge node adds to the requests that it forwards, and how a member reads them.

use std::net::IpAddr;

use axum::response::IntoResponse as _;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderMap, Response};
use quorate_server_base::service_error::{ServiceError, from_code, nothing_done};
use quorate_types::ErrorCode;
use tonic::Status;
use tonic::body::Body;

use crate::Router;
use crate::caller::FORWARDED_BY_EDGE;
use crate::http::error::HttpError;

/// The `forwarding_key` of the edge node whose id is in [`FORWARDED_BY_EDGE`]. The next four headers count only with it.
pub const KEY: &str = "quorate-edge-key";
/// The client's IP address. Absent if the request stands for several clients.
pub const SOURCE: &str = "quorate-edge-source";
/// Present if the client uses TLS.
pub const TLS: &str = "quorate-edge-tls";
/// Present if the request's host is a name of the edge node.
pub const KNOWN_HOST: &str = "quorate-edge-known-host";
/// The name of the front end's port that has received the request. Absent for the client port.
pub const PORT: &str = "quorate-edge-port";
/// Present if the request must not write.
pub const READ_ONLY: &str = "quorate-edge-read-only";

/// Present in a request that the edge node itself makes, as its host's agent.
pub const AGENT: &str = "quorate-edge-agent";

/// An edge node's way to its member, for a front end that forwards some requests itself.
pub trait Upstream: Send + Sync {
    /// A text that differs for each connection to a member. `None` while the edge node has none.
    fn connection(&self) -> Option<String>;

    /// Replaces the headers above with those of the current request's client.
    fn describe_client(&self, head: &mut Parts);

    /// Sends a request. After an error, a write may have been applied.
    fn send(
        &self,
        head: Parts,
        body: bytes::Bytes,
    ) -> BoxFuture<'_, Result<Response<Body>, ServiceError>>;
}

/// A request's client, as the forwarding edge node describes it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Forwarded {
    pub(crate) source: Option<IpAddr>,
    /// Whether `source` is another host than the edge node's.
    pub(crate) is_remote: bool,
    pub(crate) is_tls: bool,
    pub(crate) is_known_host: bool,
}

impl Forwarded {
    /// `edge` is the address of the edge node's connection.
    pub(crate) fn read(headers: &HeaderMap, edge: Option<IpAddr>) -> Self {
        let given = text(headers, SOURCE).and_then(|source| source.parse::<IpAddr>().ok());
        let source = given.map(|given| given.to_canonical()).and_then(|given| {
            if given.is_loopback() {
                edge
            } else {
                Some(given)
            }
        });
        Self {
            source,
            is_remote: source != edge,
            is_tls: headers.contains_key(TLS),
            is_known_host: headers.contains_key(KNOWN_HOST),
        }
    }
}

/// Tells whether an edge node with this id and this key is connected.
pub type HasKey = Box<dyn Fn(u64, &str) -> bool + Send + Sync>;

/// A member's routes for forwarded requests.
pub(crate) struct Destinations {
    pub(crate) has_key: HasKey,
    pub(crate) client: Router,
    pub(crate) ports: Vec<(&'static str, Router)>,
}

impl Destinations {
    pub(crate) fn find(&self, headers: &HeaderMap) -> Result<&Router, ServiceError> {
        let id = text(headers, FORWARDED_BY_EDGE).and_then(|id| id.parse().ok());
        let both = id.zip(text(headers, KEY));
        if !both.is_some_and(|(id, key)| (self.has_key)(id, key)) {
            let why = "the edge node is not connected to this member; try again";
            return Err(nothing_done(from_code(ErrorCode::Unavailable, why)));
        }
        let Some(port) = text(headers, PORT) else {
            return Ok(&self.client);
        };
        let found = self.ports.iter().find(|(name, _)| *name == port);
        found.map(|(_, router)| router).ok_or_else(|| {
            let why = "the edge node does not serve this path, and its member lacks this front end";
            from_code(ErrorCode::NotFound, why)
        })
    }
}

pub(crate) fn rejection(headers: &HeaderMap, error: ServiceError) -> Response<Body> {
    match crate::http::is_grpc(headers) {
        true => Status::from(error).into_http(),
        false => HttpError::from(error).into_response().map(Body::new),
    }
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
