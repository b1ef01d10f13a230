//! An instance as Eureka describes it. What a registry instance has no field for is kept in one metadata entry.

mod names;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::{Error, Instance, InstanceStatus, Ttl};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub use self::names::{app_name, element_name, service_name};
use self::names::{is_own_vip, vip_name};
use crate::instance::{address, host_and_port, is_record, label};
use crate::invalid;

/// A [`Record`] in JSON.
pub const RECORD: &str = "eureka.instance";
/// Spring's weighted balancer reads it, and takes 1 without it.
const WEIGHT: &str = "weight";
const DEFAULT_DURATION_S: u64 = 90;
const DEFAULT_RENEWAL_S: u64 = 30;
pub const VIPS: [&str; 2] = ["vipAddress", "secureVipAddress"];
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

/// An instance's status in Eureka. The variants are in the order of a list's hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Status {
    Down,
    OutOfService,
    Starting,
    #[default]
    Unknown,
    Up,
}

impl Status {
    pub const NAMES: [&str; 5] = ["DOWN", "OUT_OF_SERVICE", "STARTING", "UNKNOWN", "UP"];

    pub fn named(name: &str) -> Option<Self> {
        serde_json::from_value(name.trim().to_ascii_uppercase().into()).ok()
    }

    /// The statuses that an operator chooses between, where the others are the instance's own report.
    fn is_running(self) -> bool {
        matches!(self, Self::Up | Self::OutOfService)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    host: String,
    /// The plain and the secure port, each with whether it is enabled.
    ports: [(u16, bool); 2],
    /// Distinguishes `UNKNOWN` from `DOWN`.
    is_unknown: bool,
    /// `Unknown`: none.
    pub overridden: Status,
    /// The client's `lastDirtyTimestamp`.
    pub dirty_ms: u64,
    renewal_s: u64,
    /// The stated `durationInSecs`, unless that is the instance's TTL.
    #[serde(skip_serializing_if = "Option::is_none")]
    duration_s: Option<u64>,
    country: u64,
    /// The metadata of a data centre named `Amazon`.
    #[serde(skip_serializing_if = "Option::is_none")]
    amazon: Option<BTreeMap<String, String>>,
    /// Whether its heartbeats arrive through a Eureka server, which then must not get it back.
    pub is_from_peer: bool,
    texts: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub struct Registration {
    pub id: String,
    ip: String,
    pub status: Status,
    pub metadata: BTreeMap<String, String>,
    pub duration_s: u64,
    /// Unix time.
    changed_ms: u64,
    /// Whether it has not come through Eureka's API, so that its record is made up.
    pub is_foreign: bool,
    pub record: Record,
}

/// A scalar as text. XML has no other kind, and JSON clients differ in which they send.
pub fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Object(element) => text(element.get("$")?),
        _ => None,
    }
}

pub fn number(value: &Value) -> Option<u64> {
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

/// The weight that Spring derives from metadata, on the registry's scale. It may exceed what an instance can hold.
pub fn stated_weight(metadata: &BTreeMap<String, String>) -> u32 {
    let stated = metadata
        .get(WEIGHT)
        .and_then(|text| text.trim().parse::<u32>().ok());
    stated
        .unwrap_or(1)
        .max(1)
        .saturating_mul(DEFAULT_WEIGHT.into())
}

impl Registration {
    /// Reads the element `instance` of a request.
    pub fn read(service: &str, given: &Value, now_ms: u64) -> Result<Self, Error> {
        let field = |name: &str| text(&given[name]).filter(|text| !text.trim().is_empty());
        let required =
            |name| field(name).ok_or_else(|| invalid(format!("the instance has no {name}")));
        let (host, ip, app) = (required("hostName")?, required("ipAddr")?, required("app")?);
        if service_name(&app) != service {
            return Err(invalid(format!(
                "the instance's app is not {}, as in the path",
                vip_name(service)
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
                duration_s: None,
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
    pub fn of(service: &str, instance: &Instance) -> Self {
        let (host, port) = host_and_port(instance);
        let (ip, changed_ms) = (host.to_owned(), instance.revision / 1_000);
        let stored = instance
            .metadata
            .get(RECORD)
            .and_then(|text| serde_json::from_str::<Record>(text).ok());
        let is_foreign = stored.is_none();
        let record = stored.unwrap_or_else(|| Record {
            host: ip.clone(),
            ports: [(port, true), (443, false)],
            dirty_ms: changed_ms,
            renewal_s: DEFAULT_RENEWAL_S,
            country: 1,
            texts: VIPS
                .map(|name| (name.to_owned(), vip_name(service).into_owned()))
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
                record
                    .duration_s
                    .unwrap_or(instance.ttl.as_duration().as_secs())
            },
            changed_ms,
            is_foreign,
            record,
        }
    }

    /// Applies Eureka's rules to a registration of an id that may exist already.
    pub fn after(self, old: Option<Self>, is_from_peer: bool) -> Self {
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
    pub fn borrowed_vip(&self, service: &str) -> Option<&'static str> {
        VIPS.into_iter().find(|field| {
            self.record
                .texts
                .get(*field)
                .is_some_and(|vips| !is_own_vip(service, vips))
        })
    }

    /// For an instance that was registered while authentication was off, or whose record another API has written.
    pub fn return_vips(&mut self, service: &str) {
        for field in VIPS {
            if let Some(vips) = self
                .record
                .texts
                .get_mut(field)
                .filter(|vips| !is_own_vip(service, vips))
            {
                *vips = vip_name(service).into_owned();
            }
        }
    }

    pub fn has_vip(&self, field: &str, vip: &str) -> bool {
        self.record
            .texts
            .get(field)
            .is_some_and(|vips| vips.split(',').any(|one| one == vip))
    }

    pub fn set_weight(&mut self, weight: u32) {
        self.metadata.insert(WEIGHT.to_owned(), weight.to_string());
    }

    /// Eureka waits for twice the stated duration, and clients whose heartbeats are rare for their lease rely on that.
    /// The others get what they have stated, so that a dead instance leaves sooner.
    fn ttl(&self) -> Ttl {
        let three_heartbeats = self.record.renewal_s.saturating_mul(3);
        let seconds = three_heartbeats.clamp(self.duration_s, self.duration_s.saturating_mul(2));
        Ttl::from_duration(Duration::from_secs(seconds)).unwrap_or(Ttl::MAX)
    }

    pub fn into_instance(mut self) -> Instance {
        let port = match self.record.ports {
            [(_, false), (secure, true)] => secure,
            [(plain, _), _] => plain,
        };
        let (zone, version) = (
            label(&self.metadata, "zone"),
            label(&self.metadata, "version"),
        );
        let weight = u16::try_from(stated_weight(&self.metadata)).unwrap_or(u16::MAX);
        let ttl = self.ttl();
        self.record.duration_s =
            Some(self.duration_s).filter(|stated| *stated != ttl.as_duration().as_secs());
        self.record.is_unknown = self.status == Status::Unknown;
        self.metadata.retain(|key, _| !is_record(key));
        self.metadata.insert(
            RECORD.to_owned(),
            serde_json::to_string(&self.record).unwrap_or_default(),
        );
        Instance {
            id: self.id,
            address: address(&self.ip, port),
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
            ttl,
            revision: 0,
        }
    }

    /// The element `instance` of a response. A number that Java cannot read would cost its clients the whole list.
    pub fn document(&self, service: &str, action: &str) -> Value {
        let (record, changed_ms) = (&self.record, self.changed_ms);
        let [port, secure_port] = record
            .ports
            .map(|(port, is_enabled)| json!({"$": port, "@enabled": is_enabled.to_string()}));
        let int = |number: u64| number.min(i32::MAX as u64);
        let mut document = json!({
            "instanceId": self.id,
            "hostName": record.host,
            "app": app_name(service),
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
                "durationInSecs": int(self.duration_s),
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
