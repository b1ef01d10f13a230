//! An instance as Eureka describes it. What a registry instance has no field for is kept in one metadata entry.

use std::collections::BTreeMap;

use quorate_server_base::address;
use quorate_server_service::list_clients::is_record;
use quorate_types::instance::{DEFAULT_WEIGHT, MAX_LABEL};
use quorate_types::{Error, Instance, InstanceStatus, ServiceKey, Ttl};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::invalid;

/// A [`Record`] in JSON.
const RECORD: &str = "eureka.instance";
/// Spring's weighted balancer reads it, and takes 1 without it.
const WEIGHT: &str = "weight";
const DEFAULT_DURATION_S: u64 = 90;
const DEFAULT_RENEWAL_S: u64 = 30;
pub(crate) const VIPS: [&str; 2] = ["vipAddress", "secureVipAddress"];
/// The texts that are returned as they were given.
const KEPT: [&str; 8] = [
    VIPS[0],
    VIPS[1],
    "homePageUrl",
    "statusPageUrl",
    "healthCheckUrl",
    "secureHealthCheckUrl",
    "appGroupName",
    "asgName",
];

/// In the order of a list's hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Status {
    Down,
    OutOfService,
    Starting,
    #[default]
    Unknown,
    Up,
}

impl Status {
    pub(crate) const NAMES: [&str; 5] = ["DOWN", "OUT_OF_SERVICE", "STARTING", "UNKNOWN", "UP"];

    pub(crate) fn named(name: &str) -> Option<Self> {
        serde_json::from_value(name.trim().to_ascii_uppercase().into()).ok()
    }

    /// The statuses that an operator chooses between, where the others are the instance's own report.
    fn is_running(self) -> bool {
        matches!(self, Self::Up | Self::OutOfService)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    host: String,
    /// The plain and the secure one, each with whether it is enabled.
    ports: [(u16, bool); 2],
    /// Distinguishes `UNKNOWN` from `DOWN`.
    is_unknown: bool,
    /// `Unknown`: none.
    pub(crate) overridden: Status,
    /// The client's `lastDirtyTimestamp`.
    pub(crate) dirty_ms: u64,
    renewal_s: u64,
    country: u64,
    /// The metadata of a data centre named `Amazon`.
    #[serde(skip_serializing_if = "Option::is_none")]
    amazon: Option<BTreeMap<String, String>>,
    /// Whether its heartbeats arrive through a Eureka server, which then must not get it back.
    pub(crate) is_from_peer: bool,
    texts: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub(crate) id: String,
    ip: String,
    pub(crate) status: Status,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) duration_s: u64,
    /// Unix time.
    changed_ms: u64,
    /// Whether it has not come through Eureka's API, so that its record is made up.
    pub(crate) is_foreign: bool,
    pub(crate) record: Record,
}

/// A scalar as text. XML has no other kind, and JSON clients differ in which they send.
pub(crate) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Object(element) => text(element.get("$")?),
        _ => None,
    }
}

pub(crate) fn number(value: &Value) -> Option<u64> {
    text(value)?.trim().parse().ok()
}

/// Without attributes, such as Java's `@class`.
fn texts(value: &Value) -> BTreeMap<String, String> {
    let entries = value
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| !key.starts_with('@') && !key.is_empty());
    entries
        .filter_map(|(key, value)| Some((key.clone(), text(value)?)))
        .collect()
}

/// The weight that Spring derives from metadata, on the registry's scale.
pub(crate) fn stated_weight(metadata: &BTreeMap<String, String>) -> u16 {
    let stated = metadata
        .get(WEIGHT)
        .and_then(|text| text.trim().parse::<u16>().ok());
    stated.unwrap_or(1).max(1).saturating_mul(DEFAULT_WEIGHT)
}

/// Consumers look instances up by these names. With users, one service must not be able to take another's calls.
fn is_own_vip(service: &ServiceKey, vips: &str) -> bool {
    let is_own = |vip: &str| {
        let rest = vip
            .split_at_checked(service.name().len())
            .filter(|(name, _)| name.eq_ignore_ascii_case(service.name()));
        rest.is_some_and(|(_, rest)| rest.is_empty() || rest.starts_with(['.', ':']))
    };
    vips.split(',').map(str::trim).all(is_own)
}

impl Registration {
    /// Reads the element `instance` of a request.
    pub(crate) fn read(service: &ServiceKey, given: &Value, now_ms: u64) -> Result<Self, Error> {
        let field = |name: &str| text(&given[name]).filter(|text| !text.trim().is_empty());
        let required =
            |name| field(name).ok_or_else(|| invalid(format!("the instance has no {name}")));
        let (host, ip, app) = (required("hostName")?, required("ipAddr")?, required("app")?);
        if !app.eq_ignore_ascii_case(service.name()) {
            return Err(invalid(format!(
                "the instance's app is not {}, as in the path",
                service.name()
            )));
        }
        let centre = &given["dataCenterInfo"];
        let name = text(&centre["name"])
            .ok_or_else(|| invalid("the instance has no dataCenterInfo with a name"))?;
        let amazon = (name == "Amazon").then(|| texts(&centre["metadata"]));
        let id = field("instanceId").or_else(|| amazon.as_ref()?.get("instance-id").cloned());
        let port = |name: &str, (default, is_enabled): (u16, bool)| -> Result<_, Error> {
            let unusable = |_| invalid(format!("the instance's {name} is not from 0 to 65535"));
            let port = field(name)
                .map_or(Ok(default), |text| text.trim().parse())
                .map_err(unusable)?;
            Ok((
                port,
                text(&given[name]["@enabled"])
                    .map_or(is_enabled, |flag| flag.eq_ignore_ascii_case("true")),
            ))
        };
        if !given["port"].is_null() {
            required("port")?;
        }
        let status = |name| field(name).map(|text| Status::named(&text).unwrap_or_default());
        let seconds = |name: &str| number(&given["leaseInfo"][name]).filter(|seconds| *seconds > 0);
        Ok(Self {
            id: id.unwrap_or_else(|| host.clone()),
            ip,
            status: status("status").unwrap_or(Status::Up),
            metadata: texts(&given["metadata"]),
            duration_s: seconds("durationInSecs").unwrap_or(DEFAULT_DURATION_S),
            changed_ms: now_ms,
            is_foreign: false,
            record: Record {
                host,
                ports: [
                    port("port", (7001, true))?,
                    port("securePort", (7002, false))?,
                ],
                is_unknown: false,
                overridden: status("overriddenStatus")
                    .or_else(|| status("overriddenstatus"))
                    .unwrap_or_default(),
                dirty_ms: number(&given["lastDirtyTimestamp"]).unwrap_or(now_ms),
                renewal_s: seconds("renewalIntervalInSecs").unwrap_or(DEFAULT_RENEWAL_S),
                country: number(&given["countryId"]).unwrap_or(1),
                amazon,
                is_from_peer: false,
                texts: KEPT
                    .iter()
                    .filter_map(|name| Some(((*name).to_owned(), field(name)?)))
                    .collect(),
            },
        })
    }

    /// Any instance of the registry.
    pub(crate) fn of(service: &ServiceKey, instance: &Instance) -> Self {
        let (host, port) = address::split(&instance.address);
        let (ip, changed_ms) = (
            host.trim_matches(['[', ']']).to_owned(),
            instance.revision / 1_000,
        );
        let stored = instance
            .metadata
            .get(RECORD)
            .and_then(|text| serde_json::from_str::<Record>(text).ok());
        let is_foreign = stored.is_none();
        let record = stored.unwrap_or_else(|| Record {
            host: ip.clone(),
            ports: [(port.parse().unwrap_or(0), true), (443, false)],
            dirty_ms: changed_ms,
            renewal_s: DEFAULT_RENEWAL_S,
            country: 1,
            texts: VIPS
                .map(|name| (name.to_owned(), service.name().to_owned()))
                .into(),
            ..Record::default()
        });
        let own = instance
            .metadata
            .iter()
            .filter(|(key, _)| !is_record(key) && !key.starts_with('@'));
        let mut metadata =
            BTreeMap::from_iter(own.map(|(key, value)| (key.clone(), value.clone())));
        for (key, value) in [("zone", &instance.zone), ("version", &instance.version)] {
            if !value.is_empty() {
                metadata
                    .entry(key.to_owned())
                    .or_insert_with(|| value.clone());
            }
        }
        Self {
            id: instance.id.clone(),
            ip,
            status: match instance.status {
                InstanceStatus::Up => Status::Up,
                InstanceStatus::Starting => Status::Starting,
                InstanceStatus::Draining => Status::OutOfService,
                InstanceStatus::Down if record.is_unknown => Status::Unknown,
                InstanceStatus::Down => Status::Down,
            },
            metadata,
            duration_s: if is_foreign {
                DEFAULT_DURATION_S
            } else {
                instance.ttl.as_duration().as_secs()
            },
            changed_ms,
            is_foreign,
            record,
        }
    }

    /// Applies Eureka's rules to a registration of an id that may exist already.
    pub(crate) fn after(self, old: Option<Self>, is_from_peer: bool) -> Self {
        let old = old.filter(|old| !old.is_foreign);
        let (old_status, old_override) = old
            .as_ref()
            .map(|old| (old.status, old.record.overridden))
            .unwrap_or_default();
        let mut next = old
            .filter(|old| old.record.dirty_ms > self.record.dirty_ms)
            .unwrap_or(self);
        if old_override != Status::Unknown {
            next.record.overridden = old_override;
        }
        if next.status.is_running() && next.record.overridden != Status::Unknown {
            next.status = next.record.overridden;
        } else if next.status.is_running() && old_status.is_running() && !is_from_peer {
            next.status = old_status;
        }
        next.record.is_from_peer = is_from_peer;
        next
    }

    /// The first field of [`VIPS`] that has the name of another service.
    pub(crate) fn borrowed_vip(&self, service: &ServiceKey) -> Option<&'static str> {
        VIPS.into_iter().find(|field| {
            self.record
                .texts
                .get(*field)
                .is_some_and(|vips| !is_own_vip(service, vips))
        })
    }

    /// For an instance that was registered while authentication was off, or whose record another API has written.
    pub(crate) fn return_vips(&mut self, service: &ServiceKey) {
        for field in VIPS {
            if let Some(vips) = self
                .record
                .texts
                .get_mut(field)
                .filter(|vips| !is_own_vip(service, vips))
            {
                service.name().clone_into(vips);
            }
        }
    }

    pub(crate) fn has_vip(&self, field: &str, vip: &str) -> bool {
        self.record
            .texts
            .get(field)
            .is_some_and(|vips| vips.split(',').any(|one| one == vip))
    }

    pub(crate) fn set_weight(&mut self, weight: u32) {
        self.metadata.insert(WEIGHT.to_owned(), weight.to_string());
    }

    pub(crate) fn into_instance(mut self) -> Instance {
        let port = match self.record.ports {
            [(_, false), (secure, true)] => secure,
            [(plain, _), _] => plain,
        };
        let ip = self.ip.trim_matches(['[', ']']);
        let label = |key: &str| {
            self.metadata
                .get(key)
                .filter(|text| text.len() <= MAX_LABEL)
                .cloned()
                .unwrap_or_default()
        };
        let (zone, version, weight) = (
            label("zone"),
            label("version"),
            stated_weight(&self.metadata),
        );
        self.record.is_unknown = self.status == Status::Unknown;
        self.metadata.retain(|key, _| !is_record(key));
        self.metadata.insert(
            RECORD.to_owned(),
            serde_json::to_string(&self.record).unwrap_or_default(),
        );
        Instance {
            id: self.id,
            address: if ip.contains(':') {
                format!("[{ip}]:{port}")
            } else {
                format!("{ip}:{port}")
            },
            weight,
            zone,
            version,
            metadata: self.metadata,
            status: match self.status {
                Status::Up => InstanceStatus::Up,
                Status::Starting => InstanceStatus::Starting,
                Status::OutOfService => InstanceStatus::Draining,
                Status::Down | Status::Unknown => InstanceStatus::Down,
            },
            ttl: Ttl::from_duration(std::time::Duration::from_secs(self.duration_s))
                .unwrap_or(Ttl::MAX),
            revision: 0,
        }
    }

    /// The element `instance` of a response. A number that Java cannot read would cost its clients the whole list.
    pub(crate) fn document(&self, service: &ServiceKey, action: &str) -> Value {
        let (record, changed_ms) = (&self.record, self.changed_ms);
        let [port, secure_port] = record
            .ports
            .map(|(port, is_enabled)| json!({"$": port, "@enabled": is_enabled.to_string()}));
        let int = |number: u64| number.min(i32::MAX as u64);
        let mut document = json!({
            "instanceId": self.id,
            "hostName": record.host,
            "app": service.name().to_ascii_uppercase(),
            "ipAddr": self.ip,
            "status": self.status,
            "overriddenStatus": record.overridden,
            "port": port,
            "securePort": secure_port,
            "countryId": int(record.country),
            "dataCenterInfo": match &record.amazon {
                Some(metadata) => json!({"@class": "com.netflix.appinfo.AmazonInfo", "name": "Amazon", "metadata": metadata}),
                None => json!({"@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", "name": "MyOwn"}),
            },
            "leaseInfo": {
                "renewalIntervalInSecs": int(record.renewal_s),
                "durationInSecs": self.duration_s,
                "registrationTimestamp": changed_ms,
                "lastRenewalTimestamp": changed_ms,
                "evictionTimestamp": 0,
                "serviceUpTimestamp": changed_ms,
            },
            "metadata": self.metadata,
            "isCoordinatingDiscoveryServer": "false",
            "lastUpdatedTimestamp": changed_ms.to_string(),
            "lastDirtyTimestamp": record.dirty_ms.min(i64::MAX as u64).to_string(),
            "actionType": action,
        });
        for (name, text) in record
            .texts
            .iter()
            .filter(|(name, _)| KEPT.contains(&name.as_str()))
        {
            document[name] = text.as_str().into();
        }
        document
    }
}
