//! Reads of a few rows on a thread that serves others: see [`Store::read_small`].

use quorate_proto::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use quorate_server_base::service_error::{ServiceError, refused};
use quorate_store::{Store, V2Keys, V2ReadError};

use super::Member;

impl Member {
    /// Reads a small range like [`range`](Self::range), but awaits the disk.
    pub async fn small_range(&self, request: &RangeRequest) -> Result<RangeResponse, ServiceError> {
        let read = self.store().read_small(request, Store::range);
        let mut response = read.await.map_err(refused)?;
        self.complete(&mut response.header);
        Ok(response)
    }

    /// Runs a small read-only transaction like [`read_txn`](Self::read_txn), but awaits the disk.
    pub async fn small_txn(&self, request: &TxnRequest) -> Result<TxnResponse, ServiceError> {
        let read = self.store().read_small(request, Store::read_txn);
        let mut response = read.await.map_err(refused)?;
        self.complete(&mut response.header);
        Ok(response)
    }

    /// Reads a few v2 nodes like [`read_v2`](Self::read_v2), but awaits the disk.
    pub async fn small_v2<R>(
        &self,
        read: impl Fn(&V2Keys<'_>) -> Result<R, V2ReadError> + Copy + Send + 'static,
    ) -> Result<R, ServiceError> {
        let read = self
            .store()
            .read_small(&(), move |store, ()| store.read_v2(read));
        read.await.map_err(refused)
    }
}
