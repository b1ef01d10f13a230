//! Puts the engine's policies, ejections and quotas in force for picks and `admit`.
//!
//! All of it happens under the session's lock. A policy is therefore in force before the view that came with it is
//! published, and before its confirmation is sent.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_proto::v1;
use quorate_types::{Error, Instance, ServiceKey};

use super::provider::Provider;
use super::{Core, Index, Load, Shared};
use crate::discovery::service::Service;
use crate::engine::policies::Readiness;

impl Shared {
    /// The provider of a service, whose policy is received from now on.
    pub(crate) fn provide(&self, key: ServiceKey) -> Result<Arc<Provider>, Error> {
        let mut core = self.core.lock();
        let providers = self.providers.load_full();
        if let Some(provider) = core.existing(&providers, &key)? {
            return Ok(provider);
        }
        self.make_room(&mut core);
        let provider = Arc::new(Provider::new(
            key.clone(),
            self.options.admits_without_policy,
        ));
        if self.options.obeys_policies {
            core.engine.watch_policy(super::now(), &key);
            if self.starts_loading_policy(&mut core, &key) {
                core.loads.push(Load {
                    service: key.clone(),
                    view: false,
                    policy: true,
                });
            }
            let policies = &core.engine.policies;
            provider.install(policies.in_force(&key), policies.readiness(&key));
        } else {
            provider.install(None, Readiness::Ready);
        }
        let mut providers = HashMap::clone(&providers);
        providers.insert(key.name().into(), Arc::clone(&provider));
        self.providers.store(Arc::new(providers));
        core.settle();
        drop(core);
        self.wake.notify_one();
        Ok(provider)
    }

    /// Has the task report the demand for fleet limits soon.
    pub(crate) fn request_demand(&self) {
        self.demand_requested.store(true, Ordering::Release);
        self.wake.notify_one();
    }

    pub(super) fn starts_loading_policy(&self, core: &mut Core, service: &ServiceKey) -> bool {
        self.disk.is_some()
            && self.options.obeys_policies
            && core.engine.policies.start_loading(service)
    }

    /// Completes the client's identity from its first registration.
    pub(super) fn identify(&self, core: &mut Core, service: &ServiceKey, instance: &Instance) {
        if std::mem::replace(&mut core.has_registered, true) {
            return;
        }
        let identity = self.identity.load().or_of(service, instance);
        if identity != **self.identity.load() {
            core.engine.identify(&identity.to_wire());
            self.identity.store(Arc::new(identity));
            for service in self.index.load().values() {
                self.route(core, service);
            }
        }
    }

    /// Gives a service's picks the policy in force.
    pub(super) fn route(&self, core: &Core, service: &Service) {
        let revision = core.engine.policies.in_force(&service.key);
        let policy = revision.and_then(|revision| revision.policy.clone());
        service.set_policy(policy, &self.identity.load());
    }

    /// Puts in force what the servers and the disk have provided since the last call.
    pub(super) fn govern(&self, core: &mut Core, now: Instant) {
        let decisions = core.engine.take_news(now);
        let (services, providers) = (self.index.load(), self.providers.load());
        for key in core.engine.policies.take_changed() {
            if let Some(service) = services.get(key.name()) {
                self.route(core, service);
            }
            let policies = &core.engine.policies;
            if let Some(provider) = providers.get(key.name())
                && provider.install(policies.in_force(&key), policies.readiness(&key))
            {
                self.request_demand();
            }
        }
        for ejections in decisions.ejections {
            if let Some(service) = find(&services, ejections.service.as_ref()) {
                let remaining = ejections.instances.iter().map(|one| one.remaining_ms).max();
                let remaining = Duration::from_millis(remaining.unwrap_or(0).into());
                let ids: Vec<String> = ejections.instances.into_iter().map(|one| one.id).collect();
                service.set_ejected(&ids, self.clock.moment().after(remaining));
            }
        }
        for share in decisions.shares {
            if let Some(provider) = find(&providers, share.service.as_ref()) {
                provider.admitter.set_share(&share.limit, share.share);
            }
        }
    }
}

fn find<'a, T>(index: &'a Index<T>, service: Option<&v1::TrafficName>) -> Option<&'a Arc<T>> {
    index.get(service?.name.as_str())
}
