//! Limits on leases, on watches, and on the waiters of a lock or an election.
//!
//! They are checked before a command is proposed, never when it is applied: members may have different settings, and a
//! log entry must have the same effect on all of them.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_auth::{Actor, AuthState};
use quorate_proto::etcdserverpb::range_request::SortTarget;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{LeaseGrantResponse, RangeRequest, TxnRequest, TxnResponse};
use quorate_proto::log::LeaseGrant;
use quorate_registry::Limit;
use quorate_server_base::service_error::ServiceError;
use quorate_share::{Tally, Usage};
use quorate_types::Error;

use crate::member::Member;

/// The limits that a member applies to its own clients and tasks.
#[derive(Clone, Debug)]
pub struct Limits {
    pub leases: Limit,
    /// Per lock or election, the holder included.
    pub waiters: Limit,
    /// The limit on the watches of this member's clients.
    pub watches: Limit,
    pub watches_by_user: Arc<Mutex<Tally<String>>>,
    pub persistent_instances: usize,
    /// Probes in flight.
    pub probes: usize,
    pub in_flight: InFlight,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            leases: Limit::new("--max-leases", 5_000_000),
            waiters: Limit::new("--max-waiters", 100_000),
            watches: Limit::new("--max-watches", 5_000_000),
            watches_by_user: Arc::default(),
            persistent_instances: 100_000,
            probes: 256,
            in_flight: InFlight::default(),
        }
    }
}

/// Counts proposals that the store may not show yet, so that a burst of requests cannot overshoot a limit.
#[derive(Clone, Debug, Default)]
pub struct InFlight(Arc<Mutex<HashMap<Addition, usize>>>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Addition {
    Lease,
    /// In the queue with this prefix.
    Waiter(Vec<u8>),
}

/// One proposal in flight, until this is dropped.
pub(super) struct Reservation<'a> {
    of: &'a InFlight,
    addition: Addition,
}

impl InFlight {
    /// Also returns the number of other proposals of the kind. Read the store afterwards, or one could be missed in both.
    fn reserve(&self, addition: Addition) -> (Reservation<'_>, usize) {
        let mut counts = self.0.lock();
        let count = counts.entry(addition.clone()).or_default();
        *count += 1;
        (Reservation { of: self, addition }, *count - 1)
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let mut counts = self.of.0.lock();
        match counts.get_mut(&self.addition) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(&self.addition)),
        }
    }
}

impl Member {
    /// Grants a lease, unless `--max-leases` is reached and its user has a share of that.
    pub async fn lease_grant_within_limits(
        &self,
        by: Actor<'_>,
        grant: LeaseGrant,
    ) -> Result<LeaseGrantResponse, ServiceError> {
        let _reservation = self.reserve_lease(by, grant.id)?;
        self.lease_grant(by, grant).await
    }

    /// Also returns the number of other grants in flight.
    pub(super) fn reserve_lease(
        &self,
        by: Actor<'_>,
        id: i64,
    ) -> Result<(Reservation<'_>, usize), ServiceError> {
        let limits = &self.options().limits;
        let (reservation, others) = limits.in_flight.reserve(Addition::Lease);
        let leases = self.store().leases();
        let count = others + leases.count();
        // Clients repeat a grant whose response was lost, and rely on "lease already exists".
        if limits.leases.is_reached(count) && leases.time_left(id).is_none() {
            let mut usage = match by {
                Actor::User { name, .. } if self.auth_state().is_enabled() => {
                    leases.usage(name, self.is_root(by))
                }
                _ => Usage {
                    total: leases.count(),
                    held: count,
                    is_root: false,
                },
            };
            // Whose the grants in flight are is not known.
            (usage.total, usage.held) = (usage.total + others, usage.held + others);
            limits.leases.check_share("lease", usage)?;
        }
        Ok((reservation, others))
    }

    /// Admits another watch, unless `--max-watches` is reached and the user has a share of that.
    pub fn admit_watch(&self, by: Actor<'_>, user: &str) -> Result<(), Error> {
        let limits = &self.options().limits;
        let is_root = self.is_root(by);
        let usage = limits.watches_by_user.lock().usage(user, is_root);
        limits.watches.check_share("watch", usage)
    }

    pub(super) fn is_root(&self, by: Actor<'_>) -> bool {
        let is_root =
            |auth: &AuthState| auth.is_enabled() && auth.rights(by).is_ok_and(|it| it.is_root());
        self.store().auth().with(is_root)
    }

    /// Proposes a transaction, unless it joins a wait queue that has reached `--max-waiters`.
    pub async fn txn_within_limits(
        &self,
        by: Actor<'_>,
        txn: TxnRequest,
    ) -> Result<TxnResponse, ServiceError> {
        let _reservation = match joined_queue(&txn) {
            Some((key, first)) => self.reserve_waiter(key, first)?,
            None => None,
        };
        let _rows = self.store().preload_txn(&txn);
        self.txn(by, txn).await
    }

    fn reserve_waiter(
        &self,
        key: &[u8],
        first: &RangeRequest,
    ) -> Result<Option<Reservation<'_>>, ServiceError> {
        // An invalid request gets its error from the transaction.
        let count =
            |range: &RangeRequest| self.range(range).map_or(0, |found| found.count as usize);
        let own = RangeRequest {
            key: key.to_vec(),
            count_only: true,
            ..RangeRequest::default()
        };
        if count(&own) > 0 {
            return Ok(None);
        }
        let limits = &self.options().limits;
        let waiter = Addition::Waiter(first.key.clone());
        let (reservation, others) = limits.in_flight.reserve(waiter);
        let count = others
            + count(&RangeRequest {
                count_only: true,
                ..first.clone()
            });
        if limits.waiters.is_reached(count) {
            let admitted = limits.waiters.check("waiter", count);
            admitted?;
        }
        Ok(Some(reservation))
    }
}

/// Recognizes the transaction with which the lock service, the SDKs and etcd's `concurrency` package join a wait queue:
/// it puts a leased key and then reads the oldest key of that key's prefix. Returns the key and the read.
fn joined_queue(txn: &TxnRequest) -> Option<(&[u8], &RangeRequest)> {
    let (put, read) = (txn.success.first()?, txn.success.last()?);
    let (Request::RequestPut(put), Request::RequestRange(first)) =
        (put.request.as_ref()?, read.request.as_ref()?)
    else {
        return None;
    };
    let joins = put.lease != 0
        && first.limit == 1
        && first.sort_target() == SortTarget::Create
        && first.key.ends_with(b"/")
        && put.key.starts_with(&first.key);
    joins.then_some((&put.key[..], first))
}
