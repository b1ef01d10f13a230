//! Loads the rows that a write will read, while it goes through the log: a miss in the applier delays all writes.
//!
//! The proposal does not wait for them, so that one client's writes keep their order. Only single keys are loaded, which
//! bounds the work. Errors are left to the write itself.

use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest};

use super::cold::if_cached;
use super::pool::{self, Queued};
use crate::compare::branch;
use crate::error::Stop;
use crate::store::Store;
use crate::view::{Reader, read_row};

impl Store {
    /// Starts to load the row that a put returns or keeps. Hold the result until the write is applied.
    #[must_use]
    pub fn preload_put(&self, request: &PutRequest) -> Option<impl Send + use<>> {
        self.preload(read_by_put(request)?, |reader, key| load(reader, key))
    }

    /// Preloads the row that the deletion of a single key returns; see [`Self::preload_put`].
    #[must_use]
    pub fn preload_delete(&self, request: &DeleteRangeRequest) -> Option<impl Send + use<>> {
        self.preload(read_by_delete(request)?, |reader, key| load(reader, key))
    }

    /// Preloads the rows of a transaction's compares and of the branch that it would take now; see
    /// [`Self::preload_put`].
    #[must_use]
    pub fn preload_txn(&self, request: &TxnRequest) -> Option<impl Send + use<>> {
        let (compare, success, failure) = (&request.compare, &request.success, &request.failure);
        let mut operations = success.iter().chain(failure);
        let is_small = compare.len().max(success.len()).max(failure.len())
            <= self.shared.options.max_txn_ops
            && compare.iter().all(|compare| compare.range_end.is_empty())
            && !operations
                .any(|operation| matches!(operation.request, Some(Request::RequestTxn(_))));
        self.preload(is_small.then_some(request)?, load_txn)
    }

    fn preload<Q: Clone + Send + 'static>(
        &self,
        request: &Q,
        load: fn(&Reader<'_>, &Q) -> Result<(), Stop>,
    ) -> Option<Queued> {
        let read =
            move |store: &Self, request: &Q| store.read(true, |reader| load(reader, request));
        if_cached(|| read(self, request)).is_none().then(|| {
            let (store, request) = (self.clone(), request.clone());
            pool::run(move || read(&store, &request), drop)
        })
    }
}

fn read_by_put(request: &PutRequest) -> Option<&Vec<u8>> {
    (request.prev_kv || request.ignore_value).then_some(&request.key)
}

fn read_by_delete(request: &DeleteRangeRequest) -> Option<&Vec<u8>> {
    (request.prev_kv && request.range_end.is_empty()).then_some(&request.key)
}

fn load_txn(reader: &Reader<'_>, request: &TxnRequest) -> Result<(), Stop> {
    let mut path = Vec::new();
    reader.decide(request, &mut path)?;
    let operations = branch(request, path[0]).iter();
    let mut keys = operations.filter_map(|operation| match operation.request.as_ref()? {
        Request::RequestPut(put) => read_by_put(put),
        Request::RequestDeleteRange(delete) => read_by_delete(delete),
        Request::RequestRange(range) => {
            (range.range_end.is_empty() && !range.count_only).then_some(&range.key)
        }
        Request::RequestTxn(_) => None,
    });
    keys.try_for_each(|key| load(reader, key))
}

fn load(reader: &Reader<'_>, key: &[u8]) -> Result<(), Stop> {
    if let Some((revision, _)) = reader.lookup(key, reader.revision)? {
        read_row(reader.layers, revision, |_| ())?;
    }
    Ok(())
}
