//! Passes a request on to the upstream's client port, with the client's own credentials.

use std::sync::Arc;

use http::{HeaderValue, Request, Response, Version};
use quorate_server_api::caller::FORWARDED_BY_EDGE;
use quorate_server_api::request_body::RequestBody;
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt as _;

use crate::node::EdgeNode;
use crate::node::link::Link;

pub(crate) struct Forwarder {
    link: Arc<Link>,
    is_supported: bool,
}

impl Forwarder {
    pub(crate) fn new(node: &EdgeNode, port: Option<&'static str>) -> Self {
        Self {
            link: Arc::clone(&node.link),
            is_supported: port.is_none() && !node.is_read_only,
        }
    }

    pub(crate) async fn forward(&self, mut request: Request<RequestBody>) -> Response<Body> {
        let connection = match self.link.await_connection().await {
            Ok(connection) if self.is_supported => connection,
            Ok(_) => return Status::unimplemented("").into_http(),
            Err(error) => return Status::from(error).into_http(),
        };
        *request.version_mut() = Version::HTTP_2;
        for name in [FORWARDED_BY_EDGE, "forwarded"] {
            request
                .headers_mut()
                .insert(name, HeaderValue::from_static("for=unknown"));
        }
        let response = connection
            .channel
            .clone()
            .oneshot(request.map(Body::new))
            .await;
        response.unwrap_or_else(|error| Status::unavailable(error.to_string()).into_http())
    }
}
