//! The body of `agent/service/register`, with its field names in lower case. A field that Quorate cannot honour is rejected.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use quorate_mapping::consul::{self, MAX_EXACT_WEIGHT, NODES, PREFIX};
use quorate_mapping::name::{escape, unescape};
use quorate_types::instance::MAX_ID;
use quorate_types::{Error, ServiceKey, input};
use serde::Deserialize;
use serde_json::Value;

use super::check::CheckDefinition;
use super::error::invalid;
use crate::record::{Given, Locality, Record, TaggedAddress};
use crate::service::{NewCheck, Registration};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceDefinition {
    name: String,
    id: Option<String>,
    namespace: Option<String>,
    address: String,
    port: Option<Value>,
    socketpath: String,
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
        let service = ServiceKey::new(
            self.namespace.as_deref().unwrap_or(namespace),
            &escape(&self.name),
        )?;
        if service.name() == NODES {
            return Err(invalid(format!(
                "the service {NODES} stores nodes; choose another Name"
            )));
        }
        let (host, port) = self.host_and_port(source)?;
        if self.meta.keys().any(|key| key.starts_with(PREFIX)) {
            return Err(invalid(format!(
                "Meta keys that start with '{PREFIX}' are reserved; rename the key"
            )));
        }
        let id = self.id.unwrap_or_else(|| self.name.clone());
        let mut instance = consul::instance(&host, port, self.tags, self.meta);
        instance.id = if id.len() > MAX_ID {
            escape(&id).into_owned()
        } else {
            id.clone()
        };
        let weights = self
            .weights
            .map_or([1, 1], |given| [given.passing, given.warning]);
        if weights[0] == 0 {
            return Err(invalid(
                "Weights.Passing must be from 1 to 65535, and Weights.Warning from 0 to 65535",
            ));
        }
        let given = Vec::from_iter(self.check.iter().chain(&self.checks));
        let mut checks: Vec<NewCheck> = Vec::new();
        for (index, check) in given.iter().enumerate() {
            let id = match given.len() {
                1 => format!("service:{id}"),
                _ => format!("service:{id}:{}", index + 1),
            };
            let new = check.inline(id, &self.name)?;
            if checks.iter().any(|(one, _)| one.check.id == new.0.check.id) {
                return Err(invalid("two checks have the same CheckID; make it unique"));
            }
            checks.push(new);
        }
        let record = Record {
            weights: weights.map(consul::weight),
            id: Some(id).filter(|id| *id != instance.id),
            given: Given {
                tagged_addresses: self.taggedaddresses,
                enable_tag_override: self.enabletagoverride,
                locality: self.locality,
                name: Some(self.name)
                    .filter(|name| name != service.name() && *name != unescape(service.name())),
                weights: Some(weights).filter(|all| all.iter().any(|one| *one > MAX_EXACT_WEIGHT)),
                socket_path: self.socketpath,
                has_no_address: self.address.is_empty(),
                address: host_of_url(&self.address).and(Some(self.address)),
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

    /// The ID and the namespace of a service in the catalog's form, which has its name in `Service`.
    pub(super) fn catalog_id(&self) -> (&str, Option<&str>) {
        let name = self.others.get("service").and_then(Value::as_str);
        (
            self.id.as_deref().or(name).unwrap_or_default(),
            self.namespace.as_deref(),
        )
    }

    pub(super) fn modify_index(&self) -> u64 {
        self.others
            .get("modifyindex")
            .and_then(Value::as_u64)
            .unwrap_or_default()
    }

    /// A service in the catalog's form. Without an address, it gets its node's when it is stored.
    pub(super) fn external(mut self, namespace: &str) -> Result<Registration, Error> {
        let Some(Value::String(name)) = self.others.remove("service") else {
            return Err(invalid("a service needs its name in Service.Service"));
        };
        self.name = name;
        // A client may send back what it has read.
        self.others.retain(|field, _| {
            !["createindex", "modifyindex", "contenthash", "datacenter"].contains(&field.as_str())
        });
        match self.registration(namespace, Some(Ipv4Addr::UNSPECIFIED.into()))? {
            (new, checks) if checks.is_empty() => Ok(new),
            _ => Err(invalid(
                "in the catalog, Check and Checks stand beside Service; move them out of it",
            )),
        }
    }

    fn host_and_port(&self, source: Option<IpAddr>) -> Result<(String, u16), Error> {
        let port = self.port.as_ref().map_or(Some(0), Value::as_u64);
        let port = port.and_then(|port| u16::try_from(port).ok());
        let port = port.ok_or_else(|| {
            invalid("Port must be a number from 0 to 65535, without quotes or a decimal point")
        })?;
        let of_url = host_of_url(&self.address);
        let host = input::trim(of_url.as_ref().unwrap_or(&self.address)).trim_matches(['[', ']']);
        let ip = host.parse::<IpAddr>().ok();
        let ip = if host.is_empty() || ip.is_some_and(|ip| ip.is_unspecified()) {
            Some(source.ok_or_else(|| invalid("a registration through a proxy needs an Address"))?)
        } else {
            ip
        };
        Ok(match ip {
            Some(ip) => (ip.to_string(), port),
            None if host.contains(':') => {
                return Err(invalid(
                    "Address must be a host name or an IP address; put the port in Port",
                ));
            }
            None => (host.to_owned(), port),
        })
    }
}

/// Consul stores any text as an address, and some gateways expect a URL there.
fn host_of_url(address: &str) -> Option<String> {
    Some(url::Url::parse(address).ok()?.host_str()?.to_owned())
}

/// Consul's clients can send these two with their default values.
pub(super) fn reject_others(others: &BTreeMap<String, Value>) -> Result<(), Error> {
    let is_default = |name: &str, value: &Value| {
        matches!(
            (name, value.as_str()),
            // As in Consul, only the request's own token counts.
            ("kind", Some("typical")) | ("partition", Some("default")) | ("token", Some(_))
        )
    };
    match others.iter().find(|(name, value)| !is_default(name, value)) {
        Some((name, _)) => Err(invalid(format!(
            "the field {name:?} is not supported; remove it"
        ))),
        None => Ok(()),
    }
}
