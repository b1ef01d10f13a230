//! The checks of a request against the quotas.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use quorate_auth::Actor;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{PutRequest, TxnRequest};
use quorate_proto::log::Amendment;
use quorate_proto::log::command::Op;
use quorate_proto::log::consul_write::Change;
use quorate_proto::v1::queue_change::Action;
use quorate_registry::{InstanceQuotas, KeptInstances, Registry};
use quorate_server_base::quota_terms::Resource::{
    Instances, Leases, Requests, StoredBytes, Watches,
};
use quorate_server_base::quota_terms::{Resource, Subject};
use quorate_server_catalog::quotas;
use quorate_store::{Catalog, Store, consul};
use quorate_types::Error;
use quorate_v2::{Path, V2Action, V2Write, layout};
use tokio::time::Instant;

use super::table::{Account, Table};
use super::{Quotas, exchange, report};
use crate::member::Member;

/// A part of a quota for a proposal in flight, until this is dropped.
pub(crate) struct Reservation(Arc<Account>, Resource, u64);

impl Reservation {
    /// Reserves before it reads the store, or a proposal could be missed in both.
    fn take(
        account: &Arc<Account>,
        resource: Resource,
        amount: u64,
        stored: impl FnOnce() -> u64,
    ) -> Result<Self, Error> {
        let in_flight = account.counts.in_flight[resource].fetch_add(amount, SeqCst) + amount;
        let reservation = Self(account.clone(), resource, amount);
        account.check(resource, || in_flight + stored())?;
        Ok(reservation)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let Self(account, resource, amount) = self;
        account.counts.in_flight[*resource].fetch_sub(*amount, SeqCst);
    }
}

impl Quotas {
    /// Admits a request. It counts for its user and that user's namespace, or without a user for the one that it names:
    /// readers of a namespace must not use up its quota.
    ///
    /// # Errors
    /// `ResourceExhausted`.
    #[inline]
    pub fn admit_request(&self, user: Option<&str>, namespace: Option<&str>) -> Result<(), Error> {
        if self.limits(Requests) {
            self.take_tokens(user, namespace)?;
        }
        if self.0.meter.is_on() {
            self.0.meter.count(user, namespace);
        }
        Ok(())
    }

    fn take_tokens(&self, user: Option<&str>, namespace: Option<&str>) -> Result<(), Error> {
        let table = self.0.table.load();
        let named = namespace
            .filter(|_| !table.has_users)
            .and_then(|name| table.of_namespace(name));
        // The user's own first: what that rejects costs its namespace nothing.
        for account in table.of_user(user).iter().rev().chain(named) {
            if let Some(limit) = account.limit(Requests)
                && !account.counts.bucket.take(limit, self.0.origin.0.elapsed())
            {
                return Err(account.reject(Requests));
            }
        }
        Ok(())
    }

    /// Admits a command that grants a lease or writes keys. Keep the result until the command is applied.
    #[inline]
    pub(crate) fn reserve(
        &self,
        store: &Store,
        by: Actor<'_>,
        op: &Op,
    ) -> Result<Vec<Reservation>, Error> {
        let user = match by {
            Actor::Server => return Ok(Vec::new()),
            Actor::Anonymous => None,
            Actor::User { name, .. } => Some(name),
        };
        match granted_lease(op) {
            // Clients repeat a grant whose response was lost, and rely on "lease already exists".
            Some(id) if self.limits(Leases) && store.leases().time_left(id).is_none() => {
                let table = self.0.table.load();
                let reserve = |one: &Arc<Account>| {
                    Reservation::take(one, Leases, 1, || report::leases(store, &one.users))
                };
                table.of_user(user).iter().map(reserve).collect()
            }
            _ if self.limits(StoredBytes) => reserve_bytes(&self.0.table.load(), store, user, op),
            _ => Ok(Vec::new()),
        }
    }

    /// Admits an amendment that may add a persistent instance. Those that are stored but not live count too.
    ///
    /// # Errors
    /// `ResourceExhausted`.
    pub fn admit_persistent(
        &self,
        registry: &Registry,
        catalog: &Catalog,
        amendment: &Amendment,
    ) -> Result<(), Error> {
        let Some((user, namespace)) = quotas::added_instance(catalog, amendment) else {
            return Ok(());
        };
        self.admit_instance(Some(&user), namespace, |account| {
            let stored = quotas::persistent_instances(catalog, &account.subject);
            Some(live_instances(registry.kept_instances(), account).max(stored as u64))
        })
    }

    /// `used` returns `None` for an account that admits the instance whatever its limit.
    fn admit_instance(
        &self,
        user: Option<&str>,
        namespace: &str,
        used: impl Fn(&Account) -> Option<u64>,
    ) -> Result<(), Error> {
        let table = self.0.table.load();
        let own = table
            .of_user(user)
            .iter()
            .filter(|one| matches!(one.subject, Subject::User(_)));
        let mut accounts = own.chain(
            table
                .of_namespace(namespace)
                .filter(|_| !table.is_root(user)),
        );
        accounts.try_for_each(|account| {
            account.check(Instances, || used(account).map_or(0, |used| used + 1))
        })
    }
}

impl InstanceQuotas for Quotas {
    fn are_set(&self) -> bool {
        self.limits(Instances)
    }

    fn admit(
        &self,
        kept: KeptInstances<'_>,
        user: Option<&str>,
        namespace: &str,
        is_resumed: bool,
    ) -> Result<(), Error> {
        self.admit_instance(user, namespace, |account| {
            let used = live_instances(kept, account);
            let limit = account.limit(Instances).unwrap_or(0);

            (!is_resumed || !account.counts.earlier_instances.may_resume(used, limit))
                .then_some(used)
        })
    }
}

pub(super) fn live_instances(kept: KeptInstances<'_>, account: &Account) -> u64 {
    let counts = &account.counts;
    report::instances(kept, &account.subject)
        + counts.at_edges.load(Relaxed)
        + counts.elsewhere[Instances].load(Relaxed)
}

impl Member {
    /// Admits another watch of a user. One that has a start revision may be resumed after a failover or a restart, so it
    /// is admitted beyond the quota if it can take the place of one that has just ended.
    ///
    /// # Errors
    /// `ResourceExhausted`.
    pub async fn admit_watch_within_quotas(
        &self,
        user: &str,
        has_start_revision: bool,
    ) -> Result<(), Error> {
        let quotas = self.quotas();
        if !quotas.limits(Watches) {
            return Ok(());
        }
        let (table, arrived) = (quotas.0.table.load_full(), Instant::now());
        let is_full = |account: &&Arc<Account>| {
            let used = report::cluster_watches(self, account);
            let is_below_peak = account
                .counts
                .peak_watches
                .iter()
                .any(|peak| used < peak.load(Relaxed));
            !(account.has_room(Watches, || used + 1) || (has_start_revision && is_below_peak))
        };
        let full = || table.of_user(Some(user)).iter().find(is_full);
        // The client may come from a member that no longer has its watches.
        if full().is_some_and(|account| account.counts.elsewhere[Watches].load(Relaxed) > 0) {
            Box::pin(exchange::update(self, arrived)).await;
        }
        full().map_or(Ok(()), |account| Err(account.reject(Watches)))
    }
}

fn granted_lease(op: &Op) -> Option<i64> {
    match op {
        Op::LeaseGrant(grant) => Some(grant.id),
        Op::Consul(write) => match &write.change {
            Some(Change::CreateSession(session)) => Some(session.id?.lease),
            _ => None,
        },
        _ => None,
    }
}

/// A key, and the length of its new value.
type Put<'a> = (Cow<'a, [u8]>, usize);

/// Reserves what each put adds to the size of its key. Which branch a transaction takes is not known, so all count.
fn reserve_bytes(
    table: &Table,
    store: &Store,
    user: Option<&str>,
    op: &Op,
) -> Result<Vec<Reservation>, Error> {
    let mut puts = Vec::new();
    match op {
        _ if table.is_root(user) => {}
        Op::Put(put) => puts.extend(of_put(put)),
        Op::Txn(txn) => add_puts(txn, &mut puts),
        Op::V2(write) => puts.extend(of_v2(write)),
        Op::Consul(write) => {
            if let Some(Change::Txn(txn)) = &write.change {
                let writes = txn
                    .operations
                    .iter()
                    .filter(|one| consul::is_put(one.verb()));
                puts.extend(writes.map(|one| (Cow::Borrowed(one.key.as_bytes()), one.value.len())));
            }
        }
        Op::Queue(change) => {
            if let Some(Action::Put(put)) = &change.action {
                let (prefix, bytes) = quorate_queue::added_bytes(&change.queue, put);
                puts.push((prefix.into(), bytes));
            }
        }
        _ => {}
    }
    puts.sort_unstable_by(|a, b| (&a.0, Reverse(a.1)).cmp(&(&b.0, Reverse(b.1))));
    puts.dedup_by(|a, b| a.0 == b.0);
    let mut growths: Vec<(&Arc<Account>, u64)> = Vec::new();
    for (key, value) in puts {
        let mut accounts = table.of_put(user, &key);
        if accounts.is_empty() {
            continue;
        }
        accounts.sort_unstable_by_key(|account| Arc::as_ptr(account));
        accounts.dedup_by_key(|account| Arc::as_ptr(account));
        let growth = ((key.len() + value) as u64).saturating_sub(store.live_bytes(&key, &[]));
        growths.extend(
            accounts
                .into_iter()
                .filter(|_| growth > 0)
                .map(|account| (account, growth)),
        );
    }
    growths.sort_unstable_by_key(|(account, _)| Arc::as_ptr(account));
    let reserve = |same: &[(&Arc<Account>, u64)]| {
        let (account, growth) = (same[0].0, same.iter().map(|(_, growth)| growth).sum());
        Reservation::take(account, StoredBytes, growth, || {
            report::stored_bytes(store, &account.keys)
        })
    };
    growths
        .chunk_by(|a, b| Arc::ptr_eq(a.0, b.0))
        .map(reserve)
        .collect()
}

fn of_put(put: &PutRequest) -> Option<Put<'_>> {
    (!put.ignore_value).then(|| (Cow::Borrowed(&put.key[..]), put.value.len()))
}

fn add_puts<'a>(txn: &'a TxnRequest, puts: &mut Vec<Put<'a>>) {
    for operation in txn.success.iter().chain(&txn.failure) {
        match &operation.request {
            Some(Request::RequestPut(put)) => puts.extend(of_put(put)),
            Some(Request::RequestTxn(nested)) => add_puts(nested, puts),
            _ => {}
        }
    }
}

/// The key that holds the node. One that is created in order has a name of 20 digits.
fn of_v2(write: &V2Write) -> Option<Put<'_>> {
    use V2Action::{CompareAndSwap, Create, Set, Update};
    let name = if write.in_order {
        "00000000000000000000"
    } else {
        ""
    };
    let path = Path::parse(&format!("{}/{name}", write.path)).ok()?;
    let adds = matches!(write.action(), Set | Create | Update | CompareAndSwap);
    adds.then(|| (layout::node(&path).into(), write.value.len()))
}
