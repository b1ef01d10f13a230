//! The services that one stream uses, and the resource that each name stands for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_types::{Error, ErrorCode, ServiceKey};

use super::translated::named_routes;
use super::{Lookup, Machine, ProxyResources, Source, Translated, Versioned};
use crate::name::service_of;
use crate::proto::endpoint::ClusterLoadAssignment;
use crate::{Dialect, Kind, Resource, api_listener};

/// The most services that one stream uses.
pub const MAX_SERVICES: usize = 10_000;

/// The state of one service in a stream: pending, denied, or ready with its resources.
#[derive(Clone, Debug, Default)]
pub enum Supply {
    /// The member has not had a complete view of the service yet.
    #[default]
    Pending,
    /// The stream's user may not discover the service.
    Denied,
    /// The service's translated resources.
    Ready(Arc<Translated>),
}

impl Supply {
    /// Tells apart the supplies that differ in `part`.
    fn version(&self, part: impl Fn(&Translated) -> u64) -> Result<u64, bool> {
        match self {
            Self::Ready(translated) => Ok(part(translated)),
            other => Err(matches!(other, Self::Denied)),
        }
    }
}

#[derive(Debug, Default)]
struct Used {
    supply: Supply,
    /// The client's subscriptions to the service's resources.
    names: BTreeSet<(Kind, String)>,
    is_upstream: bool,
}

impl Used {
    /// An Envoy that subscribes to a service's routes needs the clusters in them.
    fn is_in_wildcard(&self) -> bool {
        self.is_upstream || self.names.iter().any(|(kind, _)| *kind == Kind::Routes)
    }
}

#[derive(Debug)]
pub(super) struct View {
    dialect: Dialect,
    services: BTreeMap<ServiceKey, Used>,
    /// Added to `services`, or removed.
    changed: BTreeSet<ServiceKey>,
    proxy: Option<Arc<ProxyResources>>,
}

impl View {
    pub(super) fn new(dialect: Dialect) -> Self {
        Self {
            dialect,
            services: BTreeMap::new(),
            changed: BTreeSet::new(),
            proxy: Some(Arc::default()),
        }
    }

    pub(super) fn subscribe(&mut self, kind: Kind, name: String, machine: &mut Machine) {
        if let Some(service) = self.service_of(kind, &name) {
            self.update(service, machine, |used| {
                used.names.insert((kind, name));
            });
        }
    }

    pub(super) fn unsubscribe(&mut self, kind: Kind, name: String, machine: &mut Machine) {
        if let Some(service) = self.service_of(kind, &name) {
            self.update(service, machine, |used| {
                used.names.remove(&(kind, name));
            });
        }
    }

    pub(super) fn set_upstreams(&mut self, upstreams: &[ServiceKey], machine: &mut Machine) {
        let upstreams = BTreeSet::from_iter(upstreams);
        let all = self.services.keys().chain(upstreams.iter().copied());
        for service in all.cloned().collect::<BTreeSet<_>>() {
            let is_upstream = upstreams.contains(&service);
            self.update(service, machine, |used| used.is_upstream = is_upstream);
        }
    }

    pub(super) fn set_proxy(&mut self, proxy: Option<Arc<ProxyResources>>, machine: &mut Machine) {
        for kind in Kind::ALL {
            if self.proxy.as_ref().map(|old| old.of(kind)) != proxy.as_ref().map(|new| new.of(kind))
            {
                machine.touch_all(kind);
            }
        }
        self.proxy = proxy;
    }

    /// Costs as much as the service has names, however many services the stream uses.
    pub(super) fn set_supply(
        &mut self,
        service: &ServiceKey,
        supply: Supply,
        machine: &mut Machine,
    ) -> bool {
        let Some(used) = self.services.get_mut(service) else {
            return false;
        };
        let old = std::mem::replace(&mut used.supply, supply);
        let differs = |part: fn(&Translated) -> u64| old.version(part) != used.supply.version(part);
        let has_new_clusters = differs(|one| one.clusters_version);
        let has_new_routes = differs(Translated::routes_version);
        for (kind, name) in &used.names {
            let is_touched = match kind {
                Kind::Cluster => has_new_clusters,
                Kind::Listener | Kind::Routes => has_new_routes,
                Kind::Secret | Kind::Endpoints => true,
            };
            if is_touched {
                machine.touch(*kind, name);
            }
        }
        if has_new_clusters && used.is_in_wildcard() {
            machine.touch(Kind::Cluster, "*");
        }
        has_new_routes
    }

    pub(super) fn supply(&self, service: &ServiceKey) -> Option<&Supply> {
        self.services.get(service).map(|used| &used.supply)
    }

    pub(super) fn services(&self) -> impl Iterator<Item = (&ServiceKey, &Supply)> {
        self.services.iter().map(|(key, used)| (key, &used.supply))
    }

    pub(super) fn take_changed(&mut self) -> impl Iterator<Item = ServiceKey> + use<> {
        std::mem::take(&mut self.changed).into_iter()
    }

    pub(super) fn check_size(&self) -> Result<(), Error> {
        if self.services.len() <= MAX_SERVICES {
            return Ok(());
        }
        let message = format!(
            "subscription limit reached ({MAX_SERVICES} services per xDS stream); subscribe to fewer services"
        );
        Err(Error::new(ErrorCode::ResourceExhausted, message))
    }

    fn update(
        &mut self,
        service: ServiceKey,
        machine: &mut Machine,
        change: impl FnOnce(&mut Used),
    ) {
        let was_used = self.services.contains_key(&service);
        let used = self.services.entry(service.clone()).or_default();
        let was_in_wildcard = used.is_in_wildcard();
        change(used);
        if used.is_in_wildcard() != was_in_wildcard {
            machine.touch(Kind::Cluster, "*");
        }
        let is_used = used.is_upstream || !used.names.is_empty();
        if !is_used {
            self.services.remove(&service);
        }
        if is_used != was_used {
            self.changed.insert(service);
        }
    }

    fn service_of(&self, kind: Kind, name: &str) -> Option<ServiceKey> {
        match (kind, self.dialect) {
            (Kind::Secret, _) | (Kind::Listener, Dialect::Envoy) => None,
            _ => service_of(name).ok(),
        }
    }
}

impl Source for View {
    fn get(&self, kind: Kind, name: &str) -> Lookup {
        let service = self.service_of(kind, name);
        let found = match (service.and_then(|key| self.supply(&key)), kind) {
            (None, _) => match &self.proxy {
                Some(proxy) => proxy.of(kind).get(name).cloned(),
                None => return Lookup::Pending,
            },
            // The state-of-the-world protocol cannot delete endpoints or routes, so they are emptied.
            (Some(Supply::Denied), Kind::Endpoints) => Some(no_endpoints(name)),
            (Some(Supply::Denied), Kind::Routes) => Some(named_routes(name, &[])),
            (Some(Supply::Denied), _) | (_, Kind::Secret) => None,
            (_, Kind::Listener) => Some(Versioned::new(api_listener(name), false)),
            (Some(Supply::Pending), _) => return Lookup::Pending,
            (Some(Supply::Ready(ready)), Kind::Cluster) => ready
                .clusters
                .iter()
                .find(|one| one.name() == name)
                .cloned(),
            (Some(Supply::Ready(ready)), Kind::Endpoints) => {
                let found = ready.endpoints.get(name).cloned();
                Some(found.unwrap_or_else(|| no_endpoints(name)))
            }
            (Some(Supply::Ready(ready)), Kind::Routes) => Some(ready.route_configuration(name)),
        };
        found.map_or(Lookup::Absent, Lookup::Present)
    }

    fn all(&self, kind: Kind) -> Option<Vec<Arc<Versioned>>> {
        let mut all: Vec<_> = self.proxy.as_ref()?.of(kind).values().cloned().collect();
        if kind == Kind::Cluster {
            for used in self.services.values().filter(|used| used.is_in_wildcard()) {
                match &used.supply {
                    Supply::Pending => return None,
                    Supply::Denied => {}
                    Supply::Ready(ready) => all.extend_from_slice(&ready.clusters),
                }
            }
        }
        Some(all)
    }
}

fn no_endpoints(name: &str) -> Arc<Versioned> {
    let assignment = ClusterLoadAssignment {
        cluster_name: name.to_owned(),
        ..ClusterLoadAssignment::default()
    };
    Versioned::new(Resource::new(Kind::Endpoints, name, &assignment), true)
}
