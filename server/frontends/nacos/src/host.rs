//! An instance as Nacos describes it.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_server_base::address;
use quorate_server_service::list_clients::is_record;
use quorate_types::instance::{DEFAULT_WEIGHT, MAX_LABEL};
use quorate_types::{Error, Instance, InstanceStatus, Ttl};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::invalid;

/// A [`Record`] in JSON, unless that is empty.
const RECORD: &str = "nacos.instance";
const DEFAULT_CLUSTER: &str = "DEFAULT";
const MAX_WEIGHT: f64 = 10_000.0;
/// In ms. Nacos's consumers stop calling an instance after that long without a beat.
const BEAT_TIMEOUT: &str = "preserved.heart.beat.timeout";
const DEFAULT_BEAT_TIMEOUT: Duration = Duration::from_secs(15);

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

/// In a request. Any field may be `null`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Host {
    pub(crate) instance_id: Option<String>,
    pub(crate) ip: Option<String>,
    pub(crate) port: Option<u16>,
    pub(crate) weight: Option<f64>,
    pub(crate) healthy: Option<bool>,
    pub(crate) enabled: Option<bool>,
    pub(crate) cluster_name: Option<String>,
    /// Its name in a beat.
    pub(crate) cluster: Option<String>,
    pub(crate) metadata: Option<BTreeMap<String, Value>>,
}

/// What keeps an instance registered.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    /// With how long the instance outlasts the connection.
    Connection(Ttl),
    Beats,
    Persistent,
}

/// In a response.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Shown {
    instance_id: String,
    ip: String,
    port: u16,
    weight: f64,
    pub(crate) healthy: bool,
    pub(crate) enabled: bool,
    ephemeral: bool,
    pub(crate) cluster_name: String,
    service_name: String,
    metadata: BTreeMap<String, String>,
}

/// Nacos's weight of 1 is the registry's default.
pub(crate) fn weight(given: f64) -> Result<u16, Error> {
    if !(0.0..=MAX_WEIGHT).contains(&given) {
        return Err(invalid(format!(
            "the weight must be from 0 to {MAX_WEIGHT}"
        )));
    }
    Ok(((given * f64::from(DEFAULT_WEIGHT)).round() as u16).max((given > 0.0).into()))
}

pub(crate) fn is_persistent(metadata: &BTreeMap<String, String>) -> bool {
    record_of(metadata).persistent
}

fn record_of(metadata: &BTreeMap<String, String>) -> Record {
    metadata
        .get(RECORD)
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

impl Host {
    pub(crate) fn zone(&self) -> &str {
        self.cluster_name
            .as_deref()
            .or(self.cluster.as_deref())
            .filter(|name| *name != DEFAULT_CLUSTER)
            .unwrap_or_default()
    }

    pub(crate) fn address(&self) -> Result<String, Error> {
        let ip = self
            .ip
            .as_deref()
            .map(|ip| ip.trim_matches(['[', ']']))
            .filter(|ip| !ip.is_empty());
        match ip
            .zip(self.port)
            .ok_or_else(|| invalid("the instance needs an ip and a port"))?
        {
            (ip, port) if ip.contains(':') => Ok(format!("[{ip}]:{port}")),
            (ip, port) => Ok(format!("{ip}:{port}")),
        }
    }

    /// One address can be in several clusters.
    pub(crate) fn id(&self) -> Result<String, Error> {
        Ok(match self.zone() {
            "" => self.address()?,
            zone => format!("{}#{zone}", self.address()?),
        })
    }

    pub(crate) fn into_instance(self, kind: Kind) -> Result<Instance, Error> {
        let (id, address, zone) = (self.id()?, self.address()?, self.zone().to_owned());
        let entries = self
            .metadata
            .into_iter()
            .flatten()
            .filter(|(key, _)| !key.is_empty() && !is_record(key));
        let mut metadata = BTreeMap::from_iter(entries.filter_map(|(key, value)| match value {
            Value::Null => None,
            Value::String(text) => Some((key, text)),
            other => Some((key, other.to_string())),
        }));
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
        let timeout = metadata
            .get(BEAT_TIMEOUT)
            .and_then(|ms| ms.parse().ok())
            .map_or(DEFAULT_BEAT_TIMEOUT, Duration::from_millis);
        let instance = Instance {
            id,
            address,
            weight: self.weight.map_or(Ok(DEFAULT_WEIGHT), weight)?,
            zone,
            version: metadata
                .get("version")
                .filter(|text| text.len() <= MAX_LABEL)
                .cloned()
                .unwrap_or_default(),
            metadata,
            status: match (self.enabled, self.healthy) {
                (Some(false), _) => InstanceStatus::Draining,
                // Nacos takes a beat for health.
                (_, Some(false)) if kind != Kind::Beats => InstanceStatus::Down,
                _ => InstanceStatus::Up,
            },

            ttl: match kind {
                Kind::Beats => Ttl::from_duration(
                    timeout.clamp(Ttl::MIN.as_duration(), Ttl::MAX.as_duration()),
                )?,
                Kind::Connection(ttl) => ttl,
                Kind::Persistent => Ttl::DEFAULT,
            },
            revision: 0,
        };
        instance.validate().map(|()| instance)
    }
}

impl From<Instance> for Host {
    fn from(instance: Instance) -> Self {
        let weight = instance.weight.into();
        let (instance_id, shown) = (
            record_of(&instance.metadata).id,
            Shown::new("", instance, weight),
        );
        Self {
            instance_id,
            ip: Some(shown.ip),
            port: Some(shown.port),
            weight: Some(shown.weight),
            healthy: None,
            enabled: Some(shown.enabled),
            cluster_name: Some(shown.cluster_name),
            cluster: None,
            metadata: Some(
                shown
                    .metadata
                    .into_iter()
                    .map(|(key, value)| (key, value.into()))
                    .collect(),
            ),
        }
    }
}

impl Shown {
    /// `service` has its group. `weight` is on the registry's scale.
    pub(crate) fn new(service: &str, mut instance: Instance, weight: f64) -> Self {
        let (host, port) = address::split(&instance.address);
        let (ip, record) = (host.trim_matches(['[', ']']), record_of(&instance.metadata));
        let cluster = Some(&*instance.zone)
            .filter(|zone| !zone.is_empty())
            .unwrap_or(DEFAULT_CLUSTER);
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
            ip: ip.to_owned(),
            port: port.parse().unwrap_or(0),
            weight: (weight / f64::from(DEFAULT_WEIGHT)).min(MAX_WEIGHT),
            healthy: matches!(
                instance.status,
                InstanceStatus::Up | InstanceStatus::Draining
            ),
            enabled: instance.status != InstanceStatus::Draining,
            ephemeral: !record.persistent,
            cluster_name: cluster.to_owned(),
            service_name: service.to_owned(),
            metadata: instance.metadata,
        }
    }

    pub(crate) fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}
