//! `quorate.v1.Links` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::links_server::{Links, LinksServer};
use quorate_server_api::budget::StreamKind::Subscription;
use quorate_server_api::grpc_stream::requests;
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;
use tonic::Streaming;

use super::Grpc;

/// An export's stream needs no user, so its requests must be small.
const MAX_REQUEST_BYTES: usize = 512 << 10;

pub(crate) fn server(service: Service) -> LinksServer<impl Links> {
    LinksServer::new(Grpc(service)).max_decoding_message_size(MAX_REQUEST_BYTES)
}

handlers! {
    Links {
        list_links(v1::ListLinksRequest) -> v1::LinkList, read if always;
        change_links(v1::ChangeLinksRequest) -> v1::ChangeLinksResponse;
    }
    streams {
        export(Streaming<v1::ExportRequest>) -> ExportStream<v1::ExportResponse>, Some(Subscription), from requests;
    }
}
