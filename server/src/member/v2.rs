//! Proposes changes of the v2 tree, and reads it.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_raft::Reply;
use quorate_store::{V2Keys, V2ReadError};
use quorate_v2::{Outcome, V2Write};
use tonic::Status;

use super::{Member, mismatch};
use crate::{status, version};

/// The wall clock in Unix ms. The v2 API publishes expiry times, so they cannot be on a monotonic clock.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as u64)
}

impl Member {
    /// Returns `None` only for an expiry that found no expired node.
    pub(crate) async fn write_v2(
        &self,
        by: Actor<'_>,
        write: V2Write,
    ) -> Result<Option<Outcome>, Status> {
        if self.options().cluster_version.get() < version::V2_API {
            Box::pin(self.require_version(version::V2_API, "v2 writes")).await?;
        }
        let op = Op::V2(Box::new(write));
        match self.propose(by, Vec::new(), op).await? {
            Reply::V2(reply) => Ok(reply.outcome),
            other => Err(mismatch(&other)),
        }
    }

    /// Reads the local state as it is, at one revision.
    pub(crate) fn read_v2<R>(
        &self,
        read: impl Fn(&V2Keys<'_>) -> Result<R, V2ReadError>,
    ) -> Result<R, Status> {
        self.store().read_v2(read).map_err(status::refused)
    }
}
