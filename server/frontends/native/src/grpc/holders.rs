//! `quorate.v1.Holders` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::holders_server::{Holders, HoldersServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> HoldersServer<impl Holders> {
    HoldersServer::new(Grpc(service))
}

handlers! {
    Holders {
        announce_holders(v1::AnnounceHoldersRequest) -> v1::AnnounceHoldersResponse;
        get_holder(v1::GetHolderRequest) -> v1::GetHolderResponse, read if always;
    }
}
