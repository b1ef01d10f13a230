//! The body of `agent/service/register`, with its field names in lower case. A field that Quorate cannot honour is rejected.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use quorate_proto::v1::probe::Kind;
use quorate_proto::v1::tls_probe::Request;
use quorate_proto::v1::{Probe, TlsProbe};
use quorate_server_base::address;
use quorate_types::{Error, Instance, ServiceKey, Ttl, input};
use serde::Deserialize;
use serde_json::Value;
use url::{Position, Url};

use super::error::invalid;
use crate::record::{Check, CheckKind, CheckStatus, PREFIX, Record, TAGS};
use crate::service::Registration;

/// Consul's default weight is 1, and ours 100.
pub(super) const WEIGHT_UNIT: u16 = 100;
/// Fields that change neither health nor addresses.
const IGNORED: [&str; 6] = [
    "enabletagoverride",
    "taggedaddresses",
    "locality",
    "notes",
    "outputmaxsize",
    "failuresbeforewarning",
];
/// Consul's default and its minimum.
const DEFAULT_TIMEOUT_MS: u32 = 10_000;
const MIN_DEREGISTER_AFTER_S: u64 = 60;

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

#[derive(Default, Deserialize)]
#[serde(default)]
struct CheckDefinition {
    checkid: Option<String>,
    name: Option<String>,
    status: Option<CheckStatus>,
    ttl: Option<Value>,
    http: Option<String>,
    method: Option<String>,
    tcp: Option<String>,
    grpc: Option<String>,
    grpcusetls: bool,
    tlsservername: Option<String>,
    tlsskipverify: bool,
    interval: Option<Value>,
    timeout: Option<Value>,
    successbeforepassing: u32,
    failuresbeforecritical: u32,
    deregistercriticalserviceafter: Option<Value>,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

impl ServiceDefinition {
    /// Also returns the first status of a TTL check. `source` stands in for a missing address.
    pub(super) fn registration(
        mut self,
        namespace: &str,
        source: Option<IpAddr>,
    ) -> Result<(Registration, CheckStatus), Error> {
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
        let mut new = Registration {
            service,
            instance,
            record: Record {
                check: None,
                maintenance: None,
                weights: [passing, warning],
                changed_at_ms: 0,
            },
            probe: None,
        };
        self.checks.extend(self.check);
        let mut status = CheckStatus::Critical;
        match &self.checks[..] {
            [] => {}
            [check] => {
                status = check.status.unwrap_or(status);
                check.add_to(&mut new)?;
            }
            _ => {
                return Err(invalid(
                    "an instance can have only one check; keep the one that covers most",
                ));
            }
        }
        Ok((new, status))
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

impl CheckDefinition {
    fn add_to(&self, new: &mut Registration) -> Result<(), Error> {
        reject_others(&self.others)?;
        let (kind, probed) = match (&self.ttl, &self.http, &self.tcp, &self.grpc) {
            (Some(ttl), None, None, None) => {
                let ttl = Duration::from_millis(millis("TTL", ttl)?.into());
                new.instance.ttl = Ttl::from_duration(ttl)?;
                (CheckKind::Ttl, None)
            }
            (None, Some(url), None, None) => (CheckKind::Http, Some(self.http_probe(url)?)),
            (None, None, Some(target), None) => {
                (CheckKind::Tcp, Some((target.clone(), Kind::Tcp(true))))
            }
            (None, None, None, Some(text)) => {
                let (target, service) = text.split_once('/').unwrap_or((text, ""));
                let kind = match self.grpcusetls {
                    true => self.with_tls(target, Request::GrpcService(service.to_owned())),
                    false => Kind::GrpcService(service.to_owned()),
                };
                (CheckKind::Grpc, Some((target.to_owned(), kind)))
            }
            _ => {
                return Err(invalid(
                    "a check needs exactly one of TTL, HTTP, TCP and GRPC",
                ));
            }
        };
        let (mut target, probe) = probed.unzip();
        if let Some(target) = &mut target {
            // Go's way to write the local host.
            if target.starts_with(':') {
                target.insert_str(0, "localhost");
            }
            Instance::new(target.as_str()).validate()?;
        }
        new.probe = probe.map(|kind| self.probe(kind)).transpose()?;
        let deregister_after = self.deregistercriticalserviceafter.as_ref();
        let deregister_after =
            deregister_after.map(|value| duration("DeregisterCriticalServiceAfter", value));
        let deregister_after = deregister_after
            .transpose()?
            .filter(|after| !after.is_zero());
        let (id, service) = (&new.instance.id, new.service.name());
        new.record.check = Some(Check {
            id: self
                .checkid
                .clone()
                .unwrap_or_else(|| format!("service:{id}")),
            name: self
                .name
                .clone()
                .unwrap_or_else(|| format!("Service '{service}' check")),
            kind,
            target,
            deregister_after_s: deregister_after
                .map(|after| after.as_secs().max(MIN_DEREGISTER_AFTER_S)),
        });
        Ok(())
    }

    /// The address and the kind of an HTTP check's probe.
    fn http_probe(&self, text: &str) -> Result<(String, Kind), Error> {
        if self
            .method
            .as_ref()
            .is_some_and(|method| !method.eq_ignore_ascii_case("GET"))
        {
            return Err(invalid("an HTTP check can only use the method GET"));
        }
        let url = Url::parse(text)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https") && url.username().is_empty());
        let url = url.ok_or_else(|| {
            invalid("HTTP must be an http:// or https:// URL without a user name")
        })?;
        let (host, port) = (url.host_str(), url.port_or_known_default());
        let target = format!("{}:{}", host.unwrap_or_default(), port.unwrap_or_default());
        let path = url[Position::BeforePath..Position::AfterQuery].to_owned();
        let kind = match url.scheme() {
            "https" => self.with_tls(&target, Request::HttpPath(path)),
            _ => Kind::HttpPath(path),
        };
        Ok((target, kind))
    }

    fn with_tls(&self, target: &str, request: Request) -> Kind {
        // The target may yet be replaced with an IP address.
        let host = || address::split(target).0.to_owned();
        Kind::Tls(TlsProbe {
            request: Some(request),
            ca_pem: String::new(),
            server_name: self.tlsservername.clone().unwrap_or_else(host),
            skip_verify: self.tlsskipverify,
        })
    }

    fn probe(&self, kind: Kind) -> Result<Probe, Error> {
        let interval = self.interval.as_ref();
        let interval =
            interval.ok_or_else(|| invalid("the check needs an Interval, such as \"10s\""))?;
        let timeout = self.timeout.as_ref().map(|value| millis("Timeout", value));
        Ok(Probe {
            kind: Some(kind),
            interval_ms: millis("Interval", interval)?,
            timeout_ms: timeout
                .transpose()?
                .filter(|ms| *ms > 0)
                .unwrap_or(DEFAULT_TIMEOUT_MS),
            rise: self.successbeforepassing.max(1),
            fall: self.failuresbeforecritical.max(1),
        })
    }
}

fn reject_others(others: &BTreeMap<String, Value>) -> Result<(), Error> {
    match others.keys().find(|name| !IGNORED.contains(&name.as_str())) {
        Some(name) => Err(invalid(format!(
            "the field {name:?} is not supported; remove it"
        ))),
        None => Ok(()),
    }
}

/// Go's durations are text, or a number of nanoseconds.
fn duration(field: &str, value: &Value) -> Result<Duration, Error> {
    match value.as_u64() {
        Some(nanoseconds) => Ok(Duration::from_nanos(nanoseconds)),
        None => input::duration(value.as_str().unwrap_or_default(), None)
            .map_err(|error| invalid(format!("invalid {field}: {}", error.message()))),
    }
}

fn millis(field: &str, value: &Value) -> Result<u32, Error> {
    if let Some(number @ 1..1_000_000) = value.as_u64() {
        return Err(invalid(format!(
            "invalid {field}: a number counts nanoseconds; write text with a unit, such as \"{number}s\""
        )));
    }
    Ok(duration(field, value)?
        .as_millis()
        .try_into()
        .unwrap_or(u32::MAX))
}
