//! The instances that consumers get. Each change of a service is encoded once for all of them.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_server_service::{Caller, Permitted, ServiceVersion};
use quorate_types::{Error, ServiceKey, input};
use serde_json::{Value, json};

use crate::host::Shown;
use crate::names::{self, Name};
use crate::{Api, MAX_CACHE_BYTES, absent_if_probe};

/// HTTP clients poll again after this time. Nacos has 10 s, but also pushes over UDP.
const CACHE_MS: u32 = 2_000;

/// With their total size.
#[derive(Default)]
pub(crate) struct Cache(Mutex<(HashMap<ServiceKey, Arc<List>>, usize)>);

/// A service's instances, each with its JSON.
#[derive(Default)]
pub(crate) struct List {
    version: Option<ServiceVersion>,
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
        if let Some(list) = self
            .lists
            .0
            .lock()
            .0
            .get(&key)
            .filter(|list| list.version == Some(version))
        {
            return Ok(Arc::clone(list));
        }
        let (instances, service) = (
            Box::pin(user.weighted_instances(&key)).await?,
            name.grouped(),
        );
        let hosts = instances
            .into_iter()
            .map(|(instance, weight)| Shown::new(&service, instance, weight));
        let hosts = Vec::from_iter(
            hosts
                .map(|host| (host.json(), host))
                .map(|(json, host)| (host, json)),
        );
        let bytes = hosts.iter().map(|(_, json)| 3 * json.len()).sum();
        let list = Arc::new(List {
            version: Some(version),
            bytes,
            hosts,
        });
        if bytes > 0 {
            self.lists.insert(&key, &list);
        }
        Ok(list)
    }

    /// The names of a group's services, sorted.
    pub(crate) async fn service_names(
        &self,
        caller: &Caller,
        of: &Name,
    ) -> Result<Vec<String>, Error> {
        let all = Box::pin(
            self.service
                .registry()
                .complete_services(caller, names::namespace(&of.namespace)),
        )
        .await?;
        let all = all.iter().map(|key| names::split(key.name()));
        Ok(all
            .filter(|(group, _)| *group == of.group)
            .map(|(_, name)| name.to_owned())
            .collect())
    }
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

    /// A JSON array.
    pub(crate) fn hosts(&self, list: &List) -> String {
        let mut text = String::with_capacity(list.bytes / 3 + list.hosts.len() + 2);
        text.push('[');
        for (_, json) in self.of(list) {
            text.extend([if text.len() > 1 { "," } else { "" }, json]);
        }
        text + "]"
    }

    /// Nacos's `ServiceInfo`. `name` is bare over gRPC, and has the group over HTTP.
    pub(crate) fn service_info(&self, name: &str, hosts: &str, time_ms: u64) -> String {
        let [name, group, clusters]: [Value; 3] =
            [name, &self.name.group, &self.clusters].map(|text| json!(text));
        format!(
            "{{\"name\":{name},\"groupName\":{group},\"clusters\":{clusters},\"cacheMillis\":{CACHE_MS},\"lastRefTime\":{time_ms},\
             \"checksum\":\"\",\"allIPs\":false,\"reachProtectionThreshold\":false,\"valid\":true,\"hosts\":{hosts}}}"
        )
    }
}
