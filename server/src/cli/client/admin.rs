//! What the commands for operators share: the way to `quorate.v1.RegistryAdmin`.

use quorate_proto::v1::registry_admin_client::RegistryAdminClient;
use quorate_proto::v1::{SlotsRequest, SlotsResponse};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use super::Connection;
use super::reach::first;
use crate::failure::{Exit, Failure};

/// A server that answers, and where it says that slots are.
pub(super) async fn reach(
    connection: &Connection,
) -> Result<(RegistryAdminClient<Channel>, SlotsResponse), Failure> {
    first(
        &connection.endpoints,
        connection.request_timeout,
        |channel| async {
            let mut admin = RegistryAdminClient::new(channel).max_decoding_message_size(64 << 20);
            let slots = admin
                .slots(SlotsRequest {})
                .await
                .map_err(|status| status.message().to_owned())?;
            Ok((admin, slots.into_inner()))
        },
    )
    .await
}

/// A call's answer, or its failure as the command line tells it.
pub(super) fn answer<T>(result: Result<Response<T>, Status>) -> Result<T, Failure> {
    result.map(Response::into_inner).map_err(|status| {
        let (exit, advice) = match status.code() {
            Code::InvalidArgument => (Exit::Usage, ""),
            Code::NotFound => (Exit::NotFound, ""),
            Code::Unavailable => (
                Exit::Unavailable,
                "; a change needs most voters: see 'quorate status'",
            ),
            _ => (Exit::Failed, ""),
        };
        Failure::new(exit, format!("{}{advice}", status.message()))
    })
}
