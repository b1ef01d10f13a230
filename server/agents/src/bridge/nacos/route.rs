//! The routes that the bridge calls, and their spelling in Nacos's APIs v1 and v3.

use http::Method;
use quorate_mapping::nacos::names::{Name, PUBLIC};

use crate::bridge::http::Request;

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Route {
    Register,
    Deregister,
    Beat,
    Instance,
    /// In v3 only the service's clusters: its list for clients has one cluster, and does not show a protection.
    Instances,
    /// The instances of one cluster, with their true health.
    Cluster,
    /// The services of one group.
    Group,
    Services,
    Subscribers,
    Switches,
    Config,
    Configs,
}

impl Route {
    /// The route's paths below `v1` and `v3`; empty for an API that is not used.
    pub(super) fn paths(self) -> [&'static str; 2] {
        match self {
            Self::Register | Self::Deregister => ["ns/instance", "client/ns/instance"],
            Self::Beat => ["ns/instance/beat", "client/ns/instance"],
            Self::Instance => ["ns/instance", "admin/ns/instance"],
            Self::Instances => ["ns/instance/list", "admin/ns/service"],
            Self::Cluster => ["", "admin/ns/instance/list"],
            Self::Group => ["ns/service/list", ""],
            Self::Services => ["ns/catalog/services", "admin/ns/service/list"],
            Self::Subscribers => ["ns/service/subscribers", "admin/ns/service/subscribers"],
            Self::Switches => ["ns/operator/switches", ""],
            Self::Config => ["cs/configs", "admin/cs/config"],
            Self::Configs => ["cs/configs", "admin/cs/config/list"],
        }
    }

    pub(super) fn with(self, pairs: &[(&'static str, &str)]) -> Query {
        Query {
            route: self,
            name: None,
            pairs: Vec::new(),
        }
        .with(pairs)
    }

    pub(super) fn about(self, name: Name) -> Query {
        Query {
            name: Some(name),
            ..self.with(&[])
        }
    }
}

/// A request that either API can express.
#[derive(Clone)]
pub(super) struct Query {
    pub(super) route: Route,
    /// The name of the service or configuration.
    name: Option<Name>,
    pairs: Vec<(&'static str, String)>,
}

impl Query {
    pub(super) fn with(mut self, pairs: &[(&'static str, &str)]) -> Self {
        (self.pairs).extend(pairs.iter().map(|&(key, value)| (key, value.to_owned())));
        self
    }

    pub(super) fn request(&self, namespace: &str, is_v3: bool) -> Request {
        use Route::*;
        let method = match (self.route, is_v3) {
            (Register, _) | (Beat, true) => Method::POST,
            (Beat, false) => Method::PUT,
            (Deregister, _) => Method::DELETE,
            _ => Method::GET,
        };
        let mut path = vec![if is_v3 { "v3" } else { "v1" }];
        path.extend(self.route.paths()[usize::from(is_v3)].split('/'));
        let pairs = self.pairs.iter().map(|(key, value)| (*key, &**value));
        let (form, mut query): (Vec<_>, Vec<_>) =
            pairs.partition(|(key, _)| ["beat", "enabled", "metadata", "weight"].contains(key));
        let whole = self.name.clone().unwrap_or_default();
        let (group, name, grouped) = (&*whole.group, &*whole.name, whole.grouped());
        query.push(match (self.route, is_v3) {
            (Config | Configs, false) => {
                ("tenant", if namespace == PUBLIC { "" } else { namespace })
            }
            _ => ("namespaceId", namespace),
        });
        match (self.route, is_v3) {
            (Config | Configs, false) => query.extend([("dataId", name), ("group", group)]),
            (Config | Configs, true) => query.extend([("dataId", name), ("groupName", group)]),
            (Group | Services | Switches, _) => {}
            (Subscribers, _) | (_, true) => {
                query.extend([("serviceName", name), ("groupName", group)])
            }
            (_, false) => query.push(("serviceName", &grouped)),
        }
        query.extend((self.route == Beat && is_v3).then_some(("heartBeat", "true")));
        let request = Request::new(method, &path).query(&query);
        if form.is_empty() {
            request
        } else {
            request.form(&form)
        }
    }
}
