//! The gRPC services of `quorate.v1` that clients use.

pub(super) mod calls;
mod registry;
mod services;

use quorate_proto::v1;
use quorate_server_service::Service;
use tonic::service::Routes;

/// Enough for any certificate or signing request.
const MAX_CERTIFICATE_REQUEST_BYTES: usize = 64 << 10;
/// An export's stream needs no user, so its requests must be small.
const MAX_LINK_REQUEST_BYTES: usize = 512 << 10;

/// The handler of the services that [`Service`] serves.
struct Grpc(Service);

/// Adds all services but `Calls`.
pub(crate) fn add(service: &Service, routes: Routes) -> Routes {
    let grpc = || Grpc(service.clone());
    let certificates = v1::certificates_server::CertificatesServer::new(grpc());
    let configs = v1::configs_server::ConfigsServer::new(grpc());
    let links = v1::links_server::LinksServer::new(grpc());
    routes
        .add_service(registry::server(service.registry().clone()))
        .add_service(v1::access_server::AccessServer::new(grpc()))
        .add_service(certificates.max_decoding_message_size(MAX_CERTIFICATE_REQUEST_BYTES))
        .add_service(configs.max_decoding_message_size(quorate_documents::MAX_REQUEST_BYTES))
        .add_service(v1::holders_server::HoldersServer::new(grpc()))
        .add_service(links.max_decoding_message_size(MAX_LINK_REQUEST_BYTES))
        .add_service(v1::policies_server::PoliciesServer::new(grpc()))
        .add_service(v1::queues_server::QueuesServer::new(grpc()))
        .add_service(v1::quotas_server::QuotasServer::new(grpc()))
        .add_service(v1::rollouts_server::RolloutsServer::new(grpc()))
        .add_service(v1::alerts_server::AlertsServer::new(grpc()))
        .add_service(v1::standby_server::StandbyServer::new(grpc()))
        .add_service(v1::traffic_server::TrafficServer::new(grpc()))
        .add_service(v1::registry_admin_server::RegistryAdminServer::new(grpc()))
}
