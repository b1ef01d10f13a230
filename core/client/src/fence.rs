//! Fenced writes: the server checks, in the same transaction, that the writer still holds its key.

use std::fmt;
use std::sync::Arc;

use quorate_types::{Error, ErrorCode};

use crate::Client;
use crate::engine::hold::Event;
use crate::error::Operation;
use crate::holding::Hold;
use crate::kv::{Compare, Op, OpResult, PutOptions, PutResult, Txn, TxnResult};

/// Writes that succeed only while a guard or a leadership is held. It does not keep that held.
#[derive(Clone)]
pub struct Fence {
    pub(crate) hold: Arc<Hold>,
}

impl Fence {
    /// Writes a key. The key stays when the guard is released.
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<PutResult, Error> {
        self.put_with(key, value, PutOptions::new()).await
    }

    /// Writes a key, with options.
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn put_with(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        options: PutOptions,
    ) -> Result<PutResult, Error> {
        let key = key.into();
        let put = Op::put_with(key.clone(), value, options);
        match self.run(Operation::on("put", &key), put).await? {
            (Some(OpResult::Put(put)), revision) => Ok(PutResult { revision, ..put }),
            _ => Err(malformed()),
        }
    }

    /// Runs a transaction. `succeeded` reports its own comparisons. The check counts as two of the
    /// server's 128 operations.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if the guard was lost or released: neither branch has run. Otherwise
    /// as [`Client::txn`].
    pub async fn txn(&self, txn: Txn) -> Result<TxnResult, Error> {
        match self.run(Operation::plain("txn"), Op::txn(txn)).await? {
            // etcd reports no revision for a nested transaction.
            (Some(OpResult::Txn(txn)), revision) => Ok(TxnResult { revision, ..txn }),
            _ => Err(malformed()),
        }
    }

    /// Returns the result of `op` and the revision after it. Errors name `operation`, not the held key.
    async fn run(
        &self,
        operation: Operation<'_>,
        op: Op,
    ) -> Result<(Option<OpResult>, i64), Error> {
        let (client, hold) = (self.client()?, &self.hold);
        let is_held = Compare::held(&hold.key, hold.token, hold.lease_id);
        let txn = Txn::new().when(is_held).then([op]);
        let (repeat, request) = (txn.repeat(), txn.into_wire()?);
        let response = client.inner.calls.send(operation, repeat, &request).await?;
        let mut result = TxnResult::from(response);
        if !result.succeeded {
            hold.apply(Event::Lost);
            return Err(hold.ended_error());
        }
        Ok((result.responses.pop(), result.revision))
    }

    /// The client, unless the hold has ended. A closed client is returned, to fail with its own error.
    pub(crate) fn client(&self) -> Result<Client, Error> {
        match self.hold.client.upgrade() {
            Some(inner) if inner.closing.is_cancelled() || !self.hold.has_ended() => {
                Ok(Client { inner })
            }
            _ => Err(self.hold.ended_error()),
        }
    }
}

fn malformed() -> Error {
    let message = "the server's response does not match the fenced transaction";
    Error::new(ErrorCode::Internal, message)
}

impl fmt::Debug for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fence")
            .field("name", &self.hold.name)
            .field("token", &self.hold.token)
            .finish_non_exhaustive()
    }
}
