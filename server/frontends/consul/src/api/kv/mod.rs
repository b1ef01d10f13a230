//! Consul's keys, sessions and transactions.
//!
//! - `keys`, `sessions`, `txn`: the handlers; `exchange`: the parts of requests and responses that they share;
//! - `wire`: the documents, IDs and paths, without I/O.

mod exchange;
mod keys;
mod sessions;
mod txn;
mod wire;

use axum::Router;
use axum::middleware::map_request;
use axum::routing::{get, put};

use crate::api::Api;

pub(super) fn routes() -> Router<Api> {
    let key = get(keys::read).put(keys::write).delete(keys::delete);
    Router::new()
        .route("/v1/kv/", key.clone())
        .route("/v1/kv/{*key}", key)
        .route_layer(map_request(keys::redirect))
        .route("/v1/txn", put(txn::run))
        .route("/v1/session/create", put(sessions::create))
        .route("/v1/session/destroy/{id}", put(sessions::destroy))
        .route("/v1/session/renew/{id}", put(sessions::renew))
        .route("/v1/session/info/{id}", get(sessions::info))
        .route("/v1/session/node/{node}", get(sessions::list))
        .route("/v1/session/list", get(sessions::list))
}
