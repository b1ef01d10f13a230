//! Hashes slices of this member's history for the corruption check.

use quorate_proto::v1::{HashAnswer, HashRequest, RefusalReason};
use quorate_raft::PeerAnswer;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{self, ServiceError};
use quorate_store::HashKv;

use super::Member;
use crate::peers::refusal;

const SLICE_BYTES: usize = 64 << 20;

impl Member {
    /// Hashes the slice that follows revision `after`, and ends at `last` at the latest.
    pub(crate) async fn hash_next_slice(
        &self,
        after: i64,
        last: i64,
    ) -> Result<HashKv, ServiceError> {
        self.hash_slice(after, last, SLICE_BYTES).await
    }

    async fn hash_slice(
        &self,
        after: i64,
        last: i64,
        max_bytes: usize,
    ) -> Result<HashKv, ServiceError> {
        let (store, revisions) = (self.store().clone(), after.saturating_add(1)..=last);
        away(move || {
            store
                .hash_slice(revisions, max_bytes)
                .map_err(service_error::refused)
        })
        .await
    }

    /// Responds to the leader.
    pub(crate) async fn answer_hash(&self, request: HashRequest) -> PeerAnswer {
        let hashed = async {
            // The hash of old revisions depends on the latest compaction too.
            self.read_barrier().await?;
            self.hash_slice(request.after_revision, request.revision, usize::MAX)
                .await
        };
        match hashed.await {
            Ok(hashed) => PeerAnswer::Hash(HashAnswer {
                hash: hashed.hash,
                compacted_revision: hashed.compacted_revision,
            }),
            Err(status) => refusal(RefusalReason::Invalid, status.message()),
        }
    }
}
