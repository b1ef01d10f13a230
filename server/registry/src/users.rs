//! Instances that live by their own heartbeats go with their user, or with its `register` right.

use quorate_types::{Error, RemovalReason, SLOTS, ServiceKey};

use crate::holders::Requester;
use crate::owner::Owner;
use crate::plane::Plane;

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

    /// Replicas also remove the instances of other owner nodes, which may have stopped.
    pub(crate) fn remove_lapsed(&self) {
        let Some(users) = self.users.get() else {
            return;
        };
        let has_lapsed = |key: &ServiceKey, owner: &Owner| {
            let user = owner.user().filter(|_| owner.bound_at() > 0);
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
