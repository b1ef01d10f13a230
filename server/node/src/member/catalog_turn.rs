//! Fair turns among the writers of the catalog, each of whose changes is a compare-and-swap on its one version.
//!
//! A member has one writer at a time, and its holders take turns. Between members there is no queue until a writer
//! loses a race. It then stores a *ticket*, which needs no version, and deletes it with its change. Other writers wait
//! for the tickets before them. Tickets only order the attempts: no change relies on them to be correct.

use std::collections::HashMap;
use std::time::Duration;

use prost::Message as _;
use quorate_auth::Actor;
use quorate_proto::log::consul_write::Change;
use quorate_proto::log::{Amendment, ConsulOutcome, ConsulTxn, Document};
use quorate_proto::v1::ServiceScope;
use quorate_server_base::service_error::{ServiceError, from_code};
use quorate_server_base::turns::{Place, Turns};
use quorate_server_catalog::holder::Holder;
use quorate_store::Catalog;
use quorate_types::ErrorCode;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout_at};

use super::Member;

/// Followed by the catalog's version when the ticket was taken, and the member's id. The document is empty.
const TICKETS: &str = "cluster/turn/";
/// After this wait, a ticket counts as abandoned: its member may have crashed.
const TICKET_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a change is tried while others come first.
const ATTEMPTS: usize = 128;

/// The stored tickets that this member has waited for, and since when.
type Awaited = HashMap<String, Instant>;

#[derive(Default)]
pub(super) struct Writers {
    holders: Turns,
    current: Mutex<Awaited>,
}

/// The turn for one change. Do not wait for another while holding it.
pub struct CatalogTurn<'a> {
    member: &'a Member,
    awaited: MutexGuard<'a, Awaited>,
    _place: Option<Place>,
    ticket: Option<String>,
    abandoned: Vec<String>,
    conflicts: usize,
}

impl Member {
    /// Waits for a holder's turn, or for that of the server's own tasks. Read the catalog afterwards.
    pub async fn catalog_turn(&self, holder: Option<Holder>) -> CatalogTurn<'_> {
        let writers = &self.0.catalog_writers;
        let place = writers.holders.first(holder).await;
        let mut turn = CatalogTurn {
            member: self,
            awaited: writers.current.lock().await,
            _place: place,
            ticket: None,
            abandoned: Vec::new(),
            conflicts: 0,
        };
        Box::pin(turn.await_tickets()).await;
        turn
    }

    /// Takes a turn without a holder, and commits what `change` makes of the catalog, again after each conflict.
    /// Returns false once `change` has nothing to commit.
    pub async fn amend_in_turn(
        &self,
        by: Actor<'_>,
        change: impl Fn(&Catalog) -> Result<Option<Amendment>, ServiceError>,
    ) -> Result<bool, ServiceError> {
        let mut turn = self.catalog_turn(None).await;
        loop {
            let Some(amendment) = change(&self.catalog())? else {
                return Ok(false);
            };
            if turn.amend(by, Vec::new(), amendment).await? {
                return Ok(true);
            }
        }
    }
}

impl CatalogTurn<'_> {
    /// Commits a catalog update like [`Member::amend_for`]. After `false`, derive the amendment again from the newest
    /// catalog.
    pub async fn amend(
        &mut self,
        by: Actor<'_>,
        operates: Vec<ServiceScope>,
        mut amendment: Amendment,
    ) -> Result<bool, ServiceError> {
        let spent = self.ticket.iter().chain(&self.abandoned);
        amendment.delete.extend(spent.cloned());
        if self.member.amend_for(by, operates, amendment).await? {
            self.ticket = None;
            return Ok(true);
        }
        self.after_conflict().await.map(|()| false)
    }

    /// Commits a catalog update atomically with a transaction on Consul's keys. Returns `None` on a conflict, where
    /// [`amend`](Self::amend) returns `false`.
    pub async fn amend_with_keys(
        &mut self,
        by: Actor<'_>,
        mut txn: ConsulTxn,
        mut amendment: Amendment,
    ) -> Result<Option<ConsulOutcome>, ServiceError> {
        let spent = self.ticket.iter().chain(&self.abandoned);
        amendment.delete.extend(spent.cloned());
        txn.amendment = Some(amendment.encode_to_vec());
        let outcome = self.member.write_consul(by, Change::Txn(txn)).await?;
        if outcome.is_outdated {
            return self.after_conflict().await.map(|()| None);
        }
        if outcome.failures.is_empty() {
            self.ticket = None;
        }
        Ok(Some(outcome))
    }

    async fn after_conflict(&mut self) -> Result<(), ServiceError> {
        self.conflicts += 1;
        if self.conflicts >= ATTEMPTS {
            let why = "the change kept conflicting with concurrent changes; try again";
            return Err(from_code(ErrorCode::Unavailable, why));
        }
        Box::pin(self.take_ticket()).await?;
        Box::pin(self.await_tickets()).await;
        Ok(())
    }

    /// Also restores a ticket that another member took for abandoned.
    async fn take_ticket(&mut self) -> Result<(), ServiceError> {
        let (catalog, id) = (self.member.catalog(), self.member.options().member_id);
        let new = || format!("{TICKETS}{:020} {id:x}", catalog.version());
        let name = self.ticket.get_or_insert_with(new).clone();
        if catalog.get(&name).is_none() {
            let content = Vec::new();
            let amendment = Amendment {
                version: Catalog::ANY_VERSION,
                put: vec![Document { name, content }],
                delete: Vec::new(),
            };
            self.member.amend(amendment).await?;
        }
        Ok(())
    }

    /// Waits for the tickets before this writer's own, or for all that there are now.
    async fn await_tickets(&mut self) {
        let (catalog, mut changes) = (self.member.catalog(), self.member.store().catalog());
        self.awaited.retain(|name, _| catalog.get(name).is_some());
        self.abandoned.clear();
        for (name, _) in catalog.under(TICKETS) {
            if self.ticket.as_deref().is_some_and(|own| own <= name) {
                break;
            }
            let since = self
                .awaited
                .entry(name.to_owned())
                .or_insert_with(Instant::now);
            let gone = changes.wait_for(|catalog| catalog.get(name).is_none());
            if timeout_at(*since + TICKET_TIMEOUT, gone).await.is_err() {
                self.abandoned.push(name.to_owned());
            }
        }
    }
}

/// Returns the ticket of a change that failed, was cancelled or had nothing left to do.
impl Drop for CatalogTurn<'_> {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket.take() {
            let member = self.member.clone();
            let amendment = Amendment {
                version: Catalog::ANY_VERSION,
                put: Vec::new(),
                delete: vec![ticket],
            };
            self.member
                .0
                .background
                .spawn(async move { drop(member.amend(amendment).await) });
        }
    }
}
