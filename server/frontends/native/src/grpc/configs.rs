//! `quorate.v1.Configs` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::configs_server::{Configs, ConfigsServer};
use quorate_server_api::budget::StreamKind::Subscription;
use quorate_server_api::grpc_stream::requests;
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;
use tonic::Streaming;

use super::Grpc;

pub(crate) fn server(service: Service) -> ConfigsServer<impl Configs> {
    ConfigsServer::new(Grpc(service))
        .max_decoding_message_size(quorate_documents::MAX_REQUEST_BYTES)
}

handlers! {
    Configs {
        publish_config(v1::PublishConfigRequest) -> v1::ConfigChanges;
        change_config(v1::ChangeConfigRequest) -> v1::ConfigDocument;
        get_config(v1::GetConfigRequest) -> v1::GetConfigResponse, read if always;
        list_configs(v1::ListConfigsRequest) -> v1::ListConfigsResponse, read if always;
        list_config_versions(v1::ListConfigVersionsRequest) -> v1::ListConfigVersionsResponse, read if always;
        diff_config(v1::DiffConfigRequest) -> v1::DiffConfigResponse, read if always;
        search_configs(v1::SearchConfigsRequest) -> v1::SearchConfigsResponse, read if always;
        config_status(v1::ConfigStatusRequest) -> v1::ConfigStatusResponse, read if always;
        read_config(v1::ReadConfigRequest) -> v1::ConfigEvent;
    }
    streams {
        listen_config(Streaming<v1::ReadConfigRequest>) -> ListenConfigStream<v1::ConfigEvent>, Some(Subscription), from requests;
    }
}
