//! The receiver's checks of an edge's request: those that its upstream cannot make.

use quorate_proto::v1::registry_request::Body;
use quorate_proto::{convert, v1};

use super::screening::rejection;
use crate::plane::Plane;

/// How far an edge's revisions may be ahead of this node's wall clock, in microseconds.
const MAX_SKEW: u64 = 60_000_000;
/// How far one request may advance a cluster clock that is further ahead than that.
const MAX_STEP: u64 = 1_000;

impl Plane {
    /// Bounds the clock of a request, and removes the updates that the edge may not make. Returns the instances among
    /// them.
    pub(super) fn restrict(
        &self,
        edge: u64,
        request: &mut v1::RegistryRequest,
    ) -> Vec<v1::RegistryDoubt> {
        let unix = self.lease.moment().unix;
        let latest = (unix.as_micros() as u64 + MAX_SKEW).max(self.revisions.last() + MAX_STEP);
        request.clock = request.clock.min(latest);
        let services = match &mut request.body {
            Some(
                Body::Changes(facts)
                | Body::Part(v1::RegistryPart {
                    facts: Some(facts), ..
                }),
            ) => &mut facts.services[..],
            _ => &mut [],
        };
        let mut rejected = Vec::new();
        for of in services {
            let service = of.service.as_ref();
            let too_late = of
                .instances
                .extract_if(.., |one| one.revision.max(one.claim) > latest);
            rejected.extend(too_late.map(|one| rejection(service, &one)));
            of.removals.retain_mut(|one| {
                let Some(removal) = &mut one.removal else {
                    return false;
                };
                removal.removed_at_ms = removal.removed_at_ms.min(unix.as_millis() as u64);
                if one.only_if_owned {
                    let Some(claim) = self.claim_of(edge, service, &removal.id) else {
                        return false;
                    };
                    // It must not outrank a node that takes the instance over meanwhile.
                    one.claim = one.claim.min(claim);
                }
                removal.revision.max(one.claim) <= latest
            });
        }
        rejected
    }

    /// The ownership version of an instance, if this node is its owner.
    fn claim_of(&self, node: u64, service: Option<&v1::ServiceKey>, id: &str) -> Option<u64> {
        let key = convert::service_key(service).ok()?;
        let context = self.context(self.lease.moment());
        let fact = self
            .slots
            .lock(&key)
            .get(&key)?
            .fact(id.as_bytes(), context)?;
        (fact.keeper() == Some(node)).then(|| fact.stamp().claim)
    }
}
