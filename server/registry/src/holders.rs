//! Counts what each user or namespace holds of a node's limits. The rules for a full one are in `quorate_share`.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, LazyLock};

use parking_lot::{Mutex, RwLock};
use quorate_share::Tally;

use crate::options::Limits;

/// The sender of a request. Neither method may block.
pub trait Requester: Sync {
    /// `None` while authentication is off.
    fn user(&self) -> Option<&str>;

    /// Whether it has the root role. Without authentication, nobody has.
    fn is_root(&self) -> bool;
}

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

/// A user, or a namespace where no user is known.
#[derive(Clone, Copy, Debug)]
pub struct Holder {
    /// A randomly keyed hash of the name.
    pub(crate) id: u64,
    pub(crate) is_root: bool,
}

impl Holder {
    /// The holder of what a request in `namespace` creates.
    #[must_use]
    pub fn of(requester: &dyn Requester, namespace: &str) -> Self {
        static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        Self {
            id: KEY.hash_one(requester.user().ok_or(namespace)),
            is_root: requester.is_root(),
        }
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

/// The instances of one user or namespace. Sessions, leases and services point to it, so counting takes no lookup.
pub(crate) type InstanceCount = Arc<AtomicUsize>;

/// The shared limits of a node, but for those on names, which the directory counts.
pub(crate) struct Pools {
    pub(crate) sessions: Pool,
    pub(crate) subscriptions: Pool,
    pub(crate) watches: Pool,
    pub(crate) mirrors: Pool,
    pub(crate) unregistered_services: Pool,
    pub(crate) filtered_instances: Pool,
    instances: RwLock<HashMap<Box<str>, InstanceCount>>,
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
            instances: RwLock::default(),
        }
    }

    /// The count of the instances that a user keeps alive at this node.
    pub(crate) fn instances_of(&self, requester: &dyn Requester) -> Option<InstanceCount> {
        let user = requester.user()?;
        if let Some(count) = self.instances.read().get(user) {
            return Some(count.clone());
        }
        let mut users = self.instances.write();
        if users.len() == users.capacity() {
            users.retain(|_, count| Arc::strong_count(count) > 1);
        }
        Some(users.entry(user.into()).or_default().clone())
    }
}
