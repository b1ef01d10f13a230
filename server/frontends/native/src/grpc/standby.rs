//! `quorate.v1.Standby` over gRPC.

use quorate_proto::etcdserverpb::{RangeRequest, RangeResponse};
use quorate_proto::v1;
use quorate_proto::v1::standby_server::{Standby, StandbyServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> StandbyServer<impl Standby> {
    StandbyServer::new(Grpc(service))
}

handlers! {
    Standby {
        standby_status(v1::StandbyStatusRequest) -> v1::StandbyStatusResponse, read if always;
        standby_demote(v1::DemoteRequest) -> v1::StandbyStatusResponse;
        standby_promote(v1::PromoteRequest) -> v1::StandbyStatusResponse;
        mirror_attach(v1::MirrorAttachRequest) -> v1::StandbyStatusResponse;
        mirror_write(v1::MirrorWriteRequest) -> v1::MirrorWriteResponse;
        mirror_announce(v1::StandbyCluster) -> v1::Handover;
        mirror_handover(v1::MirrorHandoverRequest) -> v1::MirrorWriteResponse;
        standby_forget(v1::ForgetStandbyRequest) -> v1::StandbyStatusResponse;
        mirror_catalog(v1::MirrorCatalogRequest) -> v1::MirrorCatalogResponse, read if always;
        mirror_range(RangeRequest) -> RangeResponse, read if always;
    }
}
