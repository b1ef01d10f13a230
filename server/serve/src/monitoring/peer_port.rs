//! etcd's HTTP endpoints on the peer port. They reveal no more than the RPC `Peer/Identify`.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use http::{HeaderValue, Method, StatusCode, Version, header};
use quorate_server_api::{BrowserPolicy, Origins};
use quorate_server_node::member::Member;
use tonic::service::Routes;

use super::info;

const PATHS: [&str; 2] = ["/version", "/members"];

/// Adds the endpoints to the peer port's gRPC routes.
pub(crate) fn with_http(grpc: Routes, member: &Member, host_whitelist: &[String]) -> Routes {
    let urls = &member.options().peer_urls;
    let browsers = Arc::new(BrowserPolicy::new(Origins::new([]), host_whitelist, urls));
    let [version_path, members_path] = PATHS;
    let http = Router::new()
        .route(version_path, get(info::version))
        .route(members_path, get(info::members))
        .with_state(member.clone());
    let routes = grpc.into_axum_router().merge(http);
    routes
        .layer(middleware::from_fn_with_state(browsers, guard))
        .into()
}

/// Keeps the RPCs from HTTP/1, in which any web page could make a browser post to them.
async fn guard(
    State(browsers): State<Arc<BrowserPolicy>>,
    request: Request,
    next: Next,
) -> Response {
    let is_http2 = request.version() == Version::HTTP_2;
    let is_rpc = is_http2 && request.method() == Method::POST;
    let mut response = if request.headers().contains_key(header::ORIGIN) {
        let text = "the peer port does not serve web pages' requests\n";
        (StatusCode::FORBIDDEN, text).into_response()
    } else if is_rpc {
        next.run(request).await
    } else if let Some(rejection) = browsers.rejection(&request) {
        rejection.into_response()
    } else if PATHS.contains(&request.uri().path()) {
        next.run(request).await
    } else {
        let text = "this is the server's peer port; connect to its client port (2379 by default)\n";
        (StatusCode::NOT_FOUND, text).into_response()
    };
    if !is_http2 {
        // The connection has one of the members' places.
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    response
}
