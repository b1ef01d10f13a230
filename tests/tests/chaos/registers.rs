//! Keys that are used as registers: what clients ask of them, and what the answers say.

use anyhow::{Context, Result, bail, ensure};
use quorate_proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use quorate_proto::mvccpb::KeyValue;
use quorate_tests::linearizability::{Call, Operation, Value};

/// So many keys are in use at a time, each for so many operations: histories that a person can read.
const KEYS: u64 = 3;
const OPERATIONS: u64 = 150;

/// An operation on a key, and the revision its answer named.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) key: String,
    pub(crate) operation: Operation,
    pub(crate) revision: Option<i64>,
}

/// The key and the call of the operation with this number, by a client that has last `seen` a value.
pub(crate) fn draw(number: u64, seen: Value, random: &mut fastrand::Rng) -> (String, Call) {
    let generation = number / (KEYS * OPERATIONS);
    let key = format!("register/{generation}/{}", random.u64(..KEYS));
    let call = match random.u8(..10) {
        0..4 => Call::Get,
        4..6 => Call::Put(number),
        6 => Call::Delete,
        _ => Call::Swap {
            from: seen,
            to: number,
        },
    };
    (key, call)
}

pub(crate) fn request(key: &str, call: Call) -> Request {
    match call {
        Call::Get => Request::RequestRange(get(key)),
        Call::Put(value) => Request::RequestPut(put(key, value, true)),
        Call::Delete => Request::RequestDeleteRange(DeleteRangeRequest {
            key: key.into(),
            prev_kv: true,
            ..DeleteRangeRequest::default()
        }),
        Call::Swap { from, to } => Request::RequestTxn(TxnRequest {
            compare: vec![holds(key, from)],
            success: vec![operation(Request::RequestPut(put(key, to, false)))],
            failure: vec![operation(Request::RequestRange(get(key)))],
        }),
    }
}

/// What the key held before, and the revision that the answer names; an error if it makes no sense.
pub(crate) fn found(call: Call, response: &Response) -> Result<(Value, i64)> {
    let (header, held) = match (call, response) {
        (Call::Get, Response::ResponseRange(range)) => (range.header, value(range.kvs.first())?),
        (Call::Put(_), Response::ResponsePut(put)) => (put.header, value(put.prev_kv.as_ref())?),
        (Call::Delete, Response::ResponseDeleteRange(delete)) => {
            (delete.header, value(delete.prev_kvs.first())?)
        }
        (Call::Swap { from, .. }, Response::ResponseTxn(txn)) if txn.succeeded => {
            (txn.header, from)
        }
        (Call::Swap { from, .. }, Response::ResponseTxn(txn)) => {
            let read = txn.responses.first().and_then(|one| one.response.as_ref());
            let (held, _) = found(Call::Get, read.context("a failed swap has read nothing")?)?;
            ensure!(held != from, "{call:?} failed and found {held:?}");
            (txn.header, held)
        }
        _ => bail!("{call:?} is answered with {response:?}"),
    };
    Ok((held, header.context("an answer without a header")?.revision))
}

pub(crate) fn value(found: Option<&KeyValue>) -> Result<Value> {
    let number = |kv: &KeyValue| Ok(std::str::from_utf8(&kv.value)?.parse()?);
    found.map(number).transpose()
}

pub(crate) fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

pub(crate) fn get(key: &str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }
}

pub(crate) fn put(key: &str, value: u64, prev_kv: bool) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.to_string().into(),
        prev_kv,
        ..PutRequest::default()
    }
}

/// Equality, which is the default result.
fn holds(key: &str, value: Value) -> Compare {
    let (target, union) = match value {
        Some(value) => (
            CompareTarget::Value,
            TargetUnion::Value(value.to_string().into()),
        ),
        None => (CompareTarget::Version, TargetUnion::Version(0)),
    };
    Compare {
        key: key.into(),
        target: target.into(),
        target_union: Some(union),
        ..Compare::default()
    }
}
