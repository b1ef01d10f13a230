//! The quotas of users and namespaces at one member. They are checked before a request has any effect, never on apply.
//!
//! - `table`: an account for each quota; `admit`: the checks; `rate`: the token bucket and the meter of requests;
//! - `earlier`: the instances that may return beyond a quota;
//! - `report`: the use at this member; `exchange`: that at the others; `edges`: that at edge nodes.

mod admit;
mod earlier;
pub mod edges;
mod exchange;
mod rate;
mod report;
mod table;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use quorate_registry::Registry;
use quorate_server_base::quota_terms::Resource;
use quorate_server_catalog::quotas;
use quorate_store::{Catalog, Store};
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) use self::exchange::answer;
use self::rate::Meter;
pub use self::report::{ClusterUse, CurrentUse, collect, current, stored_use};
use self::table::Table;
use crate::member::Member;

const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

/// The quotas in force at a node; cheap to clone. The default has no quota, and never gets one.
#[derive(Clone, Default)]
pub struct Quotas(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// A bit for each [`Resource`] that some quota limits. It is all that a request reads while there is none.
    limited: AtomicU8,
    table: ArcSwap<Table>,
    /// The catalog that the table is of.
    catalog: Mutex<Catalog>,
    /// Whether a quota that appears now is new, and not one that this member had yet to learn of at its start.
    has_caught_up: AtomicBool,
    meter: Meter,
    exchange: exchange::Exchange,
    origin: Origin,
}

/// When this member started.
struct Origin(Instant);

impl Default for Origin {
    fn default() -> Self {
        Self(Instant::now())
    }
}

impl Quotas {
    /// Puts the store's current quotas in force. It may read every user and role.
    pub fn refresh(&self, store: &Store) {
        self.refresh_from(&store.catalog());
    }

    fn refresh_from(&self, catalog: &watch::Receiver<Catalog>) {
        let mut known = self.0.catalog.lock();
        let now = catalog.borrow().clone();
        if quotas::have_changed(&known, &now) {
            let has_caught_up = self.0.has_caught_up.load(Ordering::Relaxed);
            let table = Arc::new(Table::new(&now, &self.0.table.load(), has_caught_up));
            let limited = Resource::ALL.into_iter().filter(|one| table.limits(*one));
            let limited = limited.fold(0, |bits, one| bits | bit(one));
            self.0.meter.require(!table.accounts.is_empty());
            self.0.table.store(table);
            self.0.limited.store(limited, Ordering::Release);
        }
        *known = now;
    }

    fn limits(&self, resource: Resource) -> bool {
        self.0.limited.load(Ordering::Acquire) & bit(resource) != 0
    }
}

const fn bit(resource: Resource) -> u8 {
    1 << resource as u8
}

/// Puts the quotas in force at a member or an edge node before it returns. The future keeps them current.
fn follow(
    quotas: Quotas,
    mut changes: watch::Receiver<Catalog>,
    registry: Registry,
) -> impl Future<Output = ()> {
    quotas.refresh_from(&changes);
    registry.set_quotas(quotas.clone());
    async move {
        let following = async {
            while changes.changed().await.is_ok() {
                let (quotas, catalog) = (quotas.clone(), changes.clone());
                drop(tokio::task::spawn_blocking(move || quotas.refresh_from(&catalog)).await);
            }
        };
        tokio::join!(
            following,
            report::note_peaks(&quotas, &registry),
            quotas.0.meter.run()
        );
    }
}

/// Puts the quotas in force before it returns. The future keeps them and their use current, until it is dropped.
pub fn keep(member: Member) -> impl Future<Output = ()> {
    let registry = member.registry().clone();
    let following = follow(member.quotas().clone(), member.store().catalog(), registry);
    async move {
        let catching_up = Box::pin(async {
            while member.read_barrier().await.is_err() {
                tokio::time::sleep(CATCH_UP_PAUSE).await;
            }
            let own = member.clone();
            drop(tokio::task::spawn_blocking(move || own.quotas().refresh(own.store())).await);
            member
                .quotas()
                .0
                .has_caught_up
                .store(true, Ordering::Relaxed);
        });
        tokio::join!(
            following,
            catching_up,
            Box::pin(exchange::exchange_regularly(&member)),
            Box::pin(edges::exchange_regularly(&member)),
        );
    }
}
