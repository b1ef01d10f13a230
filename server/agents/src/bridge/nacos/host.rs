//! An instance as Nacos lists it, with the bridge's marks.

use std::collections::BTreeMap;

use quorate_mapping::instance::{Metadata, address, host_and_port};
use quorate_mapping::nacos::host::{self, DEFAULT_CLUSTER, Kind};
use quorate_types::origin::ORIGIN_METADATA;
use quorate_types::{Instance, Ttl};
use serde::Deserialize;
use serde_json::Value;

use super::limits::is_timing;
use crate::bridge::plan::{DIGEST, Entry};

/// The metadata key of the cluster that a copy in r-nacos was written with.
pub(super) const WRITTEN_CLUSTER: &str = "quorate.cluster";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Host {
    ip: String,
    port: u16,
    pub(super) weight: f64,
    pub(super) healthy: bool,
    pub(super) enabled: Option<bool>,
    pub(super) ephemeral: Option<bool>,
    cluster_name: Option<String>,
    metadata: Option<BTreeMap<String, Value>>,
}

/// An address in a service.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Place {
    pub(super) service: String,
    pub(super) ip: String,
    pub(super) port: u16,
}

impl Place {
    pub(super) fn new(service: &str, ip: &str, port: u16) -> Self {
        let (service, ip) = (service.to_owned(), ip.to_owned());
        Self { service, ip, port }
    }

    pub(super) fn of(copy: &Entry) -> Self {
        let (ip, port) = host_and_port(&copy.instance);
        Self::new(&copy.service, ip, port)
    }
}

impl Host {
    pub(super) fn place(&self, service: &str) -> Place {
        Place::new(service, &self.ip, self.port)
    }

    pub(super) fn cluster(&self) -> &str {
        self.cluster_name.as_deref().unwrap_or(DEFAULT_CLUSTER)
    }

    pub(super) fn origin(&self) -> Option<&str> {
        self.mark(ORIGIN_METADATA)
    }

    pub(super) fn mark(&self, key: &str) -> Option<&str> {
        self.metadata.as_ref()?.get(key)?.as_str()
    }

    /// The metadata without what the bridge adds to a copy.
    pub(super) fn unmarked(&self) -> Metadata {
        let mut metadata = host::metadata(self.metadata.clone().unwrap_or_default());
        metadata.retain(|key, _| !is_mark(key));
        metadata
    }

    /// `has_inherited` is for a program that got its marks from a copy.
    pub(super) fn instance(&self, has_inherited: bool) -> Instance {
        let mut metadata = self.metadata.clone().unwrap_or_default();
        metadata.retain(|key, _| !(has_inherited && is_mark(key)));
        let given = host::Host {
            ip: Some(self.ip.clone()),
            port: Some(self.port),
            weight: Some(self.weight),
            healthy: Some(self.healthy),
            enabled: self.enabled,
            cluster_name: self.cluster_name.clone(),
            metadata: Some(metadata.clone()),
            ..host::Host::default()
        };
        let (address, zone) = (address(&self.ip, self.port), given.zone().to_owned());
        // An invalid one still keeps Nacos in use, and the plan reports why it has no copy.
        given
            .into_instance(Kind::Connection(Ttl::DEFAULT))
            .unwrap_or_else(|_| Instance {
                id: host::id(&address, &zone),
                zone,
                metadata: host::metadata(metadata),
                ..Instance::new(address)
            })
    }
}

fn is_mark(key: &str) -> bool {
    [ORIGIN_METADATA, DIGEST, WRITTEN_CLUSTER].contains(&key) || is_timing(key)
}
