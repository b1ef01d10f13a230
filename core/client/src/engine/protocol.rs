//! The form that barriers and run once share: a sequence of transactions and of waits for a change.
//!
//! Every transaction is idempotent, so that it can be repeated when its response is lost. A wait may end without a
//! change, as it does after a compaction, so a protocol always reads again after one.
//!
//! The functions that take a transaction's result apart are for all recipes.

use std::sync::LazyLock;

use quorate_types::Error;

use crate::kv::{Compare, KeyValue, OpResult, RangeResult, Txn, TxnResult};

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step<T> {
    /// Send this, and pass the result to [`Protocol::next`].
    Send(Txn),
    /// Wait for this, then go on with [`Protocol::read`].
    Watch(Wake),
    End(T),
}

/// A deletion in a range, at `revision` or later; with `on_put`, any change.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Wake {
    pub(crate) key: Vec<u8>,
    /// Empty for `key` alone.
    pub(crate) range_end: Vec<u8>,
    pub(crate) revision: i64,
    pub(crate) on_put: bool,
}

impl Wake {
    /// The first change of `key` after a read at `read_at`.
    pub(crate) fn after(key: impl Into<Vec<u8>>, read_at: i64) -> Self {
        Self {
            key: key.into(),
            range_end: Vec::new(),
            revision: read_at + 1,
            on_put: true,
        }
    }

    /// The same for the keys from `key` to before `range_end`.
    pub(crate) fn up_to(self, range_end: Vec<u8>) -> Self {
        Self { range_end, ..self }
    }
}

pub(crate) trait Protocol {
    type Outcome;

    /// The transaction to send first, and after each wait.
    fn read(&mut self) -> Txn;

    /// The step after a transaction.
    fn next(&mut self, result: &TxnResult) -> Result<Step<Self::Outcome>, Error>;
}

/// The first `N` responses of a transaction. One that is missing or no range counts as empty.
pub(crate) fn ranges<const N: usize>(result: &TxnResult) -> [&RangeResult; N] {
    ranges_in(&result.responses)
}

/// The same for a part of the responses.
pub(crate) fn ranges_in<const N: usize>(responses: &[OpResult]) -> [&RangeResult; N] {
    static EMPTY: LazyLock<RangeResult> = LazyLock::new(RangeResult::default);
    std::array::from_fn(|index| responses.get(index).and_then(as_range).unwrap_or(&EMPTY))
}

/// The result of an operation, if that is a read.
pub(crate) fn as_range(response: &OpResult) -> Option<&RangeResult> {
    match response {
        OpResult::Range(range) => Some(range),
        _ => None,
    }
}

/// The first key that a transaction's operation has read.
pub(crate) fn first(result: &TxnResult, index: usize) -> Option<&KeyValue> {
    as_range(result.responses.get(index)?)?.kvs.first()
}

/// Holds while the key is as it was read.
pub(crate) fn unchanged(kv: &KeyValue) -> Compare {
    Compare::written_at(kv.key.to_vec(), kv.mod_revision)
}

/// A number in a key's JSON object. Other fields are ignored, so that a later release can add some.
pub(crate) fn field(kv: &KeyValue, name: &str) -> Option<i64> {
    let object: serde_json::Value = serde_json::from_slice(&kv.value).ok()?;
    object.get(name)?.as_i64()
}

/// A JSON object with one number, for [`field`].
pub(crate) fn object(name: &str, number: i64) -> String {
    serde_json::json!({ name: number }).to_string()
}

/// Runs a protocol against the model, one request at a time.
#[cfg(test)]
pub(crate) struct Simulated<P: Protocol> {
    protocol: P,
    step: Step<P::Outcome>,
}

#[cfg(test)]
impl<P: Protocol<Outcome: Clone>> Simulated<P> {
    pub(crate) fn new(mut protocol: P) -> Self {
        let step = Step::Send(protocol.read());
        Self { protocol, step }
    }

    /// Takes one step, if it can. A disturbed step loses its response, or ends its wait early.
    pub(crate) fn advance(
        &mut self,
        store: &mut super::model_store::ModelStore,
        is_disturbed: bool,
    ) -> Result<Option<P::Outcome>, Error> {
        match &self.step {
            Step::Send(txn) => {
                let no_lease = || Error::new(quorate_types::ErrorCode::NotFound, "no such lease");
                let result = store.txn(txn.clone()).ok_or_else(no_lease)?;
                if !is_disturbed {
                    self.step = self.protocol.next(&result)?;
                }
            }
            Step::Watch(wake) => {
                let changed = store.changed_in(&wake.key, &wake.range_end, wake.revision);
                if is_disturbed || !changed.is_empty() {
                    self.step = Step::Send(self.protocol.read());
                }
            }
            Step::End(outcome) => return Ok(Some(outcome.clone())),
        }
        Ok(None)
    }

    /// Advances to the end, or to a wait that nothing has ended.
    pub(crate) fn settle(
        &mut self,
        store: &mut super::model_store::ModelStore,
    ) -> Result<Option<P::Outcome>, Error> {
        for _ in 0..50 {
            if let Some(outcome) = self.advance(store, false)? {
                return Ok(Some(outcome));
            }
        }
        assert!(matches!(self.step, Step::Watch(_)), "a busy loop");
        Ok(None)
    }
}
