//! `etcdserverpb.KV`: ranges, puts, deletes, transactions, compaction.

use quorate_proto::etcdserverpb::range_request::SortTarget;
use quorate_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse, request_op,
};
use quorate_store::is_read_only;
use tonic::Status;

use super::{Caller, Service};
use crate::member::blocking::away;
use crate::status::server_stopped;

/// A range that can return more keys than this is read away from the thread that serves others.
const SMALL_RANGE: i64 = 64;
/// So is one that may have to count more keys than this, whatever its limit.
const FEW_KEYS: usize = 10_000;

impl Service {
    /// Whether a transaction changes nothing, whichever branch it takes.
    pub(crate) fn is_read_only(request: &TxnRequest) -> bool {
        is_read_only(request)
    }

    pub(crate) async fn range(
        &self,
        caller: &Caller,
        request: RangeRequest,
    ) -> Result<RangeResponse, Status> {
        let member = self.admit(caller)?;
        if !request.serializable {
            member.read_barrier().await?;
        }
        if is_small(&request, || member.store().indexed_keys()) {
            return member.range(&request);
        }
        let member = member.clone();
        away(move || member.range(&request)).await
    }

    pub(crate) async fn put(
        &self,
        caller: &Caller,
        request: PutRequest,
    ) -> Result<PutResponse, Status> {
        let member = self.admit(caller)?;
        member.put(request).await
    }

    pub(crate) async fn delete_range(
        &self,
        caller: &Caller,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, Status> {
        let member = self.admit(caller)?;
        member.delete_range(request).await
    }

    /// Goes through the log only if it may write.
    pub(crate) async fn txn(
        &self,
        caller: &Caller,
        request: TxnRequest,
    ) -> Result<TxnResponse, Status> {
        let member = self.admit(caller)?;
        if !is_read_only(&request) {
            return member.txn_within_limits(request).await;
        }
        // Nothing to remember: a read, at one moment for all its ranges.
        let all = |holds: &dyn Fn(&RangeRequest) -> bool| {
            ranges(&request).all(|range| range.is_some_and(holds))
        };
        let stale_will_do = all(&|range| range.serializable) && ranges(&request).next().is_some();
        if !stale_will_do {
            member.read_barrier().await?;
        }
        let compares_points = request
            .compare
            .iter()
            .all(|compare| compare.range_end.is_empty());
        if compares_points && all(&|range| is_small(range, || member.store().indexed_keys())) {
            return member.read_txn(&request);
        }
        let member = member.clone();
        away(move || member.read_txn(&request)).await
    }

    pub(crate) async fn compact(
        &self,
        caller: &Caller,
        request: CompactionRequest,
    ) -> Result<CompactionResponse, Status> {
        let member = self.admit(caller)?;
        self.compaction_requests().send_replace(());
        let compacted = member.compact(request).await?;
        if request.physical {
            let stopping = member.stopping();
            tokio::select! {
                () = member.store().compaction_finished(request.revision) => {}
                () = stopping.cancelled() => return Err(server_stopped()),
            }
        }
        Ok(compacted)
    }
}

/// What a transaction that only reads may read; `None` for anything else in it.
fn ranges(request: &TxnRequest) -> impl Iterator<Item = Option<&RangeRequest>> {
    let operations = request.success.iter().chain(&request.failure);
    operations.map(|operation| match &operation.request {
        Some(request_op::Request::RequestRange(range)) => Some(range),
        _ => None,
    })
}

/// Whether its answer is certain to be small, and quick to find among `keys` keys: an answer with a
/// limit also counts all there is in the range.
fn is_small(request: &RangeRequest, keys: impl FnOnce() -> usize) -> bool {
    let limited = request.limit > 0 && request.limit <= SMALL_RANGE;
    request.range_end.is_empty()
        || (limited && is_found_without_rows(request) && keys() <= FEW_KEYS)
}

/// Whether the index alone shows which keys are in the answer: of others the rows must be read, for
/// all that is in the range. It knows when the newest versions were created, as in a lock's line.
fn is_found_without_rows(request: &RangeRequest) -> bool {
    let creation = request.min_create_revision != 0 || request.max_create_revision != 0;
    match SortTarget::try_from(request.sort_target) {
        Ok(SortTarget::Key | SortTarget::Mod) if !creation => true,
        Ok(SortTarget::Key | SortTarget::Mod | SortTarget::Create) => request.revision == 0,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_may_be_large_leaves_the_thread() {
        let point = RangeRequest {
            key: b"a".to_vec(),
            ..RangeRequest::default()
        };
        let all = RangeRequest {
            range_end: b"\0".to_vec(),
            ..point.clone()
        };
        let page = RangeRequest {
            limit: SMALL_RANGE,
            ..all.clone()
        };
        // The first by value needs a look at all of them; in a lock's line, the index knows.
        let by = |target: SortTarget, revision| RangeRequest {
            sort_target: target.into(),
            max_create_revision: 7,
            revision,
            ..page.clone()
        };
        assert!(!is_small(&by(SortTarget::Value, 0), || 0));
        assert!(is_small(&by(SortTarget::Create, 0), || FEW_KEYS));
        assert!(!is_small(&by(SortTarget::Create, 9), || 0));
        assert!(!is_small(&by(SortTarget::Key, 9), || 0));
        assert!(is_small(&point, || usize::MAX));
        assert!(is_small(&page, || FEW_KEYS));
        // Its count is of all of them.
        assert!(!is_small(&page, || FEW_KEYS + 1));
        assert!(!is_small(&all, || 0));
    }
}
