//! Reads of keys and prefixes, and transactions, of which a single write is the simplest.

use quorate_auth::{Access, Actor, Rights};
use quorate_proto::log::consul_write::Change;
use quorate_proto::log::{ConsulOutcome, ConsulTxn};
use quorate_proto::mvccpb::KeyValue;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{Kind, ServiceError, denied, no_leader, refused};
use quorate_server_node::auth::Identity;
use quorate_server_node::member::Member;
use quorate_store::consul::{Found, Scope, is_read_only, may_run};
use quorate_store::{Store, VisibleKeys, prefix_end};

use super::{Indexed, ReadOptions, Wait};
use crate::key_events::KeyEvents;
use crate::{Caller, Service};

impl Service {
    /// A single key needs the right to read it. A prefix has only the keys that the caller may read.
    pub async fn consul_read(
        &self,
        caller: &Caller,
        key: &str,
        scope: Scope,
        options: ReadOptions,
    ) -> Result<Indexed<KeyValue>, ServiceError> {
        let is_allowed = |rights: &Rights<'_>| {
            scope != Scope::Key || rights.may_access(Access::Read, key.as_bytes(), &[])
        };
        let (member, identity) = match self.admit_keys(caller, is_allowed).await {
            Err(error) if scope != Scope::Key => {
                return self.empty_if_anonymous(caller, options, error).await;
            }
            admitted => admitted?,
        };
        let mut wait = Wait::new(member, caller, options);
        loop {
            let explain = explain_timeout(member);
            wait.before_read().await.map_err(explain)?;
            let found = self.read_visible(member, &identity, key, scope).await?;
            self.auth().recheck(&identity, is_allowed).map_err(denied)?;
            if found.is_trackable {
                track(member, key, options.is_stale).await;
            }
            if wait.is_over(found.changed.cast_unsigned()) {
                let index = if found.keys.is_empty() {
                    found.revision
                } else {
                    found.changed
                };
                return Ok(wait.finish(found.keys, index.cast_unsigned()));
            }
            let (start, end) = match scope {
                Scope::Key => (key.as_bytes(), Vec::new()),
                _ => (key.as_bytes().max(&[0][..]), prefix_end(key.as_bytes())),
            };
            let mut events = KeyEvents::of(member, start.to_vec(), end, found.revision + 1);
            drop(found);
            wait.until(async move { drop(events.next().await) }).await?;
        }
    }

    /// The rights must hold for the state that was read.
    async fn read_visible(
        &self,
        member: &Member,
        identity: &Identity,
        key: &str,
        scope: Scope,
    ) -> Result<Found, ServiceError> {
        let keys = |rights: &Rights<'_>| VisibleKeys::new(rights.key_ranges(Access::Read));
        let readable = || self.rights_of(identity, keys);
        loop {
            let visible = readable()?;
            let (store, request) = (member.store().clone(), (key.to_owned(), visible.clone()));
            let read = move |store: &Store, (key, visible): &(String, VisibleKeys)| {
                store.read_consul(key, scope, visible).map_err(refused)
            };
            let found = if scope == Scope::Key {
                store.read_small(&request, read).await
            } else {
                away(move || read(&store, &request)).await
            };
            if readable()? == visible {
                return found;
            }
        }
    }

    /// Goes through the log only if it may write. `is_stale` applies if it does not.
    pub async fn consul_txn(
        &self,
        caller: &Caller,
        mut txn: ConsulTxn,
        is_stale: bool,
    ) -> Result<ConsulOutcome, ServiceError> {
        // The use of a session is checked on apply.
        let is_allowed = |rights: &Rights<'_>| may_run(rights, &txn, &|_| true);
        let (member, identity) = self.admit_keys(caller, is_allowed).await?;
        let explain = explain_timeout(member);
        if !is_read_only(&txn) {
            caller.require_writable()?;
            txn.max_response_bytes = self.max_response_bytes() as u64;
            return member
                .write_consul(identity.actor(), Change::Txn(txn))
                .await
                .map_err(explain);
        }
        if !is_stale {
            member.read_barrier().await.map_err(explain)?;
        }
        let (store, request) = (member.store().clone(), txn.clone());
        let outcome = away(move || store.read_consul_txn(&request).map_err(refused)).await;
        self.auth().recheck(&identity, is_allowed).map_err(denied)?;
        outcome
    }
}

/// Keeps compactions from moving the index of a prefix. A failure only costs its readers a needless wake-up.
async fn track(member: &Member, prefix: &str, is_stale: bool) {
    if member.store().is_standby() || !member.has_leader() {
        return;
    }
    let (writer, change) = (member.clone(), Change::TrackPrefix(prefix.to_owned()));
    let tracking = Box::pin(async move { drop(writer.write_consul(Actor::Server, change).await) });
    if is_stale {
        // It must not wait for a quorum.
        member.spawn_chore(tracking);
    } else {
        tracking.await;
    }
}

/// Names the cause of a timeout if the member has no leader now, and still has none then.
fn explain_timeout(member: &Member) -> impl FnOnce(ServiceError) -> ServiceError + '_ {
    let had_leader = member.has_leader();
    move |error: ServiceError| match error.kind() {
        Kind::TimedOut if !had_leader && !member.has_leader() => no_leader(),
        _ => error,
    }
}
