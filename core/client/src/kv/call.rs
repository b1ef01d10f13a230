//! The key-value calls of a [`Client`].

use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, RangeRequest, TxnRequest,
};
use quorate_types::Error;
use std::sync::Arc;

use super::txn::delete_request;
use super::{KeyValue, PutOptions, PutResult, RangeOptions, RangeResult, Txn, TxnResult};
use super::{prefix_end, unsigned};
use crate::Client;
use crate::driver::call::{Calls, Repeat, timed};
use crate::driver::connection::Connection;
use crate::error::Operation;

impl Client {
    /// Writes a key.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) for an empty key, or if it is too large;
    /// [`ErrorCode::ResourceExhausted`](crate::ErrorCode) if the store is full; [`ErrorCode::Unavailable`](crate::ErrorCode) and
    /// [`ErrorCode::Timeout`](crate::ErrorCode), after which the write may still have taken effect if the message says so.
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<PutResult, Error> {
        self.put_with(key, value, PutOptions::new()).await
    }

    /// Writes a key, with a lease or asking for the previous version.
    ///
    /// # Errors
    /// As [`Client::put`]; [`ErrorCode::NotFound`](crate::ErrorCode) if the lease is not there.
    pub async fn put_with(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        options: PutOptions,
    ) -> Result<PutResult, Error> {
        let request = options.into_wire(key.into(), value.into())?;
        let (calls, operation) = (&self.inner.calls, Operation::on("put", &request.key));
        let response = calls.send(operation, Repeat::IfNotTaken, &request).await?;
        Ok(response.into())
    }

    /// Reads a key; `None` if it is not there.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) for an empty key; [`ErrorCode::Unavailable`](crate::ErrorCode),
    /// [`ErrorCode::Timeout`](crate::ErrorCode).
    pub async fn get(&self, key: impl Into<Vec<u8>>) -> Result<Option<KeyValue>, Error> {
        let result = self.range(RangeOptions::key(key)).await?;
        Ok(result.kvs.into_iter().next())
    }

    /// Reads a range of keys.
    ///
    /// # Errors
    /// As [`Client::get`]; [`ErrorCode::OutOfRange`](crate::ErrorCode) if the revision asked for is compacted away or
    /// in the future.
    pub async fn range(&self, options: RangeOptions) -> Result<RangeResult, Error> {
        range(&self.inner.calls, &options.into_wire()?).await
    }

    /// Deletes a key; answers how many are gone, 0 or 1.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub async fn delete(&self, key: impl Into<Vec<u8>>) -> Result<u64, Error> {
        self.delete_range(delete_request(key.into(), Vec::new())?)
            .await
    }

    /// Deletes all keys that begin with `prefix`; answers how many are gone. An empty prefix is
    /// refused: it would delete everything.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub async fn delete_prefix(&self, prefix: impl Into<Vec<u8>>) -> Result<u64, Error> {
        let prefix = prefix.into();
        let end = prefix_end(&prefix);
        self.delete_range(delete_request(prefix, end)?).await
    }

    async fn delete_range(&self, request: DeleteRangeRequest) -> Result<u64, Error> {
        let calls = &self.inner.calls;
        let operation = Operation::on("delete", &request.key);
        let response = calls.send(operation, Repeat::IfNotTaken, &request).await?;
        Ok(unsigned(response.deleted))
    }

    /// Does a transaction.
    ///
    /// # Errors
    /// As [`Client::put`]. A transaction that only reads is repeated as a read is.
    pub async fn txn(&self, txn: Txn) -> Result<TxnResult, Error> {
        let repeat = txn.repeat();
        txn_call(&self.inner.calls, &txn.into_wire()?, repeat).await
    }

    /// Forgets all versions older than `revision`: reads and watches before it become
    /// [`ErrorCode::OutOfRange`](crate::ErrorCode).
    ///
    /// # Errors
    /// [`ErrorCode::OutOfRange`](crate::ErrorCode) if that is done already or the revision is in the future.
    pub async fn compact(&self, revision: i64) -> Result<(), Error> {
        if revision <= 0 {
            return Err(Error::invalid(format!(
                "cannot compact to revision {revision}: revisions start at 1"
            )));
        }
        let request = CompactionRequest {
            revision,
            physical: false,
        };
        let attempt = |connection: Arc<Connection>, time| {
            let mut kv = KvClient::new(connection.channel());
            async move { kv.compact(timed(request, time)).await }
        };
        let operation = Operation::plain("compact");
        let calls = &self.inner.calls;
        calls.call(operation, Repeat::IfNotTaken, attempt).await?;
        Ok(())
    }
}

pub(crate) async fn range(calls: &Calls, request: &RangeRequest) -> Result<RangeResult, Error> {
    let operation = Operation::on("get", &request.key);
    let response = calls.send(operation, Repeat::Safe, request).await?;
    Ok(response.into())
}

/// A transaction whose caller knows whether it may be repeated.
pub(crate) async fn txn_call(
    calls: &Calls,
    request: &TxnRequest,
    repeat: Repeat,
) -> Result<TxnResult, Error> {
    let key = request.compare.first().map_or(&[][..], |first| &first.key);
    let operation = Operation::on("txn", key);
    let response = calls.send(operation, repeat, request).await?;
    Ok(response.into())
}
