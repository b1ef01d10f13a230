//! The listeners and routes of a gateway or a sidecar, and the state that they are made from.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

use quorate_policy::LimitKind;
use quorate_server_catalog::Catalog;
use quorate_server_service::{Charge, ServicePolicy};
use quorate_types::{Error, ServiceKey};
use quorate_xds::Profile;
use quorate_xds::gateway::Gateway;
use quorate_xds::proxy::{Inputs, Role};
use quorate_xds::stream::{ProxyResources, Stream, Supply};

use super::services::Services;
use super::shared::Shared;
use crate::gateways::documents as gateways;

/// The resources of proxies, so that equal proxies share them.
pub(super) type Cache = Shared<Key, Mutex<Option<Made>>>;

pub(super) struct Made {
    resources: Arc<ProxyResources>,
    /// The upstreams that are too costly, each with the cause.
    omitted: Vec<(ServiceKey, String)>,
    _charge: Charge,
}

/// Everything that a proxy's resources depend on.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Key {
    role: Role,
    profile: Profile,
    catalog_version: u64,
    policy_changed_at_ms: u64,
    instances: usize,
    /// The version of each upstream's routes; `None` if the upstream is denied.
    routes: Vec<Option<u64>>,
}

pub(super) struct Proxy {
    pub(super) role: Role,
    /// The catalog that was looked at last.
    catalog: Option<Catalog>,
    /// The version of the catalog that `document` was read from.
    catalog_version: u64,
    document: Option<Gateway>,
    upstreams: Vec<ServiceKey>,
    /// Keeps the resources in the cache.
    shared: Option<Arc<Mutex<Option<Made>>>>,
    /// The upstreams that the latest resources leave out as too costly, each with the cause.
    pub(super) omitted: Vec<(ServiceKey, String)>,
}

impl Proxy {
    pub(super) fn new(role: Role) -> Self {
        Self {
            upstreams: role.upstreams(None),
            role,
            catalog: None,
            catalog_version: 0,
            document: None,
            shared: None,
            omitted: Vec::new(),
        }
    }

    /// The name that the proxy needs the right to discover: its gateway's, or its own service's.
    pub(super) fn subject(&self) -> Option<&ServiceKey> {
        self.role.gateway().or(self.role.own_service())
    }

    /// The name of a gateway that has no document, though its user may read it.
    pub(super) fn missing_gateway(&self) -> Option<&ServiceKey> {
        let is_missing = self.catalog.is_some() && self.document.is_none();
        self.role.gateway().filter(|_| is_missing)
    }

    pub(super) fn upstreams(&self) -> &[ServiceKey] {
        &self.upstreams
    }

    /// Reads a gateway's document, or drops it if there is no catalog for its user. Returns whether it may have changed.
    pub(super) fn read_document(&mut self, catalog: Option<Catalog>) -> bool {
        let Some(name) = self.role.gateway() else {
            return false;
        };
        if let (Some(before), Some(now)) = (&self.catalog, &catalog)
            && !gateways::changed(before, now)
        {
            self.catalog = catalog;
            return false;
        }
        self.catalog_version = catalog.as_ref().map_or(0, Catalog::version);
        self.document = catalog.as_ref().and_then(|now| gateways::get(now, name));
        self.upstreams = self.role.upstreams(self.document.as_ref());
        self.catalog = catalog;
        true
    }

    /// `None` while a service is pending.
    pub(super) fn resources(
        &mut self,
        cache: &Cache,
        services: &Services,
        stream: &Stream,
    ) -> Result<Option<Arc<ProxyResources>>, Error> {
        // Without its policy a sidecar would admit every caller, so it gets no listener at all.
        if let Some(subject) = self.subject()
            && !services.may_discover(subject)?
        {
            self.omitted.clear();
            return Ok(Some(Arc::default()));
        }
        let (policy, serving) = match self.role.own_service().map(|own| services.state(own)) {
            Some(Some(state)) => (state.policy.clone(), state.serving),
            Some(None) => return Ok(None),
            None => (Arc::<ServicePolicy>::default(), 0),
        };
        let mut ready = HashMap::new();
        for service in &self.upstreams {
            match stream.supply(service) {
                Some(Supply::Ready(translated)) => drop(ready.insert(service, translated)),
                Some(Supply::Denied) => {}
                Some(Supply::Pending) | None => return Ok(None),
            }
        }
        let mut limits = policy.policy.limits.iter();
        let divides = limits.any(|limit| matches!(limit.kind, LimitKind::Rate { fleet: true, .. }));
        let instances = if divides { serving } else { 0 };
        let version = |service| Some(ready.get(service)?.routes_version());
        let shared = cache.get_or_default(Key {
            role: self.role.clone(),
            profile: services.profile.clone(),
            catalog_version: self.catalog_version,
            policy_changed_at_ms: policy.changed_at_ms,
            instances,
            routes: self.upstreams.iter().map(version).collect(),
        });
        let mut cached = shared.lock();
        let made = match &mut *cached {
            Some(made) => made,
            empty => {
                let (resources, omitted) = self.role.resources(&Inputs {
                    gateway: self.document.as_ref(),
                    policy: &policy.policy,
                    instances,
                    routes: &|service| Some(ready.get(service)?.routes()),
                });
                let bytes = resources.iter().map(|one| one.body.len()).sum();
                empty.insert(Made {
                    _charge: services.account.charge(bytes)?,
                    resources: Arc::new(resources.into_iter().collect()),
                    omitted,
                })
            }
        };
        let resources = made.resources.clone();
        self.omitted.clone_from(&made.omitted);
        drop(cached);
        self.shared = Some(shared);
        Ok(Some(resources))
    }
}
