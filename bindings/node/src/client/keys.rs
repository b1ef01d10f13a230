//! Keys: reading, writing, watching.

use napi::Env;
use napi::bindgen_prelude::PromiseRaw;
use napi_derive::napi;
use quorate::kv::RangeOptions;
use quorate::watch::WatchOptions;
use quorate_bridge::Optional;

use super::Core;
use crate::arguments::{self, Bytes};
use crate::delivery::Cancel;
use crate::errors::{Result, raise};
use crate::stream::Stream;
use crate::txn::{Put, Range, Transaction};
use crate::values::{KeyValue, PutResult, RangeResult, TxnResult};

#[napi]
impl Core {
    /// Writes a key.
    #[napi]
    pub fn put<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | Uint8Array")] key: Bytes,
        #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
        options: Put,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, PutResult<'env>>> {
        let options = options.options()?;
        self.run(env, cancel, |client| async move {
            client.put_with(key.0, value.0, options).await
        })
    }

    /// Reads a key.
    #[napi]
    pub fn get<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | Uint8Array")] key: Bytes,
        revision: Option<f64>,
        serializable: Option<bool>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Option<KeyValue<'env>>>> {
        let options = RangeOptions::key(key.0)
            .try_with(revision, arguments::revision, RangeOptions::revision)?
            .with_flag(serializable == Some(true), RangeOptions::serializable);
        self.run(env, cancel, |client| async move {
            let found = client.range(options).await?;
            Ok(found.kvs.into_iter().next())
        })
    }

    /// Reads a range.
    #[napi]
    pub fn range<'env>(
        &self,
        env: &'env Env,
        range: Range,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, RangeResult<'env>>> {
        let options = range.options()?;
        self.run(
            env,
            cancel,
            |client| async move { client.range(options).await },
        )
    }

    /// Deletes a key, or all that begin with it; gives how many are gone.
    #[napi]
    pub fn delete<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | Uint8Array")] key: Bytes,
        prefix: bool,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, f64>> {
        self.run(env, cancel, move |client| async move {
            if prefix {
                client.delete_prefix(key.0).await
            } else {
                client.delete(key.0).await
            }
        })
    }

    /// If all comparisons hold, does `then`, otherwise `otherwise`, as one revision.
    #[napi]
    pub fn txn<'env>(
        &self,
        env: &'env Env,
        txn: Transaction,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, TxnResult<'env>>> {
        let txn = txn.txn()?;
        self.run(env, cancel, |client| async move { client.txn(txn).await })
    }

    /// Forgets all versions older than a revision.
    #[napi]
    pub fn compact<'env>(
        &self,
        env: &'env Env,
        revision: f64,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let revision = arguments::revision(revision)?;
        self.run(env, cancel, move |client| async move {
            client.compact(revision).await
        })
    }

    /// Waits until all watches so far have a start revision.
    #[napi]
    pub fn watches_started<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        self.run(env, cancel, |client| async move {
            client.watches_started().await
        })
    }

    /// Every change of a key, or of all keys that begin with it.
    #[napi]
    pub fn watch(
        &self,
        #[napi(ts_arg_type = "string | Uint8Array")] key: Bytes,
        prefix: Option<bool>,
        start_revision: Option<f64>,
        previous: Option<bool>,
    ) -> Result<Stream> {
        let options = WatchOptions::new()
            .try_with(
                start_revision,
                arguments::revision,
                WatchOptions::start_revision,
            )?
            .with_flag(prefix == Some(true), WatchOptions::prefix)
            .with_flag(previous == Some(true), WatchOptions::previous);
        let batches = self.client.start_watch(key.0, options).map_err(raise)?;
        Ok(Stream::new(&self.deliveries, batches))
    }
}
