//! etcd's JSON gateway: its RPCs as `POST /v3/...`, or over a WebSocket.
//!
//! A request is transcoded to a gRPC request and given, in this process, to the service that gRPC clients reach. So the
//! gateway has no handlers of its own, and every check, limit and budget applies to it.
//!
//! - `requests`: JSON bodies to gRPC messages; `responses`: the way back; `errors`: etcd's error bodies and statuses;
//! - `websocket`: the same calls with a message for each line.

mod errors;
mod requests;
mod responses;
mod websocket;

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method, Request, Response, Uri};
use quorate_gateway::Route;
use quorate_server_api::http::wants_websocket;
use quorate_server_api::request_body::RequestBody;
use quorate_server_api::{BrowserPolicy, Router, caller, grpc_size, grpc_stream, grpc_timeout};
use quorate_server_base::service_error::too_late;
use quorate_server_service::Service;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, ServiceExt};

use self::responses::Messages;

/// Serves the paths below `/v3/` and `/v3beta/`.
pub(super) struct Gateway {
    rpcs: Router,
    service: Service,
    browsers: Arc<BrowserPolicy>,
}

impl Gateway {
    pub(super) fn new(rpcs: Router, service: Service, browsers: Arc<BrowserPolicy>) -> Arc<Self> {
        Arc::new(Self {
            rpcs,
            service,
            browsers,
        })
    }

    pub(super) fn handle(
        self: Arc<Self>,
        request: Request<RequestBody>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        let Some(cors) = self.browsers.cors(request.headers()) else {
            return self.respond(request).map(Ok).boxed();
        };
        let gateway =
            tower::service_fn(move |request| Arc::clone(&self).respond(request).map(Ok).boxed());
        cors.layer(gateway).oneshot(request).boxed()
    }

    async fn respond(self: Arc<Self>, request: Request<RequestBody>) -> Response<Body> {
        // etcd's gateway cannot pass a certificate's user on, and rejects the request rather than run it as another.
        let sender = caller::from_headers(request.headers()).credentials;
        if sender.has_certificate() && self.service.is_auth_enabled() {
            return errors::certificate_has_a_user();
        }
        let (parts, body) = request.into_parts();
        if parts.method == Method::OPTIONS {
            return Response::default();
        }
        let response = match quorate_gateway::route(parts.uri.path()) {
            None => Err(Status::not_found("Not Found")),
            Some(route) if wants_websocket(&parts.headers) => websocket::accept(self, route, parts),
            Some(route) if parts.method == Method::POST => self.call(route, parts, body).await,
            Some(_) => Err(Status::unimplemented("Method Not Allowed")),
        };
        response.unwrap_or_else(|status| errors::unary(&status))
    }

    /// Runs one RPC. The response of a stream has a frame for each line.
    async fn call(
        &self,
        route: &'static Route,
        mut parts: Parts,
        body: RequestBody,
    ) -> Result<Response<Body>, Status> {
        let deadline = deadline(&parts.headers)?;
        let body = if route.streams_requests {
            requests::stream(route, body.without_deadline(), self.max_json_bytes())
        } else {
            requests::single(route, body, self.max_json_bytes()).await?
        };
        parts.uri = Uri::from_static(route.rpc);
        to_metadata(&mut parts.headers);
        let response = self
            .rpcs
            .route(Request::from_parts(parts, RequestBody::Local(body)));
        let Ok(response) = match deadline {
            None => response.await,
            Some(deadline) => {
                let response = tokio::time::timeout_at(deadline, response).await;
                response.unwrap_or_else(|_| Ok(tonic::Status::from(too_late()).into_http()))
            }
        };
        let response = grpc_stream::install(grpc_size::in_response(response));
        let messages = Messages::new(response, deadline);
        if route.streams_responses {
            Ok(responses::stream(route, messages).await)
        } else {
            let response = responses::single(route, messages).await;
            response.map_err(|status| errors::as_in_etcd(route, status))
        }
    }

    /// Leaves room for base64, and for encoders that escape its slashes.
    fn max_json_bytes(&self) -> usize {
        self.service.max_message_bytes().saturating_mul(2)
    }
}

/// Unlike in gRPC, `Grpc-Timeout` also ends a stream, and 0 means no limit.
fn deadline(headers: &HeaderMap) -> Result<Option<Instant>, Status> {
    let Some(value) = headers
        .get("grpc-timeout")
        .filter(|value| !value.is_empty())
    else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(value.as_bytes());
    match grpc_timeout::parse(&text) {
        Some(timeout) if timeout.is_zero() => Ok(None),
        Some(timeout) => Ok(Instant::now().checked_add(timeout)),
        None => Err(Status::invalid_argument(format!(
            "invalid grpc-timeout: {text}"
        ))),
    }
}

/// Turns each `Grpc-Metadata-NAME` header into `NAME`.
fn to_metadata(headers: &mut HeaderMap) {
    let metadata = headers.iter().filter_map(|(name, value)| {
        let name = name.as_str().strip_prefix("grpc-metadata-")?;
        Some((HeaderName::try_from(name).ok()?, value.clone()))
    });
    for (name, value) in metadata.collect::<Vec<_>>() {
        headers.append(name, value);
    }
    // Transcoded messages are never compressed.
    headers.remove("grpc-encoding");
    headers.remove("grpc-accept-encoding");
}
