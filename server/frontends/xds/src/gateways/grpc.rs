//! `quorate.gateway.v1.Gateways` over gRPC.

use quorate_server_api::{always, handlers};
use quorate_server_service::{Service, Trusted};
use quorate_xds::gateway as v1;
use quorate_xds::gateway::gateways_server::{Gateways, GatewaysServer};

use super::service::GatewayService;

struct Grpc(GatewayService);

pub(crate) fn server(service: Service, server: Trusted) -> GatewaysServer<impl Gateways> {
    GatewaysServer::new(Grpc(GatewayService { service, server }))
}

handlers! {
    Gateways {
        apply_gateway(v1::ApplyGatewayRequest) -> v1::ApplyGatewayResponse;
        delete_gateway(v1::DeleteGatewayRequest) -> v1::Gateway;
        get_gateway(v1::GetGatewayRequest) -> v1::Gateway, read if always;
        list_gateways(v1::ListGatewaysRequest) -> v1::ListGatewaysResponse, read if always;
    }
}
