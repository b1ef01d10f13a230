//! `quorate.v1.RegistryAdmin` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::registry_admin_server::{RegistryAdmin, RegistryAdminServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> RegistryAdminServer<impl RegistryAdmin> {
    RegistryAdminServer::new(Grpc(service))
}

handlers! {
    RegistryAdmin {
        slots(v1::SlotsRequest) -> v1::SlotsResponse, read if always;
        change_slots(v1::ChangeSlotsRequest) -> v1::SlotsResponse;
        cluster_version(v1::ClusterVersionRequest) -> v1::ClusterVersionResponse;
        hold_cluster_version(v1::HoldClusterVersionRequest) -> v1::ClusterVersionResponse;
        cluster_status(v1::ClusterStatusRequest) -> v1::ClusterStatusResponse;
        decide(v1::Decision) -> v1::Decided;
        decisions(v1::DecisionsRequest) -> v1::DecisionsResponse, read if always;
    }
}
