//! `quorate.v1.Quotas` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::quotas_server::{Quotas, QuotasServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> QuotasServer<impl Quotas> {
    QuotasServer::new(Grpc(service))
}

handlers! {
    Quotas {
        list_quotas(v1::ListQuotasRequest) -> v1::ListQuotasResponse, read if always;
        set_quota(v1::SetQuotaRequest) -> v1::SetQuotaResponse;
        delete_quota(v1::DeleteQuotaRequest) -> v1::Quota;
    }
}
