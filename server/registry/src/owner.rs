//! Who keeps an instance alive.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use quorate_proto::v1::InstanceOwner;

use crate::holders::User;
use crate::lease_clock::WAY_BACK;
use crate::replication::Run;
use crate::session::SessionState;

/// The last heartbeat of a copy from another region, which stays until its import removes it.
const FOREVER: u64 = u64::MAX / 2;

/// Who keeps an instance alive.
#[derive(Clone, Debug)]
pub(crate) enum Owner {
    /// The session that registered it last.
    Session(Arc<SessionState>),
    /// Its own heartbeats. Boxed: most instances belong to sessions.
    Lease(Box<Lease>),
    /// Another node, where its client is, or was.
    Elsewhere(Keeper),
    /// Another node, but a session here registered it, too: before, or so it seems, since clocks
    /// differ. If the instance goes by somebody's silence, that session is told, and puts it back.
    Taken(Box<Taken>),
}

/// The life of an instance that no session keeps, in lease-clock milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(crate) last_sign: u64,
    /// When the sweeper looks at it next.
    pub(crate) scheduled: u64,
    /// Who registered it, if authentication was on.
    pub(crate) user: Option<Arc<User>>,
    /// See [`Users::bind`](crate::Users::bind).
    pub(crate) bound_at: u32,
}

/// The node that keeps an instance, as nodes tell each other.
#[derive(Clone, Debug)]
pub(crate) struct Keeper {
    pub(crate) run: Arc<Run>,
    /// Whether it lives by heartbeats of its own, which may as well come to another node.
    pub(crate) leased: bool,
    /// As in [`Lease`].
    pub(crate) user: Option<Arc<User>>,
    pub(crate) bound_at: u32,
}

/// See [`Owner::Taken`].
#[derive(Clone, Debug)]
pub(crate) struct Taken {
    keeper: Keeper,
    from: Weak<SessionState>,
}

// === impl Keeper ===

impl Keeper {
    /// For how many milliseconds no heartbeat has counted for the instance.
    pub(crate) fn silence(&self, now: u64) -> u64 {
        let user = self.user.as_ref();
        let unproven = user.map_or(0, |user| self.run.users.unproven_for(user, now));
        self.run.silence(now).max(unproven)
    }

    /// Whether that is longer than a TTL in milliseconds, and the time that clients have to reconnect elsewhere.
    pub(crate) fn has_outlived(&self, now: u64, ttl: u64) -> bool {
        ttl + WAY_BACK <= self.silence(now)
    }

    pub(crate) fn kind(&self) -> InstanceOwner {
        if self.leased {
            InstanceOwner::Lease
        } else {
            InstanceOwner::Session
        }
    }
}

// === impl Owner ===

impl Owner {
    /// This node, as the importer of a copy.
    pub(crate) fn of_copy() -> Self {
        Self::Lease(Box::new(Lease {
            last_sign: FOREVER,
            scheduled: u64::MAX,
            user: None,
            bound_at: 0,
        }))
    }

    pub(crate) fn is_importer(&self) -> bool {
        matches!(self, Self::Lease(lease) if lease.last_sign == FOREVER)
    }

    /// Who registered the instance, if that is known.
    pub(crate) fn user(&self) -> Option<&Arc<User>> {
        match self {
            Self::Session(session) => session.user.as_ref(),
            Self::Lease(lease) => lease.user.as_ref(),
            Self::Elsewhere(_) | Self::Taken(_) => self.elsewhere()?.user.as_ref(),
        }
    }

    /// See [`Users::bind`](crate::Users::bind).
    pub(crate) fn bound_at(&self) -> u32 {
        match self {
            Self::Session(session) => session.bound_at.load(Relaxed),
            Self::Lease(lease) => lease.bound_at,
            _ => self.elsewhere().map_or(0, |keeper| keeper.bound_at),
        }
    }

    /// Whether other nodes may go on with what they know of the user of `other`.
    pub(crate) fn has_user_of(&self, other: &Self) -> bool {
        let user = |owner: &Self| (owner.user().map(Arc::as_ptr), owner.bound_at() > 0);
        user(self) == user(other)
    }

    pub(crate) fn count_instance(&self) {
        if let Some(user) = self.user() {
            user.instances.fetch_add(1, Relaxed);
            if let Some(keeper) = self.elsewhere() {
                keeper.run.users.add_instance(user);
            }
        }
    }

    pub(crate) fn uncount_instance(&self) {
        if let Some(user) = self.user() {
            user.instances.fetch_sub(1, Relaxed);
            if let Some(keeper) = self.elsewhere() {
                keeper.run.users.remove_instance(user);
            }
        }
    }

    pub(crate) fn is(&self, session: &Arc<SessionState>) -> bool {
        matches!(self, Self::Session(owner) if Arc::ptr_eq(owner, session))
    }

    /// Whether it is the same session, or heartbeats of its own again.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match self {
            Self::Session(session) => other.is(session),
            Self::Lease(_) => matches!(other, Self::Lease(_)),
            Self::Elsewhere(_) | Self::Taken(_) => false,
        }
    }

    /// Whether this new owner is certainly not the client of the `former` one. Nodes do not replicate client ids, so a
    /// client that has come from another node may have been the owner there.
    pub(crate) fn is_another_client(&self, former: &Self) -> bool {
        let was_leased =
            (former.elsewhere()).map_or(matches!(former, Self::Lease(_)), |keeper| keeper.leased);
        match self {
            Self::Session(_) if was_leased => true,
            Self::Session(new) => match former.session() {
                Some(old) if old.is_of_same_client(new) => false,
                _ => former.elsewhere().is_none() || !new.has_predecessor(),
            },
            _ => !was_leased,
        }
    }

    /// The owner when another node takes the instance.
    pub(crate) fn taken_by(&self, keeper: Keeper) -> Self {
        let from = match self {
            Self::Session(session) => Arc::downgrade(session),
            Self::Taken(taken) => taken.from.clone(),
            Self::Lease(_) | Self::Elsewhere(_) => return Self::Elsewhere(keeper),
        };
        Self::Taken(Box::new(Taken { keeper, from }))
    }

    /// The node that keeps it, if it is another.
    pub(crate) fn elsewhere(&self) -> Option<&Keeper> {
        match self {
            Self::Session(_) | Self::Lease(_) => None,
            Self::Elsewhere(keeper) => Some(keeper),
            Self::Taken(taken) => Some(&taken.keeper),
        }
    }

    /// The same, by its id.
    pub(crate) fn other_node(&self) -> Option<u64> {
        self.elsewhere().map(|keeper| keeper.run.member)
    }

    /// The session here that wants the instance, whether or not it keeps it.
    pub(crate) fn session(&self) -> Option<Arc<SessionState>> {
        match self {
            Self::Session(session) => Some(session.clone()),
            Self::Taken(taken) => taken.from.upgrade(),
            Self::Lease(_) | Self::Elsewhere(_) => None,
        }
    }

    /// Whether its client has shown lately that it is there; `now` on the lease clock, `ttl` in
    /// milliseconds.
    pub(crate) fn is_present(&self, now: u64, ttl: u64) -> bool {
        match self {
            Self::Session(session) => session.is_attached(),
            Self::Lease(lease) => lease.last_sign + ttl > now,
            Self::Elsewhere(_) | Self::Taken(_) => false,
        }
    }

    /// Whether nothing was heard of its client for longer than its TTL; `now` on the lease clock, `ttl`
    /// in milliseconds.
    pub(crate) fn is_silent(&self, now: u64, ttl: u64) -> bool {
        match self {
            Self::Session(session) => session.last_sign() + ttl <= now,
            Self::Lease(lease) => lease.last_sign + ttl <= now,
            Self::Elsewhere(keeper) => keeper.has_outlived(now, ttl),
            Self::Taken(taken) => taken.keeper.has_outlived(now, ttl),
        }
    }

    /// The node that keeps it.
    pub(crate) fn keeper(&self, me: &Arc<Run>) -> Keeper {
        self.elsewhere().cloned().unwrap_or_else(|| Keeper {
            run: me.clone(),
            leased: matches!(self, Self::Lease(_)),
            user: self.user().cloned(),
            bound_at: self.bound_at(),
        })
    }
}
