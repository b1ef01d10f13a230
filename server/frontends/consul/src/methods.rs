//! The labels of this front end's requests in the metrics.

use quorate_server_api::Methods;

pub(crate) const METHODS: Methods = Methods {
    rpcs: &[],
    streams: &[],
    routes: &[
        "GET /v1/health/service/{*service}?index",
        "GET /v1/health/service/{*service}",
        "GET /v1/health/{*query}",
        "GET /v1/catalog/{*query}",
        "PUT /v1/catalog/{*change}",
        "GET /v1/status/leader",
        "GET /v1/status/peers",
        "PUT /v1/agent/maintenance",
        "GET /v1/agent/{*query}",
        "PUT /v1/agent/service/{*change}",
        "PUT /v1/agent/check/{*update}",
        "GET /v1/kv/{*key}?index",
        "GET /v1/kv/{*key}",
        "PUT /v1/kv/{*key}",
        "DELETE /v1/kv/{*key}",
        "PUT /v1/txn",
        "GET /v1/session/{*query}?index",
        "GET /v1/session/{*query}",
        "PUT /v1/session/{*change}",
    ],
    transcoded: None,
};
