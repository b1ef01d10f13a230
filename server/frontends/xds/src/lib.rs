//! The control plane of Envoy and proxyless gRPC, on the client port. `quorate_xds` has the messages and translations.
//!
//! - `grpc`: discovery and load reports; `http`: the list of clients; `service`: their operations;
//! - `gateways`: gateway documents; `gaps`: what `quorate policy explain` says about xDS clients; `metrics`.

mod gaps;
mod gateways;
mod grpc;
mod http;
mod methods;
mod metrics;
mod service;

use quorate_server_api::{FrontEnd, Host, Methods, WriteMetrics};
use quorate_server_base::extensions::Extensions;
use quorate_server_base::failure::Failure;

use self::service::XdsService;

/// The xDS front end.
pub struct Xds;

impl FrontEnd for Xds {
    fn local_requests(&self) -> quorate_server_api::IsLocal {
        |_, path| path.starts_with("/envoy.service.") || path == "/v1/xds/clients"
    }

    fn methods(&self) -> Methods {
        methods::METHODS
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        Some(metrics::write)
    }

    fn extend(&self, extensions: &mut Extensions) {
        extensions.explain.push(gaps::steps);
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        let xds = XdsService::new(host.service.clone(), &host.server);
        let gateways = gateways::server(host.service.clone(), host.server.clone());
        grpc::add(&xds, &mut host.router);
        host.add_routes(|routes| routes.add_service(gateways));
        host.http.add(http::groups, &xds);
        Ok(())
    }
}
