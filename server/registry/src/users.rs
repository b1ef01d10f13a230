//! Removes instances whose user is deleted or loses the `register` right. A session removes its own, unless its node
//! has stopped.

use std::time::Duration;

use quorate_types::{Error, RemovalReason, SLOTS, ServiceKey};

use crate::holders::Requester;
use crate::owner::Owner;
use crate::plane::Plane;

/// A node that was not heard from for this long counts as stopped.
pub const STOPPED_AFTER: Duration = Duration::from_secs(2);

/// This node's newest copy of the users and roles. Neither method may block.
pub trait Users: Send + Sync + 'static {
    /// The current auth revision, if what `user` registers now must go with the user or its right; otherwise 0.
    ///
    /// # Errors
    /// `PermissionDenied` if the right has gone since the request was admitted.
    fn bind(&self, user: &str, service: &ServiceKey) -> Result<u32, Error>;

    /// Whether the user or its right has gone since the revision `bound_at`. An older copy cannot know.
    fn has_lapsed(&self, user: &str, service: &ServiceKey, bound_at: u32) -> bool;
}

impl Plane {
    pub(crate) fn bind(
        &self,
        requester: &dyn Requester,
        service: &ServiceKey,
    ) -> Result<u32, Error> {
        let known = self.users.get().zip(requester.user());
        known.map_or(Ok(0), |(users, user)| users.bind(user, service))
    }

    /// Replicas also remove the instances of other owner nodes, which may have stopped, and of edges, which are not
    /// trusted to.
    pub(crate) fn remove_lapsed(&self) {
        let Some(users) = self.users.get() else {
            return;
        };
        let now = self.lease.now();
        let has_lapsed = |key: &ServiceKey, owner: &Owner| {
            let has_session =
                owner
                    .elsewhere()
                    .map_or(matches!(owner, Owner::Session(_)), |keeper| {
                        !keeper.leased
                            && self.nodes.routes().is_other_member(keeper.run.member)
                            && keeper.run.silence(now) < STOPPED_AFTER.as_millis() as u64
                    });
            let user = owner
                .user()
                .filter(|_| !has_session && owner.bound_at() > 0);
            user.is_some_and(|user| users.has_lapsed(&user.name, key, owner.bound_at()))
        };
        for number in 0..SLOTS {
            let (slot, mut lapsed) = (self.slots.lock_number(number), Vec::new());
            for service in slot.services() {
                for (record, owner) in service.entries() {
                    if (slot.is_kept() || owner.elsewhere().is_none())
                        && has_lapsed(service.key(), owner)
                    {
                        lapsed.push((service.key().clone(), record.clone()));
                    }
                }
            }
            drop(slot);
            for (key, record) in lapsed {
                self.remove(&key, record.id(), RemovalReason::Operator, |_, owner| {
                    has_lapsed(&key, owner)
                });
            }
        }
    }
}
