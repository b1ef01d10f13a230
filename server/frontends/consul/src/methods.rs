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
        "GET /v1/status/leader",
        "GET /v1/agent/{*query}",
        "PUT /v1/agent/service/{*change}",
        "PUT /v1/agent/check/{*update}",
    ],
    transcoded: None,
};
