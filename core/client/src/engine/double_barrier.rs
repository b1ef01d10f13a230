//! Entering and leaving a double barrier, in the layout of etcd's recipe.
//!
//! | Key | Value |
//! |---|---|
//! | `N/waiters/p<first lease id in hex>`, leased | `{"count": <count>, "confirms": 1}` |
//! | `N/ready/__quorate`, leased | empty; asks the waiters to confirm |
//! | `N/ready` | `{"last": <create revision of the round's youngest member>}` |
//!
//! The key of a dead waiter stays for its TTL, so a restarted one has two. The `count`-th waiter and any later one
//! therefore ask the others to *confirm*, by writing their keys again. Once the oldest `count` have done so after its own
//! arrival, it starts a round by writing `ready`. Waiters without `confirms`, such as etcd's, are taken on trust.
//!
//! The round's members are the waiters
//! that were created at `last` or before, so the round only shrinks, and participants of later rounds can wait under
//! the same prefix. Any participant that finds no member left deletes `ready`, so no step depends on one process.
//!
//! The transaction that starts a round compares up to 100 members' keys, so a member of a larger round may have
//! withdrawn just before. Whoever finds a younger waiter with another count than the oldest in its round deletes that
//! key.

use quorate_types::{Error, ErrorCode};

use super::protocol::{Protocol, Step, Wake, field, first, object, ranges, unchanged};
use crate::kv::{
    Compare, Comparison, KeyValue, Op, Order, PutOptions, RangeOptions, SortBy, Txn, TxnResult,
    prefix_end,
};

/// The members whose keys are compared when a round starts. A transaction has at most 128 comparisons.
const MAX_COMPARED: usize = 100;

#[derive(Clone, Debug)]
struct Keys {
    waiters: String,
    ready: String,
    /// The request for confirmations. It follows `ready`, so that one watch covers both.
    request: String,
}

impl Keys {
    fn new(name: &str) -> Self {
        Self {
            waiters: format!("{name}/waiters/"),
            ready: format!("{name}/ready"),
            request: format!("{name}/ready/__quorate"),
        }
    }

    fn by_age(&self, order: Order, limit: u32) -> RangeOptions {
        let waiters = RangeOptions::prefix(self.waiters.as_str());
        waiters.sort(SortBy::CreateRevision, order).limit(limit)
    }
}

/// The create revision of a round's youngest member. etcd's recipe writes an empty value, once all have entered.
fn last_member(ready: &KeyValue) -> i64 {
    let last = field(ready, "last").filter(|last| (1..ready.mod_revision).contains(last));
    last.unwrap_or(ready.mod_revision)
}

/// Whether the key `N/ready` holds something other than a round, which must be neither obeyed nor deleted.
fn is_data(ready: &KeyValue) -> bool {
    !ready.value.is_empty() && field(ready, "last").is_none()
}

/// Rejects a name whose keys would be among the waiters of another double barrier.
pub(crate) fn check_name(name: &str) -> Result<(), Error> {
    quorate_types::recipe::check_name("double barrier", name)?;
    if name.split('/').skip(1).any(|segment| segment == "waiters") {
        let message = format!("double barrier {name:?}: the segment \"waiters\" is reserved");
        return Err(Error::invalid(message));
    }
    Ok(())
}

/// A participant whose round has started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) key: String,
    pub(crate) token: i64,
    /// Identifies the round: the create revision of its youngest member.
    pub(crate) last: i64,
}

#[derive(Debug)]
enum Sent {
    Read,
    Write,
    /// A request of this wait for an earlier round to end.
    Earlier(Exit),
}

/// Ends when a round has started with this participant in it.
#[derive(Debug)]
pub(crate) struct Entry {
    name: String,
    keys: Keys,
    key: String,
    lease: i64,
    count: u32,
    /// If not, this participant starts a round as soon as it sees `count` keys.
    pub(crate) awaits_confirmations: bool,
    sent: Sent,
}

impl Entry {
    /// A participant keeps its `id` when it takes a new lease. The server may still have the old one, since a restart
    /// extends leases, and a second key would be counted as a second participant.
    pub(crate) fn new(name: &str, count: u32, id: i64, lease: i64) -> Self {
        let keys = Keys::new(name);
        Self {
            name: name.to_owned(),
            // Without the letter, it would be listed as a contender for the lock `N/waiters`.
            key: format!("{}p{id:x}", keys.waiters),
            keys,
            lease,
            count,
            awaits_confirmations: true,
            sent: Sent::Read,
        }
    }

    fn put(&self) -> Op {
        let value = serde_json::json!({ "count": self.count, "confirms": 1 });
        self.put_leased(&self.key, value.to_string())
    }

    fn put_leased(&self, key: &str, value: String) -> Op {
        Op::put_with(key, value, PutOptions::new().lease(self.lease))
    }

    /// Creates this participant's key unless it exists, and reads the `oldest` waiters.
    fn join(&mut self, oldest: u32) -> Txn {
        self.sent = Sent::Read;
        let key = self.key.as_str();
        let reads = [
            Op::get(self.keys.ready.as_str()),
            Op::range(self.keys.by_age(Order::Ascending, oldest)),
            Op::range(self.keys.by_age(Order::Descending, 1).keys_only()),
            Op::get(self.keys.request.as_str()),
        ];
        Txn::new()
            .when([Compare::missing(key)])
            .then([self.put()])
            .then(reads.clone())
            .otherwise([Op::get(key)])
            .otherwise(reads)
    }

    fn joined(&mut self, result: &TxnResult) -> Result<Step<Member>, Error> {
        let own = first(result, 0);
        if let Some(own) = own.filter(|own| own.lease != self.lease) {
            self.sent = Sent::Write;
            return Ok(Step::Send(
                Txn::new().when([unchanged(own)]).then([self.put()]),
            ));
        }
        let token = own.map_or(result.revision, |own| own.create_revision);
        if first(result, 1).is_some_and(is_data) {
            let (name, key) = (&self.name, &self.keys.ready);
            let message = format!(
                "double barrier {name:?}: the key {key:?} holds other data; use another name"
            );
            return Err(Error::new(ErrorCode::Conflict, message));
        }
        let round = first(result, 1).map(last_member);
        if let Some(last) = round.filter(|&last| token <= last) {
            let key = self.key.clone();
            return Ok(Step::End(Member { key, token, last }));
        }
        let [_, _, waiters] = ranges(result);
        let (oldest, total) = (&waiters.kvs, waiters.count);
        let eviction = self.check_counts(oldest)?;
        if let Some(last) = round {
            self.sent = Sent::Earlier(Exit::new(&self.name, Some(last)));
            return Ok(Step::Send(self.read()));
        }
        let requested = first(result, 4).map_or(0, |request| request.mod_revision);
        let is_youngest =
            first(result, 3).is_some_and(|youngest| youngest.create_revision == token);
        let is_unconfirmed =
            |waiter: &KeyValue| waiter.mod_revision < token && field(waiter, "confirms").is_some();
        let (count, ready) = (u64::from(self.count), self.keys.ready.as_str());
        let wake = Wake::after(ready, result.revision);
        let await_request =
            Step::Watch(wake.clone().up_to(prefix_end(self.keys.request.as_bytes())));
        let write = if let Some(eviction) = eviction {
            eviction
        } else if let Some(own) = own.filter(|own| own.mod_revision < requested) {
            Txn::new().when([unchanged(own)]).then([self.put()])
        } else if total < count || (total == count && !is_youngest) {
            return Ok(await_request);
        } else if oldest.len() < self.count as usize {
            return Ok(Step::Send(self.join(self.count)));
        } else if oldest.iter().any(|waiter| waiter.create_revision > token) {
            return Ok(await_request);
        } else if !self.awaits_confirmations || !oldest.iter().any(is_unconfirmed) {
            self.start(oldest)
        } else if requested < token {
            let request = self.put_leased(&self.keys.request, String::new());
            let is_waiting = Compare::create_revision(self.key.as_str(), Comparison::Equal, token);
            Txn::new()
                .when([Compare::missing(ready), is_waiting])
                .then([self.put(), request])
        } else {
            let end = prefix_end(self.keys.waiters.as_bytes());
            return Ok(Step::Watch(wake.up_to(end)));
        };
        self.sent = Sent::Write;
        Ok(Step::Send(write))
    }

    /// The oldest waiter that states a count decides; those of etcd's recipe state none. A younger one with another count
    /// is rejected, but its key may stay until its lease ends, so this returns a transaction that deletes it.
    fn check_counts(&self, waiters: &[KeyValue]) -> Result<Option<Txn>, Error> {
        let (name, count) = (&self.name, i64::from(self.count));
        let mut counts = waiters
            .iter()
            .filter_map(|waiter| Some((waiter, field(waiter, "count")?)));
        let Some((decider, other)) = counts.next() else {
            return Ok(None);
        };
        if other == count {
            let rejected = counts.find(|&(_, other)| other != count);
            return Ok(rejected.map(|(rejected, _)| {
                Txn::new()
                    .when([Compare::missing(self.keys.ready.as_str())])
                    .when([decider, rejected].map(unchanged))
                    .then([Op::delete(rejected.key.to_vec())])
            }));
        }
        let message = format!(
            "double barrier {name:?} is in use with a count of {other}, not {count}; give every participant the same count"
        );
        Err(Error::new(ErrorCode::Conflict, message))
    }

    /// Starts a round, unless one of its members has gone. The oldest is always compared: it would have been in any
    /// other round that started and ended since it was read.
    fn start(&self, members: &[KeyValue]) -> Txn {
        let last = members.last().map_or(0, |member| member.create_revision);
        let youngest = members.iter().skip(1).rev();
        let compared = members.iter().take(1).chain(youngest).take(MAX_COMPARED);
        Txn::new()
            .when([Compare::missing(self.keys.ready.as_str())])
            .when(compared.map(|kv| {
                Compare::create_revision(kv.key.to_vec(), Comparison::Equal, kv.create_revision)
            }))
            .then([Op::put(self.keys.ready.as_str(), object("last", last))])
            .then([Op::delete(self.keys.request.as_str())])
    }
}

impl Protocol for Entry {
    type Outcome = Member;

    fn read(&mut self) -> Txn {
        match &mut self.sent {
            Sent::Earlier(exit) => exit.read(),
            Sent::Read | Sent::Write => self.join(1),
        }
    }

    fn next(&mut self, result: &TxnResult) -> Result<Step<Member>, Error> {
        match &mut self.sent {
            Sent::Read => self.joined(result),
            Sent::Write => Ok(Step::Send(self.join(1))),
            Sent::Earlier(exit) => Ok(match exit.next(result)? {
                Step::Send(txn) => Step::Send(txn),
                Step::Watch(wake) => Step::Watch(wake),
                Step::End(()) => Step::Send(self.join(1)),
            }),
        }
    }
}

/// Waits for a round to end, then deletes `ready` if it has no members.
#[derive(Debug)]
pub(crate) struct Exit {
    keys: Keys,
    /// [`Member::last`] of the round to wait for, if any.
    round: Option<i64>,
    is_deleting: bool,
}

impl Exit {
    pub(crate) fn new(name: &str, round: Option<i64>) -> Self {
        Self {
            keys: Keys::new(name),
            round,
            is_deleting: false,
        }
    }
}

impl Protocol for Exit {
    type Outcome = ();

    fn read(&mut self) -> Txn {
        // Members tend to leave in the order of their arrival, so the youngest is the best one to watch.
        let youngest = self.keys.by_age(Order::Descending, 1);
        let youngest = self.round.map(|last| youngest.max_create_revision(last));
        Txn::new()
            .then([Op::get(self.keys.ready.as_str())])
            .then([Op::range(self.keys.by_age(Order::Ascending, 1))])
            .then(youngest.map(Op::range))
    }

    fn next(&mut self, result: &TxnResult) -> Result<Step<()>, Error> {
        if self.is_deleting {
            return Ok(Step::End(()));
        }
        if let Some(member) = first(result, 2) {
            return Ok(Step::Watch(Wake::after(
                member.key.to_vec(),
                result.revision,
            )));
        }
        let oldest = first(result, 1).map_or(i64::MAX, |waiter| waiter.create_revision);
        let has_ended = |ready: &&KeyValue| !is_data(ready) && last_member(ready) < oldest;
        let Some(ready) = first(result, 0).filter(has_ended) else {
            return Ok(Step::End(()));
        };
        self.is_deleting = true;
        let delete = Op::delete(self.keys.ready.as_str());
        Ok(Step::Send(
            Txn::new().when([unchanged(ready)]).then([delete]),
        ))
    }
}

#[cfg(test)]
#[path = "double_barrier_tests.rs"]
mod tests;
