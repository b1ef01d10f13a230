//! An instance as Nacos lists it, and its mapping to Quorate's.

use std::collections::BTreeMap;

use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::origin::ORIGIN_METADATA;
use quorate_types::{Instance, InstanceStatus};
use serde::Deserialize;

use crate::bridge::plan::{DIGEST, Entry};
use crate::bridge::registry::{self, Metadata};

pub(super) const DEFAULT_CLUSTER: &str = "DEFAULT";
/// The metadata with the times in ms after which an instance without beats is unhealthy, and is removed.
pub(super) const TIMEOUTS: [&str; 2] = [
    "preserved.heart.beat.timeout",
    "preserved.ip.delete.timeout",
];
/// Nacos requires that the timeouts exceed this entry, or else its default of 5 s.
pub(super) const BEAT_INTERVAL: (&str, &str) = ("preserved.heart.beat.interval", "1000");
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
    metadata: Option<BTreeMap<String, Option<String>>>,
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
        let (ip, port) = registry::host_and_port(&copy.instance);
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
        self.metadata.as_ref()?.get(key)?.as_deref()
    }

    fn metadata(&self) -> Metadata {
        let all = self.metadata.iter().flatten();
        all.filter_map(|(key, value)| Some((key.clone(), value.clone()?)))
            .collect()
    }

    /// The metadata without what the bridge adds to a copy.
    pub(super) fn unmarked(&self) -> Metadata {
        let added = [
            ORIGIN_METADATA,
            DIGEST,
            WRITTEN_CLUSTER,
            TIMEOUTS[0],
            TIMEOUTS[1],
            BEAT_INTERVAL.0,
        ];
        let mut metadata = self.metadata();
        metadata.retain(|key, _| !added.contains(&&**key));
        metadata
    }

    /// `has_inherited` is for a program that got its marks from a copy.
    pub(super) fn instance(&self, has_inherited: bool) -> Instance {
        let metadata = match has_inherited {
            true => self.unmarked(),
            false => self.metadata(),
        };
        let mut instance = registry::instance(&self.ip, self.port, metadata);
        if self.cluster() != DEFAULT_CLUSTER {
            self.cluster().clone_into(&mut instance.zone);
        }
        let weight = (self.weight * f64::from(DEFAULT_WEIGHT)).round() as u16;
        instance.weight = weight.max((self.weight > 0.0).into());
        instance.status = match (self.enabled, self.healthy) {
            (Some(false), _) => InstanceStatus::Draining,
            (_, false) => InstanceStatus::Down,
            _ => InstanceStatus::Up,
        };
        set_id(&mut instance);
        instance
    }
}

pub(super) fn weight_of(instance: &Instance) -> f64 {
    f64::from(instance.weight) / f64::from(DEFAULT_WEIGHT)
}

pub(super) fn cluster_of(instance: &Instance) -> &str {
    match &*instance.zone {
        "" => DEFAULT_CLUSTER,
        zone => zone,
    }
}

/// Nacos keeps no id of ours.
pub(super) fn set_id(instance: &mut Instance) {
    instance.id = match cluster_of(instance) {
        DEFAULT_CLUSTER => instance.address.clone(),
        cluster => format!("{}#{cluster}", instance.address),
    };
}
