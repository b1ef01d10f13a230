//! Keys, what was done to them, and their changes.

use napi::bindgen_prelude::{BigInt, BufferSlice, Either4};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::kv;
use quorate::watch::{EventKind, WatchBatch as Batch};

use super::{buffer, number};
use crate::delivery::{IntoJs, give};
use crate::errors::Result;

/// One version of one key.
#[napi(object, object_from_js = false)]
pub struct KeyValue<'env> {
    /// The key.
    pub key: BufferSlice<'env>,
    /// The value.
    pub value: BufferSlice<'env>,
    /// The revision at which it was created.
    pub create_revision: i64,
    /// The revision of its last change.
    pub mod_revision: i64,
    /// How many changes since the creation.
    pub version: i64,
    /// The lease it goes with; `0n`: none.
    pub lease: BigInt,
}

fn key_value<'env>(env: &'env Env, kv: &kv::KeyValue) -> Result<KeyValue<'env>> {
    Ok(KeyValue {
        key: buffer(env, &kv.key)?,
        value: buffer(env, &kv.value)?,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: BigInt::from(kv.lease),
    })
}

fn optional<'env>(env: &'env Env, kv: Option<&kv::KeyValue>) -> Result<Option<KeyValue<'env>>> {
    kv.map(|kv| key_value(env, kv)).transpose()
}

impl IntoJs for kv::KeyValue {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, key_value(env, &self)?)
    }
}

/// What a write did.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct PutResult<'env> {
    /// The store's revision right after it.
    pub revision: i64,
    /// The value before, if it was asked for and there was one.
    pub previous: Option<KeyValue<'env>>,
}

fn put_result<'env>(env: &'env Env, result: &kv::PutResult) -> Result<PutResult<'env>> {
    Ok(PutResult {
        revision: result.revision,
        previous: optional(env, result.previous.as_ref())?,
    })
}

impl IntoJs for kv::PutResult {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, put_result(env, &self)?)
    }
}

/// The records read.
#[napi(object, object_from_js = false)]
pub struct RangeResult<'env> {
    /// The records, in the order asked for.
    pub kvs: Vec<KeyValue<'env>>,
    /// How many there are in the range, whatever the limit.
    pub count: f64,
    /// Whether the limit left some out.
    pub more: bool,
    /// The store's revision at the read.
    pub revision: i64,
}

fn range_result<'env>(env: &'env Env, result: &kv::RangeResult) -> Result<RangeResult<'env>> {
    let kvs = result.kvs.iter().map(|kv| key_value(env, kv));
    Ok(RangeResult {
        kvs: kvs.collect::<Result<_>>()?,
        count: number(result.count),
        more: result.more,
        revision: result.revision,
    })
}

impl IntoJs for kv::RangeResult {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, range_result(env, &self)?)
    }
}

type OpResult<'env> = Either4<PutResult<'env>, RangeResult<'env>, f64, TxnResult<'env>>;

/// What a transaction did.
#[napi(object, object_from_js = false)]
pub struct TxnResult<'env> {
    /// Whether all comparisons held.
    pub succeeded: bool,
    /// The store's revision right after it.
    pub revision: i64,
    /// One for each operation done; of a deletion the number of keys that are gone.
    #[napi(ts_type = "Array<PutResult | RangeResult | number | TxnResult>")]
    pub results: Vec<OpResult<'env>>,
}

fn txn_result<'env>(env: &'env Env, result: &kv::TxnResult) -> Result<TxnResult<'env>> {
    let results = result.responses.iter().filter_map(|response| {
        Some(match response {
            kv::OpResult::Put(put) => put_result(env, put).map(Either4::A),
            kv::OpResult::Range(range) => range_result(env, range).map(Either4::B),
            kv::OpResult::Deleted(count) => Ok(Either4::C(number(*count))),
            kv::OpResult::Txn(txn) => txn_result(env, txn).map(Either4::D),
            // Of an operation this binding has no name for, so nobody asked for it.
            _ => return None,
        })
    });
    Ok(TxnResult {
        succeeded: result.succeeded,
        revision: result.revision,
        results: results.collect::<Result<_>>()?,
    })
}

impl IntoJs for kv::TxnResult {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, txn_result(env, &self)?)
    }
}

/// A change of one key.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct KeyEvent<'env> {
    /// What happened.
    #[napi(ts_type = "'put' | 'delete'")]
    pub kind: &'static str,
    /// After a delete: only key and modRevision.
    pub kv: KeyValue<'env>,
    /// The value before, if it was asked for and there was one.
    pub previous: Option<KeyValue<'env>>,
}

/// All changes of one or more revisions.
#[napi(object, object_from_js = false)]
pub struct WatchBatch<'env> {
    /// The newest revision in it.
    pub revision: i64,
    /// The changes, in order.
    pub events: Vec<KeyEvent<'env>>,
}

impl IntoJs for Batch {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let events = self.events.iter().map(|event| {
            Ok(KeyEvent {
                kind: match event.kind {
                    EventKind::Put => "put",
                    EventKind::Delete => "delete",
                },
                kv: key_value(env, &event.kv)?,
                previous: optional(env, event.previous.as_ref())?,
            })
        });
        let batch = WatchBatch {
            revision: self.revision,
            events: events.collect::<Result<_>>()?,
        };
        give(env, batch)
    }
}
