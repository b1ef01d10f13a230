//! The instances that consumers get. Each change of a service is encoded once for all of them.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_mapping::nacos::settings::Settings;
use quorate_proto::{convert, v1};
use quorate_server_catalog::catalog::nacos_services;
use quorate_server_service::{Permitted, ServiceVersion};
use quorate_types::{Error, ErrorCode, Instance, ServiceKey, input, origin};
use serde_json::{Value, json};

use crate::host::{self, Shown};
use crate::names::Name;
use crate::{Api, MAX_CACHE_BYTES, absent_if_probe};

/// HTTP clients poll again after this time. Nacos has 10 s, but also pushes over UDP.
const CACHE_MS: u32 = 2_000;

/// The cached lists of instances, with their total size.
#[derive(Default)]
pub(crate) struct Cache(Mutex<(HashMap<ServiceKey, Arc<List>>, usize)>);

/// A service's instances, each with its JSON.
#[derive(Default)]
pub(crate) struct List {
    version: Option<ServiceVersion>,
    /// The service's settings as stored in the catalog. `settings` is their parsed form.
    stored_settings: Option<String>,
    settings: Option<Settings>,
    bytes: usize,
    hosts: Vec<(Shown, String)>,
}

/// Which of a service's instances a client wants.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Selection {
    pub(crate) name: Name,
    /// Comma-separated; empty: all.
    pub(crate) clusters: String,
    pub(crate) is_healthy_only: bool,
    pub(crate) has_disabled: bool,
}

impl Cache {
    pub(crate) fn clear(&self) {
        drop(std::mem::take(&mut *self.0.lock()));
    }

    fn insert(&self, key: &ServiceKey, list: &Arc<List>) {
        let (lists, bytes) = &mut *self.0.lock();
        if *bytes > MAX_CACHE_BYTES {
            (*lists, *bytes) = Default::default();
        }
        *bytes += list.bytes;
        *bytes -= lists
            .insert(key.clone(), Arc::clone(list))
            .map_or(0, |old| old.bytes);
    }
}

impl Api {
    /// # Errors
    /// `Unavailable` while this member's view is incomplete.
    pub(crate) async fn list(&self, user: &Permitted, name: &Name) -> Result<Arc<List>, Error> {
        let Some(key) = name.possible_key()? else {
            return Ok(Arc::default());
        };
        let Some(version) = absent_if_probe(user.version(&key).await.map(Some), &name.name)? else {
            return Ok(Arc::default());
        };
        let stored_settings = nacos_services::get(&self.catalog.borrow(), &key);
        if let Some(list) =
            self.lists.0.lock().0.get(&key).filter(|list| {
                list.version == Some(version) && list.stored_settings == stored_settings
            })
        {
            return Ok(Arc::clone(list));
        }
        let hosts = Box::pin(hosts(user, name, false)).await?.into_iter();
        let hosts = Vec::from_iter(
            hosts
                .map(|host| (host.json(), host))
                .map(|(json, host)| (host, json)),
        );
        let bytes = hosts.iter().map(|(_, json)| 3 * json.len()).sum();
        let list = Arc::new(List {
            version: Some(version),
            settings: stored_settings.as_deref().and_then(Settings::read),
            stored_settings,
            bytes,
            hosts,
        });
        if bytes > 0 {
            self.lists.insert(&key, &list);
        }
        Ok(list)
    }
}

pub(crate) fn instances(snapshot: Option<v1::ServiceSnapshot>) -> Result<Vec<Instance>, Error> {
    let all = snapshot.unwrap_or_default().instances.into_iter();
    all.map(|one| convert::instance(Some(one))).collect()
}

/// A service's instances, with the weights that its policy's routes give them.
pub(crate) async fn hosts(
    user: &Permitted,
    name: &Name,
    is_local_only: bool,
) -> Result<Vec<Shown>, Error> {
    let (key, service) = (name.key()?, name.grouped());
    let selector = if is_local_only {
        origin::selector(origin::LOCAL)
    } else {
        String::new()
    };
    let snapshot = Box::pin(user.select(&key, selector)).await?;
    if !snapshot.as_ref().is_some_and(|snapshot| snapshot.complete) {
        let why =
            format!("this member's view of service {key} is incomplete; try again, or use another");
        return Err(Error::new(ErrorCode::Unavailable, why));
    }
    let mut routed = match (user.policy(&key), is_local_only) {
        (None, _) => Vec::new(),
        (_, true) => Box::pin(user.weighted_local_instances(&key)).await?,
        (_, false) => Box::pin(user.weighted_instances(&key)).await?,
    };
    let has_routes = user
        .policy(&key)
        .is_some_and(|current| !current.policy.routes.is_empty());
    routed.retain(|(one, weight)| has_routes || *weight != f64::from(one.weight));
    let routed = HashMap::<_, _>::from_iter(
        routed
            .iter()
            .map(|(one, weight)| (host::endpoint(one), *weight)),
    );
    let show = |one: Instance| {
        let weight = routed.get(&host::endpoint(&one)).copied();
        Shown::new(&service, one, weight)
    };
    Ok(host::endpoints(instances(snapshot)?)
        .into_iter()
        .map(show)
        .collect())
}

/// One page, counted from 1.
pub(crate) fn page<T>(all: Vec<T>, number: usize, size: usize) -> Vec<T> {
    all.into_iter()
        .skip(number.saturating_sub(1).saturating_mul(size))
        .take(size)
        .collect()
}

impl Selection {
    pub(crate) fn of<'a>(&'a self, list: &'a List) -> impl Iterator<Item = &'a (Shown, String)> {
        list.hosts.iter().filter(|(host, _)| {
            (host.enabled || self.has_disabled)
                && (host.healthy || !self.is_healthy_only)
                && (self.clusters.is_empty()
                    || input::list(&self.clusters).any(|name| name == host.cluster_name))
        })
    }

    /// Whether the selected instances have reached the service's protect threshold. Operators see them as they are.
    pub(crate) fn is_protected(&self, list: &List) -> bool {
        list.settings.as_ref().is_some_and(|settings| {
            let healthy = self.of(list).filter(|(host, _)| host.healthy);
            !self.has_disabled && settings.protects(healthy.count(), self.of(list).count())
        })
    }

    /// A JSON array in which all have this health.
    pub(crate) fn hosts_with_health(&self, list: &List, healthy: bool) -> String {
        let hosts = self.of(list).map(|(host, _)| Shown {
            healthy,
            ..host.clone()
        });
        serde_json::to_string(&Vec::from_iter(hosts)).unwrap_or_default()
    }

    /// A JSON array for brpc, which truncates weights to integers.
    pub(crate) fn hosts_with_whole_weights(&self, list: &List) -> String {
        if self.of(list).all(|(host, _)| host.weight.fract() == 0.0) {
            return self.hosts(list);
        }
        let is_protected = self.is_protected(list);
        let hosts = self.of(list).map(|(host, _)| Shown {
            weight: (host.weight * 100.0).round().max(host.weight.ceil()),
            healthy: host.healthy || is_protected,
            ..host.clone()
        });
        serde_json::to_string(&Vec::from_iter(hosts)).unwrap_or_default()
    }

    /// A JSON array.
    pub(crate) fn hosts(&self, list: &List) -> String {
        if self.is_protected(list) {
            return self.hosts_with_health(list, true);
        }
        let mut text = String::with_capacity(list.bytes / 3 + list.hosts.len() + 2);
        text.push('[');
        for (_, json) in self.of(list) {
            text.extend([if text.len() > 1 { "," } else { "" }, json]);
        }
        text + "]"
    }

    /// Nacos's `ServiceInfo`. `name` is bare over gRPC, and has the group over HTTP.
    pub(crate) fn service_info(
        &self,
        name: &str,
        hosts: &str,
        is_protected: bool,
        time_ms: u64,
    ) -> String {
        let [name, group, clusters]: [Value; 3] =
            [name, &self.name.group, &self.clusters].map(|text| json!(text));
        format!(
            "{{\"name\":{name},\"groupName\":{group},\"clusters\":{clusters},\"cacheMillis\":{CACHE_MS},\"lastRefTime\":{time_ms},\
             \"checksum\":\"\",\"allIPs\":false,\"reachProtectionThreshold\":{is_protected},\"valid\":true,\"hosts\":{hosts}}}"
        )
    }
}
