//! etcd's v2 HTTP API, behind `--enable-v2`.
//!
//! - `keys`: the handler of `/v2/keys`; `form`: its parameters; `json`: its documents;
//! - `cluster`: members and statistics; `error`: etcd's two kinds of error responses.

mod cluster;
mod error;
mod form;
mod json;
mod keys;

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, put};
use http::HeaderValue;
use quorate_server_api::caller::Calling;
use quorate_server_api::http::{BrowserPolicy, basic, for_browsers};
use quorate_server_base::service_error::ServiceError;
use quorate_server_service::V2Service;
use tonic::service::Routes;

/// Adds the paths below `/v2` to the routes of a listener.
pub(crate) fn add(v2: V2Service, browsers: &Arc<BrowserPolicy>, routes: Routes) -> Routes {
    let keys = get(keys::handle)
        .put(keys::handle)
        .post(keys::handle)
        .delete(keys::handle);
    let members = get(cluster::list).post(cluster::add);
    let changes = put(cluster::update).delete(cluster::remove);
    let admitted = from_fn_with_state(v2.clone(), admit);
    let paths = [
        ("/v2/keys", keys.clone()),
        ("/v2/keys/", keys.clone()),
        ("/v2/keys/{*key}", keys),
        ("/v2/members", members.clone()),
        ("/v2/members/", members),
        ("/v2/members/leader", get(cluster::leader)),
        ("/v2/members/{id}", changes),
        ("/v2/machines", get(cluster::machines)),
        ("/v2/stats/self", get(cluster::own_stats)),
        ("/v2/stats/leader", get(cluster::leader_stats)),
        ("/v2/stats/store", get(cluster::store_stats)),
    ];
    let router = paths
        .into_iter()
        .fold(Router::new(), |router, (path, handlers)| {
            router.route(path, handlers.route_layer(admitted.clone()))
        });
    let router = for_browsers(router.with_state(v2), browsers);
    routes.into_axum_router().merge(router).into()
}

/// Rejects an unauthenticated caller before the body is read, and passes a known caller on as an
/// extension.
async fn admit(
    State(v2): State<V2Service>,
    Calling(caller): Calling,
    mut request: Request,
    next: Next,
) -> Response {
    let (login, is_read) = (basic(request.headers()), request.method().is_safe());
    let known = match v2.require_writable() {
        Err(status) if !is_read => Err(status),
        _ => v2.identify(&caller, login).await,
    };
    let mut response = match known {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(status) if request.uri().path().split('/').nth(2) == Some("keys") => {
            error::KeyError::from(status).into_response()
        }
        Err(status) => error::ClusterError::from(status).into_response(),
    };
    if let Ok(id) = HeaderValue::try_from(format!("{:x}", v2.cluster_id())) {
        response.headers_mut().insert("x-etcd-cluster-id", id);
    }
    response
}

/// Reads a request's body, of at most `limit` bytes.
async fn read_body(body: Body, limit: usize) -> Result<Bytes, ServiceError> {
    axum::body::to_bytes(body, limit).await.map_err(|error| {
        ServiceError::invalid_argument(format!(
            "cannot read the request body, which may have up to {limit} bytes: {error}"
        ))
    })
}
