//! `quorate.v1.Queues` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::queues_server::{Queues, QueuesServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> QueuesServer<impl Queues> {
    QueuesServer::new(Grpc(service))
}

handlers! {
    Queues {
        change_queue(v1::QueueChange) -> v1::QueueOutcome;
        await_queue_turn(v1::QueueTurnRequest) -> v1::QueueTurn;
        get_queue(v1::GetQueueRequest) -> v1::QueueSummary;
        list_queues(v1::ListQueuesRequest) -> v1::QueueSummaries;
        list_queue_items(v1::ListQueueItemsRequest) -> v1::QueueItems, read if always;
    }
}
