//! `quorate.v1.Traffic` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::traffic_server::{Traffic, TrafficServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> TrafficServer<impl Traffic> {
    TrafficServer::new(Grpc(service))
}

handlers! {
    Traffic {
        query(v1::TrafficQuery) -> v1::TrafficResponse, read if always;
    }
}
