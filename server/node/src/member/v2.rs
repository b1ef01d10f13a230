//! Proposes changes of the v2 tree, and reads it.

use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_raft::Reply;
use quorate_server_base::service_error;
use quorate_server_base::service_error::ServiceError;
use quorate_store::{V2Keys, V2ReadError};
use quorate_v2::{Outcome, V2Write};

use super::{Member, mismatch};

impl Member {
    /// Returns `None` only for an expiry that found no expired node.
    pub async fn write_v2(
        &self,
        by: Actor<'_>,
        write: V2Write,
    ) -> Result<Option<Outcome>, ServiceError> {
        let op = Op::V2(Box::new(write));
        match self.propose(by, Vec::new(), op).await? {
            Reply::V2(reply) => Ok(reply.outcome),
            other => Err(mismatch(&other)),
        }
    }

    /// Reads the local state as it is, at one revision.
    pub fn read_v2<R>(
        &self,
        read: impl Fn(&V2Keys<'_>) -> Result<R, V2ReadError>,
    ) -> Result<R, ServiceError> {
        self.store().read_v2(read).map_err(service_error::refused)
    }
}
