//! Cheap checks for readers without a subscription: whether a service has changed, and whether a listing lacks any.

use crate::holders::Requester;
use quorate_types::{Error, SLOTS, ServiceKey};

use crate::Registry;
use crate::service::Service;

impl Registry {
    /// A number that changes with a service's instances and their overrides; `None` while this node's view of it is
    /// incomplete. The cost does not depend on the size of the service.
    ///
    /// # Errors
    /// `ResourceExhausted` if this node mirrors too many services.
    pub async fn revision(
        &self,
        requester: &dyn Requester,
        key: &ServiceKey,
    ) -> Result<Option<u64>, Error> {
        self.plane.learn(key, requester).await?;
        let now = self.plane.lease.now();
        let slot = self.plane.slots.lock(key);
        let revision = slot.get(key).map_or(slot.floor(), Service::order);
        Ok(slot.freshness(key, now).complete.then_some(revision))
    }

    /// Whether this node serves a service from a mirror that it has not been able to compare with a replica lately.
    #[must_use]
    pub fn is_stale(&self, service: &ServiceKey) -> bool {
        let slot = self.plane.slots.lock(service);
        let mirror = slot.get(service).and_then(|one| one.mirror.as_ref());
        mirror.is_some_and(|mirror| mirror.is_stale)
    }

    /// The factor by which to lengthen the period of a message to every member, so that this node's total does not grow
    /// with the cluster. `None` in a cluster of up to 16.
    #[must_use]
    pub fn slowdown(&self) -> Option<f64> {
        self.plane.cadence().slowdown()
    }

    /// Whether this node knows the name from a registration, and not just from reads.
    #[must_use]
    pub fn was_registered(&self, key: &ServiceKey) -> bool {
        let slot = self.plane.slots.lock(key);
        slot.get(key).is_some_and(Service::was_registered)
    }

    /// Whether a read of this service would make this node mirror it, which counts toward the node's limits.
    #[must_use]
    pub fn needs_mirror(&self, key: &ServiceKey) -> bool {
        let slot = self.plane.slots.lock(key);
        !slot.is_whole() && slot.get(key).is_none()
    }

    /// Whether [`list_services`](Self::list_services) has every service: each slot is complete here, or on a node that
    /// responds.
    #[must_use]
    pub fn is_listing_complete(&self) -> bool {
        let routes = self.plane.nodes.routes();
        (0..SLOTS).all(|slot| {
            let route = routes.of(slot);
            (route.is_whole_elsewhere && route.source.is_some())
                || self.plane.slots.lock_number(slot).is_whole()
        })
    }
}
