//! Finds the claimed items whose owner's lease has ended, among any number of delayed items.
//!
//! A range of ids has such *orphans* if it has more claims than owners. A server counts a range without reading it, so
//! the search splits a large range at the first byte in which its ids differ, and lists only small ranges.

use bytes::Bytes;

use super::keys::{CLAIMED, Keys, OWNERS};
use crate::engine::protocol::ranges_in;
use crate::kv::{KeyValue, Op, Order, RangeOptions, SortBy, Txn, TxnResult};

/// The most keys that are listed at once.
const PAGE: u32 = 128;
/// The most parts of a range. Each takes three of a transaction's 128 operations.
const PARTS: usize = 16;

/// The first id of a range, and the one after its last.
type Ids = (Vec<u8>, Vec<u8>);

enum Read {
    List(Ids),
    Count(Vec<Ids>),
}

/// One search, in the order of delivery.
pub(crate) struct Search<'a> {
    keys: &'a Keys,
    /// The next read is the last.
    pending: Vec<Read>,
}

impl<'a> Search<'a> {
    pub(crate) fn new(keys: &'a Keys) -> Self {
        let pending = vec![Read::List((Vec::new(), vec![u8::MAX]))];
        Self { keys, pending }
    }

    fn range(&self, directory: &str, (from, to): &Ids) -> RangeOptions {
        let key = |id: &[u8]| [&self.keys.state(directory), id].concat();
        RangeOptions::between(key(from), key(to)).keys_only()
    }

    /// The next read; `None` when the search has ended.
    pub(crate) fn read(&self) -> Option<Txn> {
        let last = |ids| {
            self.range(CLAIMED, ids)
                .sort(SortBy::Key, Order::Descending)
                .limit(1)
        };
        let first = |ids, limit| {
            let [claims, owners] = [CLAIMED, OWNERS].map(|part| self.range(part, ids).limit(limit));
            [claims, owners, last(ids)].map(Op::range)
        };
        Some(match self.pending.last()? {
            Read::List(ids) => Txn::new().then(first(ids, PAGE)),
            Read::Count(parts) => Txn::new().then(parts.iter().flat_map(|ids| first(ids, 1))),
        })
    }

    /// Takes the response to [`Search::read`]. Returns the keys of the orphans that it has shown.
    pub(crate) fn responded(&mut self, result: &TxnResult) -> Vec<Bytes> {
        let parts = match self.pending.pop() {
            Some(Read::List(ids)) => vec![ids],
            Some(Read::Count(parts)) => parts,
            None => Vec::new(),
        };
        let id = |directory, kv: &KeyValue| kv.key[self.keys.state(directory).len()..].to_vec();
        let mut orphans = Vec::new();
        // Backwards, so that the first part is read next.
        for (ids, responses) in parts.into_iter().zip(result.responses.chunks(3)).rev() {
            let [claims, owners, last] = ranges_in(responses);
            let Some((first, last)) = claims.kvs.first().zip(last.kvs.first()) else {
                continue;
            };
            if claims.count <= owners.count {
                continue;
            }
            if claims.count > u64::from(PAGE) {
                let parts = split(&id(CLAIMED, first), &id(CLAIMED, last));
                self.pending.push(Read::Count(parts));
            } else if claims.more || result.responses.len() > 3 {
                self.pending.push(Read::List(ids));
            } else {
                let owners = Vec::from_iter(owners.kvs.iter().map(|owner| id(OWNERS, owner)));
                let is_orphan =
                    |claim: &&KeyValue| owners.binary_search(&id(CLAIMED, claim)).is_err();
                orphans.extend(
                    claims
                        .kvs
                        .iter()
                        .filter(is_orphan)
                        .map(|claim| claim.key.clone()),
                );
            }
        }
        orphans
    }
}

/// Divides the ids from `first` to `last`, which differ, into ranges that separate these two.
fn split(first: &[u8], last: &[u8]) -> Vec<Ids> {
    let common = first.iter().zip(last).take_while(|(a, b)| a == b).count();
    let (low, high) = (first.get(common).map_or(0, |byte| byte + 1), last[common]);
    let step = usize::from(high - low) / (PARTS - 1) + 1;
    let mut bounds = vec![first.to_vec()];
    bounds.extend(
        (low..=high)
            .step_by(step)
            .map(|byte| [&last[..common], &[byte]].concat()),
    );
    bounds.push([last, b"\0"].concat());
    let pairs = bounds.iter().zip(&bounds[1..]);
    pairs.map(|(from, to)| (from.clone(), to.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::model_store::ModelStore;

    #[test]
    fn it_finds_all_orphans_in_order_and_one_among_thousands_in_a_few_small_reads() {
        let (keys, mut rng) = (Keys::new("jobs"), fastrand::Rng::with_seed(1));
        for (count, one_in, most_reads) in [(0, 1, 1), (100, 3, 1), (700, 2, 99), (3000, 3000, 6)] {
            let (mut store, mut puts, mut expected) = (ModelStore::default(), vec![], vec![]);
            for tag in 1..=count {
                let id =
                    Keys::id_of_delayed(rng.u16(..2) * 900, rng.i64(0..90_000), tag, Some("é"));
                let claim = keys.entry(CLAIMED, id.as_str());
                match tag % one_in {
                    0 => expected.push(claim.clone()),
                    _ => puts.push(Op::put(keys.entry(OWNERS, id.as_str()), "")),
                }
                puts.push(Op::put(claim, ""));
            }
            store.txn(Txn::new().then(puts));
            let (mut search, mut found, mut reads) = (Search::new(&keys), vec![], 0);
            while let Some(txn) = search.read() {
                found.extend(search.responded(&store.txn(txn).unwrap()));
                reads += 1;
            }
            expected.sort();
            assert_eq!(found, expected);
            assert!(reads <= most_reads, "{reads} reads of {count}");
        }
    }
}
