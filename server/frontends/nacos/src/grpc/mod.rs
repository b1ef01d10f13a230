//! The gRPC protocol of Nacos 2 and 3. Unary requests name no client: they belong to the stream on their TCP connection.
//!
//! - `payload`: the envelope around each message's JSON; `connection`: a client's state, and the stream of its pushes;
//! - `requests`: the unary requests; `registrations`: its instances; `subscription`: the lists that one subscriber is sent.

pub(crate) mod connection;
pub(crate) mod payload;
mod registrations;
pub(crate) mod requests;
mod subscription;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64};

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use quorate_proto::codec::Protobuf;
use quorate_server_api::budget::{self, StreamKind};
use quorate_server_api::{Scope, caller, grpc_stream};
use tonic::server::Grpc;
use tonic::{Status, Streaming};

use self::connection::Connections;
use self::payload::Payload;
use crate::Api;

pub(crate) const UNARY: &str = "Request/request";
pub(crate) const STREAM: &str = "BiRequestStream/requestBiStream";
/// A document's largest content, escaped.
const MAX_REQUEST_BYTES: usize = 4 << 20;
/// The stream carries only a setup and acknowledgements.
const MAX_STREAM_REQUEST_BYTES: usize = 64 << 10;

pub(crate) static CONNECTIONS: AtomicI64 = AtomicI64::new(0);
pub(crate) static FAILURES: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Server {
    pub(crate) api: Arc<Api>,
    connections: Connections,
}

pub(crate) fn routes(api: Arc<Api>) -> Router {
    let server = Arc::new(Server {
        api,
        connections: Connections::default(),
    });
    Router::new().fallback(route).with_state(server)
}

async fn route(State(server): State<Arc<Server>>, request: Request) -> Response {
    let grpc = |max_bytes| {
        Grpc::new(Protobuf::<Payload, Payload>::default()).max_decoding_message_size(max_bytes)
    };
    let response = match request.uri().path().trim_start_matches('/') {
        UNARY => {
            let handler = tower::service_fn(|request: tonic::Request<Payload>| {
                let server = Arc::clone(&server);
                Box::pin(async move {
                    let (caller, payload) = caller::split(request);
                    let response = server.respond(Scope::connection(), caller, payload).await;
                    Ok::<_, Status>(tonic::Response::new(budget::written(response)?.send()))
                })
            });
            grpc(MAX_REQUEST_BYTES).unary(handler, request).await
        }
        STREAM => {
            let handler = tower::service_fn(|request: tonic::Request<Streaming<Payload>>| {
                let pushes = connection::serve(
                    Arc::clone(&server),
                    Scope::connection(),
                    Scope::source(),
                    request.into_inner(),
                );
                std::future::ready(Ok::<_, Status>(grpc_stream::respond(
                    pushes,
                    Some(StreamKind::Session),
                )))
            });
            Box::pin(grpc(MAX_STREAM_REQUEST_BYTES).streaming(handler, request)).await
        }
        _ => Status::unimplemented(
            "this port serves Nacos's gRPC clients; give them the port that is 1000 lower",
        )
        .into_http(),
    };
    response.map(axum::body::Body::new)
}
