//! The body of `agent/service/register`, with its field names in lower case. A field that Quorate cannot honour is rejected.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_types::{Error, Instance, ServiceKey, input};
use serde::Deserialize;
use serde_json::Value;

use super::check::CheckDefinition;
use super::error::invalid;
use crate::record::{Given, Locality, PREFIX, Record, TAGS, TaggedAddress};
use crate::service::{NewCheck, Registration};

/// Consul's default weight is 1, and ours 100.
pub(super) const WEIGHT_UNIT: u16 = 100;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceDefinition {
    name: String,
    id: Option<String>,
    namespace: Option<String>,
    address: String,
    port: Option<Value>,
    tags: Vec<String>,
    meta: BTreeMap<String, String>,
    weights: Option<Weights>,
    taggedaddresses: BTreeMap<String, TaggedAddress>,
    enabletagoverride: bool,
    locality: Option<Locality>,
    check: Option<CheckDefinition>,
    checks: Vec<CheckDefinition>,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Weights {
    passing: u16,
    warning: u16,
}

impl ServiceDefinition {
    /// Returns the checks apart. `source` stands in for a missing address.
    pub(super) fn registration(
        self,
        namespace: &str,
        source: Option<IpAddr>,
    ) -> Result<(Registration, Vec<NewCheck>), Error> {
        if self.others.contains_key("service") || self.others.contains_key("services") {
            return Err(invalid(
                "the body has the form of an agent's configuration file; unwrap it, and send one service's own object",
            ));
        }
        reject_others(&self.others)?;
        let service = ServiceKey::new(self.namespace.as_deref().unwrap_or(namespace), &self.name)?;
        let mut instance = Instance::new(self.host_and_port(source)?);
        instance.id = self.id.unwrap_or_else(|| self.name.clone());
        if self.meta.keys().any(|key| key.starts_with(PREFIX)) {
            return Err(invalid(format!(
                "Meta keys that start with '{PREFIX}' are reserved; rename the key"
            )));
        }
        instance.zone = self.meta.get("zone").cloned().unwrap_or_default();
        instance.version = self.meta.get("version").cloned().unwrap_or_default();
        instance.metadata = self.meta;
        if !self.tags.is_empty() {
            instance
                .metadata
                .insert(TAGS.to_owned(), Value::from(self.tags).to_string());
        }
        let weights = self
            .weights
            .map_or([1, 1], |given| [given.passing, given.warning]);
        let [Some(passing @ 1..), Some(warning)] =
            weights.map(|weight| weight.checked_mul(WEIGHT_UNIT))
        else {
            return Err(invalid(
                "Weights.Passing must be from 1 to 655, and Weights.Warning from 0 to 655",
            ));
        };
        let given = Vec::from_iter(self.check.iter().chain(&self.checks));
        let mut checks: Vec<NewCheck> = Vec::new();
        for (index, check) in given.iter().enumerate() {
            let id = match given.len() {
                1 => format!("service:{}", instance.id),
                _ => format!("service:{}:{}", instance.id, index + 1),
            };
            let new = check.inline(id, service.name())?;
            if checks.iter().any(|(one, _)| one.check.id == new.0.check.id) {
                return Err(invalid("two checks have the same CheckID; make it unique"));
            }
            checks.push(new);
        }
        let record = Record {
            weights: [passing, warning],
            given: Given {
                tagged_addresses: self.taggedaddresses,
                enable_tag_override: self.enabletagoverride,
                locality: self.locality,
            },
            ..Record::default()
        };
        let new = Registration {
            service,
            instance,
            record,
            probe: None,
        };
        Ok((new, checks))
    }

    fn host_and_port(&self, source: Option<IpAddr>) -> Result<String, Error> {
        let port = self.port.as_ref().map_or(Some(0), Value::as_u64);
        let port = port.and_then(|port| u16::try_from(port).ok());
        let port =
            port.ok_or_else(|| invalid("Port must be a number from 0 to 65535, without quotes"))?;
        let host = input::trim(&self.address).trim_matches(['[', ']']);
        let ip = host.parse::<IpAddr>().ok();
        let ip = if host.is_empty() || ip.is_some_and(|ip| ip.is_unspecified()) {
            Some(source.ok_or_else(|| invalid("a registration through a proxy needs an Address"))?)
        } else {
            ip
        };
        Ok(match ip {
            Some(ip) => std::net::SocketAddr::new(ip, port).to_string(),
            None if host.contains(':') => {
                return Err(invalid(
                    "Address must be a host name or an IP address; put the port in Port",
                ));
            }
            None => format!("{host}:{port}"),
        })
    }
}

/// Consul's clients can send these two with their default values.
pub(super) fn reject_others(others: &BTreeMap<String, Value>) -> Result<(), Error> {
    let is_default = |name: &str, value: &Value| {
        matches!(
            (name, value.as_str()),
            ("kind", Some("typical")) | ("partition", Some("default"))
        )
    };
    match others.iter().find(|(name, value)| !is_default(name, value)) {
        Some((name, _)) => Err(invalid(format!(
            "the field {name:?} is not supported; remove it"
        ))),
        None => Ok(()),
    }
}
