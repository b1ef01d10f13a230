//! Proposes changes of work queues.

use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_proto::queue::NEEDS_VERSION;
use quorate_proto::v1::{QueueChange, QueueOutcome};
use quorate_raft::Reply;
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version;

use super::{Member, mismatch};

impl Member {
    pub async fn change_queue(
        &self,
        by: Actor<'_>,
        change: QueueChange,
    ) -> Result<QueueOutcome, ServiceError> {
        if self.options().cluster_version.get() < version::QUEUES {
            Box::pin(self.await_version(version::QUEUES, NEEDS_VERSION)).await?;
        }
        let op = Op::Queue(Box::new(change));
        match self.propose(by, Vec::new(), op).await? {
            Reply::Queue(mut outcome) => {
                self.complete(&mut outcome.header);
                Ok(*outcome)
            }
            other => Err(mismatch(&other)),
        }
    }
}
