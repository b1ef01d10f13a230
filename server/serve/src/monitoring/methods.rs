//! The labels of the monitoring endpoints in the metrics.

use quorate_server_api::Methods;

pub(crate) const METHODS: Methods = Methods {
    rpcs: &["grpc.health.v1.Health/Check", "grpc.health.v1.Health/Watch"],
    streams: &[("grpc.health.v1.Health/Watch", "server_stream")],
    routes: &[
        "GET /v1/openapi.json",
        "GET /metrics",
        "GET /health",
        "GET /livez",
        "GET /readyz",
        "GET /readyz/registry",
        "GET /livez/{check}",
        "GET /readyz/{check}",
        "GET /version",
        "GET /debug/vars",
    ],
    transcoded: None,
};
