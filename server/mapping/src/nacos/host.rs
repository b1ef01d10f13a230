//! An instance as Nacos describes it.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_types::instance::{DEFAULT_WEIGHT, check_metadata};
use quorate_types::{Error, Instance, InstanceStatus, Ttl, worker};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::instance::{self, Metadata, is_record};
use crate::invalid;

/// A [`Record`] in JSON, unless that is empty.
const RECORD: &str = "nacos.instance";
/// Nacos's weight, where the registry's scale has only an approximation.
pub(super) const EXACT_WEIGHT: &str = "nacos.weight";
/// The metadata key, on an instance that registered as disabled, of the status that the registry shows once an update
/// enables it.
const STATUS_IF_ENABLED: &str = "nacos.disabled";
/// The lowest number in the id of a connection's worker. It is above the process ids of the SDKs' workers.
pub const FIRST_WORKER: u32 = 1 << 30;
pub const DEFAULT_CLUSTER: &str = "DEFAULT";
/// Maximum weight of an instance. Nacos checks it only over HTTP.
pub const MAX_WEIGHT: f64 = 10_000.0;
/// The metadata key of the heartbeat timeout, in ms. Nacos's consumers stop calling an instance after that long
/// without a beat.
pub const BEAT_TIMEOUT: &str = "preserved.heart.beat.timeout";
pub const BEAT_INTERVAL: &str = "preserved.heart.beat.interval";
const DEFAULT_BEAT_TIMEOUT_MS: u64 = 15_000;
pub const DEFAULT_BEAT_INTERVAL_MS: u32 = 5_000;

/// On disk, in a persistent instance.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    /// The client's own `instanceId`.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    /// Marks the persistent instances that Nacos's API may change.
    persistent: bool,
}

/// An instance in a request. Any field may be `null`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Host {
    pub instance_id: Option<String>,
    pub ip: Option<String>,
    pub port: Option<u16>,
    pub weight: Option<f64>,
    pub healthy: Option<bool>,
    pub enabled: Option<bool>,
    pub cluster_name: Option<String>,
    /// The cluster's name as a heartbeat sends it, used if `cluster_name` is absent.
    pub cluster: Option<String>,
    pub metadata: Option<BTreeMap<String, Value>>,
}

/// The mechanism that keeps an instance registered.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// With how long the instance outlasts the connection.
    Connection(Ttl),
    Beats,
    Persistent,
}

/// An instance in a response.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Shown {
    pub instance_id: String,
    pub ip: String,
    pub port: u16,
    pub weight: f64,
    pub healthy: bool,
    pub enabled: bool,
    pub ephemeral: bool,
    pub cluster_name: String,
    pub service_name: String,
    pub metadata: BTreeMap<String, String>,
}

/// Nacos's weight of 1 is the registry's default.
pub fn weight(given: f64) -> u16 {
    ((given * f64::from(DEFAULT_WEIGHT)).round() as u16).max((given > 0.0).into())
}

/// One address can be in several clusters.
pub fn id(address: &str, zone: &str) -> String {
    match zone {
        "" => address.to_owned(),
        zone => format!("{address}#{zone}"),
    }
}

/// Whether an instance has an id that Nacos's API gives.
pub fn has_own_id(instance: &Instance) -> bool {
    let number = instance
        .id
        .strip_prefix(&instance.address)
        .and_then(|rest| rest.strip_prefix('#')?.parse().ok());
    number >= Some(FIRST_WORKER) || instance.id == id(&instance.address, &instance.zone)
}

pub fn cluster(zone: &str) -> &str {
    if zone.is_empty() {
        DEFAULT_CLUSTER
    } else {
        zone
    }
}

/// For an [`id`], which in a copy is followed by the origin.
fn id_without_zone(instance: &Instance) -> Option<String> {
    let origin = instance
        .id
        .strip_prefix(&id(&instance.address, &instance.zone))?;
    (origin.is_empty() || origin.starts_with('@')).then(|| [&instance.address, origin].concat())
}

/// Equal for the instances that [`endpoints`] merges, and for the result.
pub fn endpoint(instance: &Instance) -> (String, String) {
    let id = id_without_zone(instance).unwrap_or_else(|| instance.endpoint_id().into_owned());
    (id, instance.zone.clone())
}

/// One instance for the workers at an address in each cluster, by id.
pub fn endpoints(instances: Vec<Instance>) -> Vec<Instance> {
    let mut zones: BTreeMap<String, Vec<Instance>> = BTreeMap::new();
    for mut one in instances {
        // An instance belongs to its address's workers if it has the address as its id.
        if let Some(id) = id_without_zone(&one) {
            one.id = id;
        }
        zones.entry(one.zone.clone()).or_default().push(one);
    }
    let mut all = Vec::from_iter(
        zones
            .into_values()
            .flat_map(|zone| worker::endpoints(zone).into_owned()),
    );
    all.sort_by(|a, b| a.id.cmp(&b.id));
    all
}

/// Without `null`, and without the entries that only the servers may write.
pub fn metadata(given: BTreeMap<String, Value>) -> Metadata {
    let entries = given
        .into_iter()
        .filter(|(key, _)| !key.is_empty() && !is_record(key));
    Metadata::from_iter(entries.filter_map(|(key, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((key, text)),
        other => Some((key, other.to_string())),
    }))
}

/// A disabled instance stays disabled.
pub fn set_health(instance: &mut Instance, is_healthy: bool) {
    let status = if is_healthy {
        InstanceStatus::Up
    } else {
        InstanceStatus::Down
    };
    match instance.status {
        InstanceStatus::Draining => note(instance, STATUS_IF_ENABLED, status.name().to_owned()),
        _ => instance.status = status,
    }
}

/// Adds an entry, unless the client's own leave no room.
fn note(instance: &mut Instance, key: &str, value: String) {
    instance.metadata.insert(key.to_owned(), value);
    if check_metadata(&instance.metadata).is_err() {
        instance.metadata.remove(key);
    }
}

/// Nacos accepts a timeout as short as the interval, and rarely notices a late beat, because it looks only every 5 s.
fn beat_ttl(metadata: &Metadata) -> Result<Ttl, Error> {
    let time = |key: &str, default| {
        Duration::from_millis(
            metadata
                .get(key)
                .and_then(|ms| ms.parse().ok())
                .unwrap_or(default),
        )
    };
    let interval = time(BEAT_INTERVAL, DEFAULT_BEAT_INTERVAL_MS.into());
    let ttl = match time(BEAT_TIMEOUT, DEFAULT_BEAT_TIMEOUT_MS) {
        timeout if timeout < interval => timeout,
        timeout => timeout.max(interval + interval / 2),
    };
    Ttl::from_duration(ttl.clamp(Ttl::MIN.as_duration(), Ttl::MAX.as_duration()))
}

pub fn is_persistent(metadata: &BTreeMap<String, String>) -> bool {
    record_of(metadata).persistent
}

fn record_of(metadata: &BTreeMap<String, String>) -> Record {
    metadata
        .get(RECORD)
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

impl Host {
    /// Whether the request has a cluster, which may be the default one.
    pub fn names_cluster(&self) -> bool {
        let mut names = self.cluster_name.iter().chain(&self.cluster);
        names.any(|name| !name.is_empty())
    }

    pub fn zone(&self) -> &str {
        self.cluster_name
            .as_deref()
            .or(self.cluster.as_deref())
            .filter(|name| *name != DEFAULT_CLUSTER)
            .unwrap_or_default()
    }

    pub fn address(&self) -> Result<String, Error> {
        let ip = self
            .ip
            .as_deref()
            .map(|ip| ip.trim_matches(['[', ']']))
            .filter(|ip| !ip.is_empty());
        let (ip, port) = ip
            .zip(self.port)
            .ok_or_else(|| invalid("the instance needs an ip and a port"))?;
        Ok(instance::address(ip, port))
    }

    pub fn id(&self) -> Result<String, Error> {
        Ok(id(&self.address()?, self.zone()))
    }

    pub fn into_instance(self, kind: Kind) -> Result<Instance, Error> {
        let (id, address, zone) = (self.id()?, self.address()?, self.zone().to_owned());
        let mut metadata = metadata(self.metadata.unwrap_or_default());
        let record = Record {
            id: self.instance_id.filter(|id| !id.is_empty()),
            persistent: kind == Kind::Persistent,
        };
        if record != Record::default() {
            metadata.insert(
                RECORD.to_owned(),
                serde_json::to_string(&record).unwrap_or_default(),
            );
        }
        let exact = self.weight.unwrap_or(1.0);
        let mut instance = Instance {
            id,
            address,
            weight: weight(exact),
            zone,
            version: instance::label(&metadata, "version"),
            status: match self.enabled {
                Some(false) => InstanceStatus::Draining,
                _ => InstanceStatus::Up,
            },
            ttl: match kind {
                Kind::Beats => beat_ttl(&metadata)?,
                Kind::Connection(ttl) => ttl,
                Kind::Persistent => Ttl::DEFAULT,
            },
            metadata,
            revision: 0,
        };
        // Nacos takes a beat for health.
        set_health(
            &mut instance,
            self.healthy != Some(false) || kind == Kind::Beats,
        );
        if f64::from(instance.weight) / f64::from(DEFAULT_WEIGHT) != exact {
            note(&mut instance, EXACT_WEIGHT, Value::from(exact).to_string());
        }
        instance.validate().map(|()| instance)
    }
}

impl Shown {
    /// `service` has its group. `routed` is the weight that a policy gives the instance, on the registry's scale.
    pub fn new(service: &str, mut instance: Instance, routed: Option<f64>) -> Self {
        let (ip, port) = instance::host_and_port(&instance);
        let (ip, cluster, record) = (
            ip.to_owned(),
            cluster(&instance.zone),
            record_of(&instance.metadata),
        );
        let exact = instance
            .metadata
            .get(EXACT_WEIGHT)
            .and_then(|text| text.parse::<f64>().ok());
        // An override may have set another.
        let exact = exact.filter(|exact| {
            routed.is_none() && exact.is_finite() && weight(*exact) == instance.weight
        });
        let scaled = routed.unwrap_or(instance.weight.into()) / f64::from(DEFAULT_WEIGHT);
        let healthy = match instance.status {
            InstanceStatus::Draining => instance
                .metadata
                .get(STATUS_IF_ENABLED)
                .is_none_or(|status| status == InstanceStatus::Up.name()),
            status => status == InstanceStatus::Up,
        };
        instance.metadata.retain(|key, _| !is_record(key));
        if !instance.version.is_empty() {
            instance
                .metadata
                .entry("version".to_owned())
                .or_insert(instance.version);
        }
        Self {
            instance_id: record
                .id
                .unwrap_or_else(|| format!("{ip}#{port}#{cluster}#{service}")),
            ip,
            port,
            weight: exact.unwrap_or(scaled.min(MAX_WEIGHT)),
            healthy,
            enabled: instance.status != InstanceStatus::Draining,
            ephemeral: !record.persistent,
            cluster_name: cluster.to_owned(),
            service_name: service.to_owned(),
            metadata: instance.metadata,
        }
    }

    pub fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}
