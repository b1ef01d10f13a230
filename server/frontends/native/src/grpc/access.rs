//! `quorate.v1.Access` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::access_server::{Access, AccessServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> AccessServer<impl Access> {
    AccessServer::new(Grpc(service))
}

handlers! {
    Access {
        who_am_i(v1::WhoAmIRequest) -> v1::WhoAmIResponse, read if always;
        grant_service(v1::GrantServiceRequest) -> v1::GrantServiceResponse;
        revoke_service(v1::RevokeServiceRequest) -> v1::RevokeServiceResponse;
        service_rights(v1::ServiceRightsRequest) -> v1::ServiceRightsResponse, read if always;
        create_service_identity(v1::CreateServiceIdentityRequest) -> v1::CreateServiceIdentityResponse;
        external_users(v1::ExternalUsersRequest) -> v1::ExternalUsersResponse, read if always;
    }
}
