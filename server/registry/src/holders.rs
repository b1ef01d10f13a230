//! Counts what each user or namespace holds of a node's limits. The rules for a full one are in `quorate_share`.

use std::collections::HashMap;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use parking_lot::{Mutex, RwLock};
use quorate_share::Tally;
pub use quorate_share::{Holder, Requester};

use crate::options::Limits;

/// A sender whose user is not known.
pub(crate) struct Anonymous;

impl Requester for Anonymous {
    fn user(&self) -> Option<&str> {
        None
    }

    fn is_root(&self) -> bool {
        false
    }
}

/// The server's own tasks, which may use root's reserve.
pub(crate) struct Server;

impl Requester for Server {
    fn user(&self) -> Option<&str> {
        Some("")
    }

    fn is_root(&self) -> bool {
        true
    }
}

/// A limit that holders share. All clones are the same pool.
#[derive(Clone, Debug)]
pub struct Pool(Arc<(usize, Mutex<Tally<u64>>)>);

/// A part of a [`Pool`], until it is dropped.
#[derive(Debug)]
pub struct Charge {
    pool: Pool,
    holder: u64,
    amount: usize,
}

impl Pool {
    /// An empty pool.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self(Arc::new((limit, Mutex::default())))
    }

    /// `None` if the pool is full and the holder has its share.
    #[must_use]
    pub fn take(&self, holder: Holder, amount: usize) -> Option<Charge> {
        let (limit, tally) = &*self.0;
        let mut tally = tally.lock();
        let usage = tally.usage(&holder.id, holder.is_root);
        usage.admits(amount, *limit).then(|| {
            tally.add(holder.id, amount);
            Charge {
                pool: self.clone(),
                holder: holder.id,
                amount,
            }
        })
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let (_, tally) = &*self.pool.0;
        tally.lock().remove(&self.holder, self.amount);
    }
}

/// The instances of one namespace. Its services point to it, so counting takes no lookup.
pub(crate) type InstanceCount = Arc<AtomicUsize>;

/// A user that has registered instances, at any node. Their owners point to it.
#[derive(Debug)]
pub(crate) struct User {
    pub(crate) name: Arc<str>,
    /// The number of the user's instances in this node's memory, including replicas and mirrors.
    pub(crate) instances: AtomicUsize,
    /// The number of the user's instances that this node owns.
    pub(crate) kept: AtomicUsize,
}

/// For what another node has admitted.
impl Requester for User {
    fn user(&self) -> Option<&str> {
        Some(&self.name)
    }

    fn is_root(&self) -> bool {
        false
    }
}

/// The shared limits of a node, but for those on names, which the directory counts.
pub(crate) struct Pools {
    pub(crate) sessions: Pool,
    pub(crate) subscriptions: Pool,
    pub(crate) watches: Pool,
    pub(crate) mirrors: Pool,
    pub(crate) unregistered_services: Pool,
    pub(crate) filtered_instances: Pool,
    users: RwLock<HashMap<Arc<str>, Arc<User>>>,
}

impl Pools {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            sessions: Pool::new(limits.sessions),
            subscriptions: Pool::new(limits.subscriptions),
            watches: Pool::new(limits.watches),
            mirrors: Pool::new(limits.mirrors),
            unregistered_services: Pool::new(limits.unregistered_services),
            filtered_instances: Pool::new(limits.filtered_instances),
            users: RwLock::default(),
        }
    }

    pub(crate) fn known_user(&self, name: &str) -> Option<Arc<User>> {
        self.users.read().get(name).cloned()
    }

    /// The one [`User`] of this name.
    pub(crate) fn user(&self, name: &str) -> Arc<User> {
        if let Some(user) = self.users.read().get(name) {
            return user.clone();
        }
        let mut users = self.users.write();
        if users.len() == users.capacity() {
            users.retain(|_, user| Arc::strong_count(user) > 1);
        }
        let user = users.entry(name.into()).or_insert_with_key(|name| {
            Arc::new(User {
                name: name.clone(),
                instances: AtomicUsize::new(0),
                kept: AtomicUsize::new(0),
            })
        });
        user.clone()
    }

    pub(crate) fn user_of(&self, requester: &dyn Requester) -> Option<Arc<User>> {
        requester.user().map(|name| self.user(name))
    }
}
