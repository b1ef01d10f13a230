//! The wait queue entries (tickets) of shared locks and semaphores. They queue with [exclusive tickets](super::ticket),
//! by create revision.
//!
//! | ticket | key under `<name>/` | granted when |
//! |---|---|---|
//! | exclusive | `<lease>`; Go's `write/<time>` | no key is older |
//! | reader | `read/shared/<lease>`; Go's `read/<time>` | no ticket of another kind is older |
//! | permit | `permits=<limit>/<lease>` | the same, and fewer than `limit` permits are older |
//!
//! The set of older tickets only shrinks, so a condition that was true once stays true. Every grant
//! comes from a transaction that creates the ticket or checks that it still exists.
//!
//! Only the first waiter of a semaphore watches all permits. Each later one watches its predecessor,
//! which rewrites its ticket when it is granted. So a release wakes two waiters.

use quorate_proto::etcdserverpb::range_request::SortOrder;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest};

use super::protocol::{Wake, as_range};
use super::ticket::{created_at, oldest, prefix_of, put, read, single};
use crate::kv::{KeyValue, RangeResult, TxnResult, prefix_end};

/// The greatest limit of a semaphore. A waiter reads up to that many keys per check.
pub const MAX_LIMIT: u32 = 10_000;

const WRITERS: &str = "write/";
const READERS: &str = "read/";
const PERMITS: &str = "permits=";
/// Keys per read while skipping those under the name that are not its tickets.
const PAGE: i64 = 128;

/// The kind of tickets that can be granted together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    Readers,
    /// At most this many hold.
    Permits(u32),
}

/// The ticket's next action, which the caller performs, or its result.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    /// Run this idempotent transaction, then call [`SharedTicket::responded`].
    Txn(TxnRequest),
    /// Wait for this, then call [`SharedTicket::woken`].
    Await(Wake),
    /// Granted, with this create revision.
    Held(i64),
    /// The ticket cannot be granted without waiting.
    Busy,
    /// The ticket's lease has ended, or its key was deleted.
    Gone,
    /// The semaphore is in use with this other limit. No ticket was created.
    OtherLimit(String),
}

/// The transaction in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Checks the tickets of a name without creating one.
    Probing,
    Entering,
    Checking,
    /// Rewrites a granted permit, which wakes its successor.
    Announcing,
}

/// A reader's or a permit's position in a wait queue.
#[derive(Debug)]
pub(crate) struct SharedTicket {
    prefix: Vec<u8>,
    /// The prefix of the tickets that it can hold with.
    directory: Vec<u8>,
    key: Vec<u8>,
    sharing: Sharing,
    lease: i64,
    waits: bool,
    phase: Phase,
    /// The ticket's create revision; 0 while unknown.
    created: i64,
    /// Older tickets of other kinds were created at this revision at the latest; 0 while unknown.
    newest_rival: i64,
    /// Keys per read of other kinds.
    page: i64,
}

impl SharedTicket {
    pub(crate) fn new(name: &str, sharing: Sharing, lease: i64, waits: bool) -> Self {
        let directory = match sharing {
            Sharing::Readers => format!("{name}/{READERS}shared/"),
            Sharing::Permits(limit) => format!("{name}/{PERMITS}{limit}/"),
        };
        Self {
            prefix: prefix_of(name),
            key: format!("{directory}{lease:x}").into_bytes(),
            directory: directory.into_bytes(),
            sharing,
            lease,
            waits,
            phase: Phase::Entering,
            created: 0,
            newest_rival: 0,
            page: 1,
        }
    }

    /// Only reads, and ends with `Held(0)` if a ticket would have been granted at once.
    pub(crate) fn probe(name: &str, sharing: Sharing) -> Self {
        Self {
            phase: Phase::Probing,
            ..Self::new(name, sharing, 0, false)
        }
    }

    pub(crate) fn key(&self) -> &[u8] {
        &self.key
    }

    /// The first step. Its compares keep out a second limit, and make it safe to repeat.
    pub(crate) fn start(&self) -> Step {
        let mut txn = TxnRequest {
            compare: vec![created_at(&self.key, 0)],
            success: self.rivals().map(read).into(),
            failure: vec![read(single(&self.key))],
        };
        if self.limit().is_some() {
            let permits = self.under(PERMITS);
            let above = (prefix_end(&self.directory), prefix_end(&permits));
            for (key, range_end) in [(permits, self.directory.clone()), above] {
                txn.compare.push(none_in(&key, range_end.clone()));
                txn.failure.push(read(RangeRequest {
                    key,
                    range_end,
                    limit: 1,
                    ..RangeRequest::default()
                }));
            }
            txn.success.push(read(RangeRequest {
                key: self.directory.clone(),
                range_end: prefix_end(&self.directory),
                count_only: true,
                ..RangeRequest::default()
            }));
        }
        if self.phase == Phase::Entering {
            // A put first and this read last is how a server recognizes a waiter, for `--max-waiters`.
            txn.success
                .insert(0, put(&self.key, Vec::new(), self.lease));
            txn.success.push(read(RangeRequest {
                keys_only: true,
                ..oldest(&self.prefix)
            }));
        }
        Step::Txn(txn)
    }

    pub(crate) fn responded(&mut self, result: &TxnResult) -> Step {
        let reads: Vec<_> = result.responses.iter().filter_map(as_range).collect();
        match (self.phase, result.succeeded) {
            (Phase::Probing | Phase::Entering, true) => self.entered(&reads, result.revision),
            (Phase::Probing | Phase::Entering, false) => self.not_entered(&reads),
            (Phase::Checking, true) => self.checked(&reads, result.revision),
            (Phase::Announcing, true) => Step::Held(self.created),
            (Phase::Checking | Phase::Announcing, false) => Step::Gone,
        }
    }

    /// The awaited event has happened, or may have.
    pub(crate) fn woken(&mut self) -> Step {
        self.check()
    }

    fn entered(&mut self, reads: &[&RangeResult], revision: i64) -> Step {
        if self.phase == Phase::Entering {
            (self.created, self.newest_rival) = (revision, revision - 1);
        }
        let Some((rivals, permits)) = reads.split_first_chunk() else {
            return Step::Gone;
        };
        let counts = permits.first().zip(self.limit());
        let own = u64::from(self.phase == Phase::Entering);
        if counts.is_some_and(|(all, limit)| all.count >= u64::from(limit) + own) {
            return if self.waits { self.check() } else { Step::Busy };
        }
        // No successor watches a permit that had fewer than `limit` before it from the start.
        let granted = Step::Held(self.created);
        self.pass_rivals(rivals, revision).unwrap_or(granted)
    }

    /// The ticket exists because the response to an earlier attempt was lost, or another limit is in use.
    fn not_entered(&mut self, reads: &[&RangeResult]) -> Step {
        match reads.iter().find_map(|read| read.kvs.first()) {
            Some(own) if own.key == self.key => {
                (self.created, self.newest_rival) = (own.create_revision, own.create_revision - 1);
                self.check()
            }
            Some(other) => {
                let rest = other.key.iter().skip(self.prefix.len() + PERMITS.len());
                let limit = rest.take_while(|&&byte| byte != b'/');
                Step::OtherLimit(limit.map(|byte| byte.escape_ascii().to_string()).collect())
            }
            None => Step::Gone,
        }
    }

    /// Reads the newest older tickets, if this one still exists.
    fn check(&mut self) -> Step {
        if self.phase == Phase::Probing {
            return self.start();
        }
        self.phase = Phase::Checking;
        let permits = self.limit().map(|limit| RangeRequest {
            sort_order: SortOrder::Descend as i32,
            max_create_revision: self.created - 1,
            limit: i64::from(limit) + 1,
            keys_only: true,
            ..oldest(&self.directory)
        });
        Step::Txn(TxnRequest {
            compare: vec![created_at(&self.key, self.created)],
            success: self.rivals().into_iter().chain(permits).map(read).collect(),
            failure: Vec::new(),
        })
    }

    fn checked(&mut self, reads: &[&RangeResult], revision: i64) -> Step {
        let Some((rivals, permits)) = reads.split_first_chunk() else {
            return Step::Gone;
        };
        let Some(limit) = self.limit() else {
            let granted = Step::Held(self.created);
            return self.pass_rivals(rivals, revision).unwrap_or(granted);
        };
        let Some(older) = permits.first().map(|read| &read.kvs) else {
            return Step::Gone;
        };
        if older.len() > limit as usize {
            // The predecessor has `limit` permits before it, so it has yet to announce its grant.
            return self.wait(older[0].key.to_vec(), Vec::new(), revision, true);
        }
        if let Some(step) = self.pass_rivals(rivals, revision) {
            return step;
        }
        if older.len() == limit as usize {
            let end = prefix_end(&self.directory);
            return self.wait(self.directory.clone(), end, revision, false);
        }
        self.phase = Phase::Announcing;
        Step::Txn(self.announcement())
    }

    /// Rewrites the ticket, unless a Go writer waits: it orders tickets by modification revision, and
    /// would overtake this one. The successor then sleeps until this ticket is deleted.
    fn announcement(&self) -> TxnRequest {
        let writers = self.under(WRITERS);
        let rewrite = TxnRequest {
            compare: vec![none_in(&writers, prefix_end(&writers))],
            success: vec![put(&self.key, Vec::new(), self.lease)],
            failure: Vec::new(),
        };
        TxnRequest {
            compare: vec![created_at(&self.key, self.created)],
            success: vec![RequestOp {
                request: Some(Request::RequestTxn(rewrite)),
            }],
            failure: Vec::new(),
        }
    }

    /// The next step, unless it is certain that no ticket of another kind is older.
    fn pass_rivals(&mut self, reads: &[&RangeResult; 3], revision: i64) -> Option<Step> {
        let keys = reads.iter().flat_map(|read| &read.kvs);
        let tickets = keys.filter(|kv| self.is_ticket(kv));
        if let Some(rival) = tickets.max_by_key(|kv| kv.create_revision) {
            return Some(self.wait(rival.key.to_vec(), Vec::new(), revision, false));
        }
        let is_full = |read: &&&RangeResult| i64::try_from(read.kvs.len()) == Ok(self.page);
        let ends = reads
            .iter()
            .filter(is_full)
            .filter_map(|read| read.kvs.last());
        self.newest_rival = ends.map(|kv| kv.create_revision - 1).max()?;
        self.page = PAGE;
        Some(self.check())
    }

    fn wait(&self, key: Vec<u8>, range_end: Vec<u8>, read_at: i64, on_put: bool) -> Step {
        if !self.waits {
            return Step::Busy;
        }
        let wake = Wake::after(key, read_at).up_to(range_end);
        Step::Await(Wake { on_put, ..wake })
    }

    /// Reads of the newest older keys in the ranges of the other kinds.
    fn rivals(&self) -> [RangeRequest; 3] {
        let newest = |prefix: &[u8]| RangeRequest {
            sort_order: SortOrder::Descend as i32,
            max_create_revision: self.newest_rival,
            limit: self.page,
            ..oldest(prefix)
        };
        let exclusive = RangeRequest {
            // After every hexadecimal number.
            range_end: self.under("g"),
            ..newest(&self.prefix)
        };
        let other = match self.sharing {
            Sharing::Readers => PERMITS,
            Sharing::Permits(_) => READERS,
        };
        let [writers, others] = [WRITERS, other].map(|kind| newest(&self.under(kind)));
        [exclusive, writers, others]
    }

    /// Whether a key under the name is one of its tickets, and not data or the ticket of a longer name.
    fn is_ticket(&self, kv: &KeyValue) -> bool {
        let rest = kv.key.get(self.prefix.len()..).unwrap_or_default();
        let rest = String::from_utf8_lossy(rest);
        let (directory, id) = rest.split_at(rest.rfind('/').map_or(0, |slash| slash + 1));
        // Go writes a negative id with a sign.
        let is_lease = i64::from_str_radix(id, 16) == Ok(kv.lease);
        let is_number = |text: &str| text.parse::<u64>().is_ok();
        let limit = directory.strip_prefix(PERMITS);
        kv.lease != 0
            && match directory {
                WRITERS | READERS => is_number(id),
                "" | "read/shared/" => is_lease,
                _ => {
                    is_lease
                        && limit
                            .and_then(|l| l.strip_suffix('/'))
                            .is_some_and(is_number)
                }
            }
    }

    fn limit(&self) -> Option<u32> {
        match self.sharing {
            Sharing::Readers => None,
            Sharing::Permits(limit) => Some(limit),
        }
    }

    fn under(&self, rest: &str) -> Vec<u8> {
        [&self.prefix, rest.as_bytes()].concat()
    }
}

/// Holds if the range has no key.
fn none_in(key: &[u8], range_end: Vec<u8>) -> Compare {
    Compare {
        range_end,
        ..created_at(key, 0)
    }
}

#[cfg(test)]
#[path = "shared_ticket_tests.rs"]
mod tests;
