//! Keys, transactions and watches.

use std::sync::Arc;

use quorate::Error;
use quorate::kv::{
    Compare, KeyValue, Op, OpResult, Order, PutOptions, PutResult, RangeOptions, RangeResult, Txn,
    TxnResult,
};
use quorate::lock::Fence;
use quorate::watch::{EventKind, WatchBatch, WatchOptions};
use quorate_bridge::Optional;

use crate::arguments::count;
use crate::client::RawClient;
use crate::error::{Result, invalid};
use crate::operation::operation;
use crate::stream::RawStream;
use crate::value::{Value, list};

#[uniffi::export]
impl RawClient {
    fn execute(&self, op: RawOp) -> Result<i64> {
        match op.try_into()? {
            Request::Put(key, value, options) => {
                self.run(|client| async move { client.put_with(key, value, options).await })
            }
            Request::Range(options) => {
                self.run(|client| async move { client.range(options).await })
            }
            Request::Delete(key) => self.run(|client| async move { client.delete(key).await }),
            Request::DeletePrefix(prefix) => {
                self.run(|client| async move { client.delete_prefix(prefix).await })
            }
            Request::Txn(txn) => self.run(|client| async move { client.txn(txn).await }),
        }
    }

    fn compact(&self, revision: i64) -> Result<i64> {
        self.run(|client| async move { client.compact(revision).await })
    }

    fn watch(
        &self,
        key: Vec<u8>,
        prefix: bool,
        start_revision: i64,
        previous: bool,
    ) -> Result<Arc<RawStream>> {
        let options = WatchOptions::new()
            .start_revision(start_revision)
            .with_flag(prefix, WatchOptions::prefix)
            .with_flag(previous, WatchOptions::previous);
        Ok(RawStream::new(self.client.start_watch(key, options)?))
    }

    fn watches_started(&self) -> Result<i64> {
        self.run(|client| async move { client.watches_started().await })
    }
}

/// A write that succeeds only while the fence's guard is held.
pub(crate) fn execute_fenced(fence: Fence, op: RawOp) -> Result<i64> {
    match op.try_into()? {
        Request::Put(key, value, options) => {
            operation(async move { fence.put_with(key, value, options).await })
        }
        Request::Txn(txn) => operation(async move { fence.txn(txn).await }),
        _ => Err(invalid("only a put or a transaction can be fenced").into()),
    }
}

/// A request by itself, or a step of a transaction.
#[derive(uniffi::Enum)]
pub(crate) enum RawOp {
    Put {
        key: Vec<u8>,
        value: Vec<u8>,
        lease: i64,
        previous: bool,
    },
    Get {
        key: Vec<u8>,
        revision: i64,
        serializable: bool,
    },
    Range {
        prefix: Option<Vec<u8>>,
        start: Option<Vec<u8>>,
        end: Option<Vec<u8>>,
        limit: i64,
        revision: i64,
        sort: String,
        descending: bool,
        keys_only: bool,
        count_only: bool,
        serializable: bool,
        max_create_revision: i64,
    },
    Delete {
        key: Vec<u8>,
        prefix: bool,
    },
    Txn {
        conditions: Vec<RawCompare>,
        then: Vec<RawOp>,
        otherwise: Vec<RawOp>,
    },
}

/// A [`RawOp`] in the core's types.
enum Request {
    Put(Vec<u8>, Vec<u8>, PutOptions),
    Range(RangeOptions),
    Delete(Vec<u8>),
    DeletePrefix(Vec<u8>),
    Txn(Txn),
}

impl TryFrom<RawOp> for Request {
    type Error = Error;

    fn try_from(op: RawOp) -> Result<Self, Error> {
        Ok(match op {
            RawOp::Put {
                key,
                value,
                lease,
                previous,
            } => {
                let options = PutOptions::new().lease(lease);
                Self::Put(
                    key,
                    value,
                    options.with_flag(previous, PutOptions::previous),
                )
            }
            RawOp::Get {
                key,
                revision,
                serializable,
            } => {
                let options = RangeOptions::key(key).revision(revision);
                Self::Range(options.with_flag(serializable, RangeOptions::serializable))
            }
            RawOp::Range {
                prefix,
                start,
                end,
                limit,
                revision,
                sort,
                descending,
                keys_only,
                count_only,
                serializable,
                max_create_revision,
            } => {
                let order = if descending {
                    Order::Descending
                } else {
                    Order::Ascending
                };
                let options = RangeOptions::select(prefix, start, end)?
                    .limit(count("limit", limit)?)
                    .revision(revision)
                    .max_create_revision(max_create_revision)
                    .sort(sort.parse()?, order)
                    .with_flag(keys_only, RangeOptions::keys_only)
                    .with_flag(count_only, RangeOptions::count_only)
                    .with_flag(serializable, RangeOptions::serializable);
                Self::Range(options)
            }
            RawOp::Delete { key, prefix: false } => Self::Delete(key),
            RawOp::Delete { key, prefix: true } => Self::DeletePrefix(key),
            RawOp::Txn {
                conditions,
                then,
                otherwise,
            } => {
                let conditions = conditions.into_iter().map(compare);
                let txn = Txn::new().when(conditions.collect::<Result<Vec<_>, _>>()?);
                Self::Txn(txn.then(steps(then)?).otherwise(steps(otherwise)?))
            }
        })
    }
}

fn steps(ops: Vec<RawOp>) -> Result<Vec<Op>, Error> {
    let step = |op: RawOp| {
        Ok(match op.try_into()? {
            Request::Put(key, value, options) => Op::put_with(key, value, options),
            Request::Range(options) => Op::range(options),
            Request::Delete(key) => Op::delete(key),
            Request::DeletePrefix(prefix) => Op::delete_prefix(prefix),
            Request::Txn(txn) => Op::txn(txn),
        })
    };
    ops.into_iter().map(step).collect()
}

/// A condition. Its target selects `value`, `number` or neither.
#[derive(uniffi::Record)]
pub(crate) struct RawCompare {
    key: Vec<u8>,
    prefix: bool,
    target: String,
    comparison: String,
    value: Vec<u8>,
    number: i64,
}

fn compare(raw: RawCompare) -> Result<Compare, Error> {
    let comparison = raw.comparison.parse();
    let compare = match raw.target.as_str() {
        "exists" => Compare::exists(raw.key),
        "missing" => Compare::missing(raw.key),
        "value" => Compare::value(raw.key, comparison?, raw.value),
        "version" => Compare::version(raw.key, comparison?, raw.number),
        "create_revision" => Compare::create_revision(raw.key, comparison?, raw.number),
        "mod_revision" => Compare::mod_revision(raw.key, comparison?, raw.number),
        "lease" => Compare::lease(raw.key, comparison?, raw.number),
        other => return Err(invalid(format!("unknown comparison target {other:?}"))),
    };
    Ok(compare.with_flag(raw.prefix, Compare::prefix))
}

#[derive(uniffi::Record)]
pub(crate) struct RawKeyValue {
    key: Vec<u8>,
    value: Vec<u8>,
    create_revision: i64,
    mod_revision: i64,
    version: i64,
    lease: i64,
}

impl From<KeyValue> for RawKeyValue {
    fn from(kv: KeyValue) -> Self {
        Self {
            key: kv.key.into(),
            value: kv.value.into(),
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            version: kv.version,
            lease: kv.lease,
        }
    }
}

impl From<PutResult> for Value {
    fn from(result: PutResult) -> Self {
        Self::Put {
            revision: result.revision,
            previous: result.previous.map(RawKeyValue::from),
        }
    }
}

impl From<RangeResult> for Value {
    fn from(result: RangeResult) -> Self {
        Self::Range {
            kvs: list(result.kvs),
            count: result.count.cast_signed(),
            more: result.more,
            revision: result.revision,
        }
    }
}

impl From<TxnResult> for Value {
    fn from(result: TxnResult) -> Self {
        let results = result.responses.into_iter().map(|response| match response {
            OpResult::Put(put) => put.into(),
            OpResult::Range(range) => range.into(),
            OpResult::Deleted(count) => count.into(),
            OpResult::Txn(txn) => txn.into(),
            // A `RawOp` requests nothing else.
            _ => Self::Empty,
        });
        Self::Txn {
            succeeded: result.succeeded,
            revision: result.revision,
            results: results.collect(),
        }
    }
}

#[derive(uniffi::Record)]
pub(crate) struct RawKeyEvent {
    deleted: bool,
    kv: RawKeyValue,
    previous: Option<RawKeyValue>,
}

impl From<WatchBatch> for Value {
    fn from(batch: WatchBatch) -> Self {
        let events = batch.events.into_iter().map(|event| RawKeyEvent {
            deleted: event.kind == EventKind::Delete,
            kv: event.kv.into(),
            previous: event.previous.map(RawKeyValue::from),
        });
        Self::Batch {
            revision: batch.revision,
            events: events.collect(),
        }
    }
}
