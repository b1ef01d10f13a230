//! The labels of this front end's requests in the metrics.

use quorate_server_api::Methods;

pub(crate) const METHODS: Methods = Methods {
    rpcs: &[
        "envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
        "envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources",
        "envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats",
    ],
    streams: &[],
    routes: &["GET /v1/xds/clients"],
    transcoded: None,
};
