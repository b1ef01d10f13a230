//! Responds to every request of a connection with one error, in a form that gRPC clients and curl both show.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::response::IntoResponse;
use http::header::CONNECTION;
use http::{Request, StatusCode, Version};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use quorate_server_api::http::is_grpc;
use tonic::Status;

use super::connection::Connection;

/// The longest life of such a connection.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_STREAMS: u32 = 16;

/// `code` is for requests other than gRPC. With 503 the server is alive, so `/livez` passes.
pub(super) async fn reject(connection: Connection, status: Status, code: StatusCode) {
    let service = service_fn(move |request: Request<Incoming>| {
        let (code, text) = match (code, request.uri().path()) {
            (StatusCode::SERVICE_UNAVAILABLE, "/livez") => (StatusCode::OK, "ok\n".to_owned()),
            _ => (code, format!("{}\n", status.message())),
        };
        let response = if is_grpc(request.headers()) {
            status.clone().into_http::<Body>()
        } else if request.version() == Version::HTTP_2 {
            (code, text).into_response()
        } else {
            (code, [(CONNECTION, "close")], text).into_response()
        };
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http2().max_concurrent_streams(MAX_STREAMS);
    let serving = Box::pin(builder.serve_connection(TokioIo::new(connection), service));
    drop(tokio::time::timeout(REJECTION_TIMEOUT, serving).await);
}
