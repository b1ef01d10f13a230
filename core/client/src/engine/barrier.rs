//! Waiting at a barrier. As in etcd's recipe, a barrier is the key of its name, and blocks while that key exists.

use quorate_types::Error;

use super::protocol::{Protocol, Step, first};
use crate::kv::{Op, Txn, TxnResult};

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
                self.seen = Some(barrier.create_revision);
                Step::watch(self.name.as_str(), result)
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
}
