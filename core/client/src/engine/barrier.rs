//! Waiting at a barrier. As in etcd's recipe, a barrier is the key of its name, and blocks while that key exists.

use quorate_types::{Error, ErrorCode};

use super::protocol::{Protocol, Step, Wake, first};
use crate::kv::{KeyValue, Op, Txn, TxnResult};

/// The error of a call that cannot use the `existing` key.
pub(crate) fn conflict(name: &str, existing: &KeyValue) -> Error {
    let state = if !existing.value.is_empty() {
        "is a key that holds data; use another name"
    } else if existing.lease == 0 {
        "is already set"
    } else {
        "is already held"
    };
    Error::new(ErrorCode::Conflict, format!("barrier {name:?} {state}"))
}

/// Ends when the barrier that it saw first has been removed, even if another has been set since.
#[derive(Debug)]
pub(crate) struct Removal {
    name: String,
    /// The barrier's create revision at the last read.
    seen: Option<i64>,
}

impl Removal {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            seen: None,
        }
    }
}

impl Protocol for Removal {
    type Outcome = ();

    fn read(&mut self) -> Txn {
        Txn::new().then([Op::get(self.name.as_str())])
    }

    fn next(&mut self, result: &TxnResult) -> Result<Step<()>, Error> {
        Ok(match first(result, 0) {
            // An older barrier is that of a restored cluster, and still blocks.
            Some(barrier) if self.seen.is_none_or(|seen| barrier.create_revision <= seen) => {
                if !barrier.value.is_empty() {
                    return Err(conflict(&self.name, barrier));
                }
                self.seen = Some(barrier.create_revision);
                Step::Watch(Wake::after(self.name.as_str(), result.revision))
            }
            _ => Step::End(()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::model_store::ModelStore;
    use super::super::protocol::Simulated;
    use super::*;

    #[test]
    fn a_waiter_passes_a_barrier_that_was_removed_and_set_again_but_not_one_that_was_rewritten() {
        let mut store = ModelStore::default();
        let set = || Txn::new().then([Op::put("gate", "")]);
        store.txn(set());
        let mut waiter = Simulated::new(Removal::new("gate"));
        assert_eq!(waiter.settle(&mut store), Ok(None));
        store.txn(set());
        assert_eq!(waiter.settle(&mut store), Ok(None));
        store.txn(Txn::new().then([Op::delete("gate")]));
        store.txn(set());
        assert_eq!(waiter.settle(&mut store), Ok(Some(())));
    }

    #[test]
    fn waiting_for_a_key_that_holds_data_is_a_conflict() {
        let mut store = ModelStore::default();
        store.txn(Txn::new().then([Op::put("gate", "data")]));
        let waited = Simulated::new(Removal::new("gate")).settle(&mut store);
        assert_eq!(waited.unwrap_err().code(), ErrorCode::Conflict);
    }
}
