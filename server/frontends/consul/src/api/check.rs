//! A check in a registration, or the body of `agent/check/register`, with its field names in lower case.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_http::{Target, basic};
use quorate_proto::v1::probe::Kind;
use quorate_proto::v1::tls_probe::Request;
use quorate_proto::v1::{CheckHeader, CheckProbe, CheckRequest, CheckSecrets, Probe, TlsProbe};
use quorate_server_base::address;
use quorate_types::{Error, Instance, input};
use serde::Deserialize;
use serde_json::Value;
use url::{Position, Url};

use super::error::invalid;
use super::registration::reject_others;
use crate::record::{Check, CheckDetails, CheckKind, CheckStatus, is_default};
use crate::service::{DefinedCheck, NewCheck};

/// Consul's default and its minimum.
const DEFAULT_TIMEOUT_MS: u32 = 10_000;
const MIN_DEREGISTER_AFTER_S: u64 = 60;
/// Consul takes any times, so these bounds of a probe replace those beyond them.
const MIN_INTERVAL_MS: u32 = 100;
const MAX_INTERVAL_MS: u32 = 3_600_000;
const MAX_TIMEOUT_MS: u32 = 60_000;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct CheckDefinition {
    checkid: Option<String>,
    id: Option<String>,
    serviceid: Option<String>,
    namespace: Option<String>,
    name: Option<String>,
    notes: String,
    status: CheckStatus,
    ttl: Option<Value>,
    http: Option<String>,
    method: String,
    /// Any value, because an error of the parser would quote it.
    header: Option<Value>,
    body: String,
    disableredirects: bool,
    tcp: Option<String>,
    grpc: Option<String>,
    grpcusetls: bool,
    tlsservername: String,
    tlsskipverify: bool,
    interval: Option<Value>,
    timeout: Option<Value>,
    successbeforepassing: u32,
    failuresbeforewarning: Option<u32>,
    failuresbeforecritical: u32,
    deregistercriticalserviceafter: Option<Value>,
    #[serde(rename = "outputmaxsize")]
    _output_max_size: u64,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

impl CheckDefinition {
    /// A check in a registration of `service`.
    pub(super) fn inline(&self, default_id: String, service: &str) -> Result<NewCheck, Error> {
        let name = self.name.clone();
        let name = name.unwrap_or_else(|| format!("Service '{service}' check"));
        self.define(self.checkid.clone().unwrap_or(default_id), name)
    }

    /// A check by itself, after its namespace and the ID of its instance. A check of the node has none.
    pub(super) fn separate(
        &self,
        namespace: &str,
    ) -> Result<(String, Option<String>, NewCheck), Error> {
        let name = self.name.clone();
        let name = name.ok_or_else(|| invalid("the check needs a Name"))?;
        let id = self.id.as_ref().or(self.checkid.as_ref()).unwrap_or(&name);
        let mut new = self.define(id.clone(), name)?;
        new.0.check.details.is_separate = true;
        let namespace = self.namespace.as_deref().unwrap_or(namespace);
        Ok((namespace.to_owned(), self.serviceid.clone(), new))
    }

    fn define(&self, id: String, name: String) -> Result<NewCheck, Error> {
        reject_others(&self.others)?;
        let text = |value: &Option<Value>| Some(value.as_ref()?.as_str()?.to_owned());
        let mut details = CheckDetails {
            warn_after: (self.failuresbeforewarning).filter(|it| *it < self.failuresbeforecritical),
            notes: self.notes.clone(),
            interval: text(&self.interval).unwrap_or_default(),
            timeout: text(&self.timeout).unwrap_or_default(),
            ..CheckDetails::default()
        };
        let mut request = None;
        // Some clients send a TTL of zero for none.
        let ttl = self
            .ttl
            .as_ref()
            .map(|ttl| millis("TTL", ttl))
            .transpose()?;
        let (kind, probed) = match (ttl, &self.http, &self.tcp, &self.grpc) {
            (Some(0), None, None, None) => return Err(invalid("TTL must be at least 1ms")),
            (Some(ttl), None, None, None) => {
                details.ttl_ms = ttl;
                (CheckKind::Ttl, None)
            }
            (None | Some(0), Some(url), None, None) => {
                let (target, kind, http) = self.http_probe(url)?;
                request = Some(http);
                (CheckKind::Http, Some((target, kind)))
            }
            (None | Some(0), None, Some(target), None) => {
                (CheckKind::Tcp, Some((target.clone(), Kind::Tcp(true))))
            }
            (None | Some(0), None, None, Some(text)) => {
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
        let probe = probe.map(|kind| self.probe(kind)).transpose()?;
        let probe = probe.map(|probe| CheckProbe {
            probe: Some(probe),
            request,
        });
        let deregister_after = self.deregistercriticalserviceafter.as_ref();
        let deregister_after =
            deregister_after.map(|value| duration("DeregisterCriticalServiceAfter", value));
        let deregister_after = deregister_after
            .transpose()?
            .filter(|after| !after.is_zero());
        let check = Check {
            id,
            name,
            kind,
            target,
            deregister_after_s: deregister_after
                .map(|after| after.as_secs().max(MIN_DEREGISTER_AFTER_S)),
            details,
        };
        Ok((DefinedCheck { check, probe }, self.status))
    }

    /// The address, the kind and the request of an HTTP check's probe. The kind has only the URL's path.
    fn http_probe(&self, text: &str) -> Result<(String, Kind, CheckRequest), Error> {
        let url = Url::parse(text).ok();
        let parts = url.and_then(|url| Some((Target::of(&url)?, url)));
        let (target, url) =
            parts.ok_or_else(|| invalid("HTTP must be an http:// or https:// URL"))?;
        let mut headers = self.headers()?;
        let is_authorization = |one: &CheckHeader| one.name.eq_ignore_ascii_case("authorization");
        if let Some(login) = &target.login
            && !headers.iter().any(is_authorization)
        {
            let (name, value) = ("Authorization".to_owned(), basic(login));
            headers.push(CheckHeader { name, value });
        }
        let secrets = CheckSecrets {
            query: url[Position::AfterPath..Position::AfterQuery].to_owned(),
            headers,
            body: self.body.clone(),
        };
        let upgrade = TlsProbe {
            server_name: self.tlsservername.clone(),
            skip_verify: self.tlsskipverify,
            ..TlsProbe::default()
        };
        let method = Some(self.method.to_ascii_uppercase()).filter(|method| method != "GET");
        let request = CheckRequest {
            method: method.unwrap_or_default(),
            secrets: Some(secrets).filter(|secrets| !is_default(secrets)),
            disable_redirects: self.disableredirects,
            upgrade: Some(upgrade).filter(|upgrade| !target.is_tls && !is_default(upgrade)),
            ..CheckRequest::default()
        };
        let path = url.path().to_owned();
        let kind = match target.is_tls {
            true => self.with_tls(&target.address, Request::HttpPath(path)),
            false => Kind::HttpPath(path),
        };
        Ok((target.address, kind, request))
    }

    fn headers(&self) -> Result<Vec<CheckHeader>, Error> {
        let given = self.header.clone().map(serde_json::from_value).transpose();
        let given: Option<BTreeMap<String, Option<Vec<String>>>> = given.map_err(|_| {
            invalid(
                r#"Header must have a list of texts for each name, such as {"X-Key": ["value"]}"#,
            )
        })?;
        let headers = given.into_iter().flatten().flat_map(|(name, values)| {
            values.into_iter().flatten().map(move |value| CheckHeader {
                name: name.clone(),
                value,
            })
        });
        Ok(headers.collect())
    }

    fn with_tls(&self, target: &str, request: Request) -> Kind {
        Kind::Tls(TlsProbe {
            request: Some(request),
            ca_pem: String::new(),
            server_name: match self.tlsservername.as_str() {
                // The target may yet be replaced with an IP address.
                "" => address::split(target).0.to_owned(),
                name => name.to_owned(),
            },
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
            interval_ms: match millis("Interval", interval)? {
                0 => 0,
                ms => ms.clamp(MIN_INTERVAL_MS, MAX_INTERVAL_MS),
            },
            timeout_ms: timeout
                .transpose()?
                .filter(|ms| *ms > 0)
                .map_or(DEFAULT_TIMEOUT_MS, |ms| ms.min(MAX_TIMEOUT_MS)),
            rise: self.successbeforepassing.max(1),
            fall: self.failuresbeforecritical.max(1),
        })
    }
}

/// Go's durations are text, or a number of nanoseconds.
pub(super) fn duration(field: &str, value: &Value) -> Result<Duration, Error> {
    match value.as_u64() {
        Some(nanoseconds) => Ok(Duration::from_nanos(nanoseconds)),
        None => input::duration(value.as_str().unwrap_or_default(), None).map_err(|error| {
            invalid(format!(
                "invalid {field}: invalid duration; {}",
                error.message()
            ))
        }),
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
