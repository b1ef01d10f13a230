//! Adds and removes persistent instances, which have no client of their own.

use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::decision::What;
use quorate_proto::v1::probe::Kind;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, Names};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::probe::syntax;
use quorate_server_service::{RegistryChange, Service};
use quorate_types::{ServiceKey, input};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::change::{ChangeOptions, ChangeResult, apply};
use crate::http::call::{Call, Reply};
use crate::http::registration::Registration;
use crate::http::{fields, registration};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(put_persistent_instance, delete_persistent_instance)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// Checks the change and counts its effect, without making it. Needs no quorum.
    #[serde(deserialize_with = "fields::boolean")]
    dry_run: bool,
    /// The author, for the audit log. It is not verified; the authenticated user is recorded too.
    by: String,
    /// The reason, for the audit log.
    why: String,
}

/// The definition of a persistent instance.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"instance": {"address": "127.0.0.1:5432"}})))]
struct PersistentInstance {
    /// The servers ignore its TTL, and with a probe also its status.
    #[schema(value_type = Registration)]
    instance: fields::Fields,
    /// Without one, the instance is always up.
    probe: Option<ProbeRequest>,
}

/// How the servers check the instance's address.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ProbeRequest {
    /// `tcp`, `http:/PATH`, `grpc` or `grpc:SERVICE`; over TLS, `https:/PATH`, `grpcs` or `grpcs:SERVICE`.
    kind: String,
    /// From `100ms` to `1h`; a number is in seconds.
    #[serde(default, deserialize_with = "fields::json_text")]
    #[schema(default = "5s")]
    interval: Option<String>,
    /// At most `1m`.
    #[serde(default, deserialize_with = "fields::json_text")]
    #[schema(default = "2s")]
    timeout: Option<String>,
    /// Consecutive successes that mark the instance up, from 1 to 100; 2 if omitted.
    #[serde(default, deserialize_with = "fields::json_count")]
    rise: Option<u32>,
    /// Consecutive failures that mark the instance down, from 1 to 100; 3 if omitted.
    #[serde(default, deserialize_with = "fields::json_count")]
    fall: Option<u32>,
    /// Only for a probe over TLS.
    tls: Option<ProbeTls>,
}

/// How a probe verifies the instance's certificate.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
struct ProbeTls {
    /// PEM CAs to trust, in place of those of the server that probes.
    ca_pem: String,
    /// The name that the certificate must have, in place of the address's host.
    server_name: String,
    /// Accepts any certificate.
    skip_verify: bool,
}

/// The probe of a persistent instance.
#[derive(Serialize, ToSchema)]
pub(super) struct Probe {
    /// Such as `tcp` or `http:/health`.
    kind: String,
    interval_ms: u32,
    timeout_ms: u32,
    /// Consecutive successes that mark the instance up.
    rise: u32,
    /// Consecutive failures that mark the instance down.
    fall: u32,
}

/// Adds or replaces a persistent instance.
///
/// The servers keep it registered, and run its probe. Needs the right to operate the service.
#[utoipa::path(put, path = "/v1/services/{service}/persistent/{instance}", params(Parameters),
    request_body = PersistentInstance, responses((status = 200, body = ChangeResult)))]
async fn put_persistent_instance(
    call: Call,
    Names((name, id)): Names<(String, String)>,
    Asked(parameters): Asked<Parameters>,
    Given(body): Given<PersistentInstance>,
) -> Reply<ChangeResult> {
    let (key, options) = parameters.split(&name)?;
    let what = What::PutInstance(v1::PersistentInstance {
        service: Some(key),
        instance: Some(registration::instance(id, &body.instance)?),
        probe: body.probe.map(ProbeRequest::into_wire).transpose()?,
    });
    apply(call, RegistryChange::Decision(what), options).await
}

/// Removes a persistent instance.
///
/// Needs the right to operate the service.
#[utoipa::path(delete, path = "/v1/services/{service}/persistent/{instance}", params(Parameters),
    responses((status = 200, body = ChangeResult)))]
async fn delete_persistent_instance(
    call: Call,
    Names((name, id)): Names<(String, String)>,
    Asked(parameters): Asked<Parameters>,
) -> Reply<ChangeResult> {
    let (key, options) = parameters.split(&name)?;
    let what = What::DeleteInstance(v1::DeregisterRequest {
        service: Some(key),
        id,
        signature: None,
    });
    apply(call, RegistryChange::Decision(what), options).await
}

impl Parameters {
    fn split(self, name: &str) -> Result<(v1::ServiceKey, ChangeOptions), HttpError> {
        let key = ServiceKey::new(&self.namespace, name)?;
        let Self {
            dry_run, by, why, ..
        } = self;
        Ok(((&key).into(), ChangeOptions { dry_run, by, why }))
    }
}

impl ProbeRequest {
    fn into_wire(self) -> Result<v1::Probe, HttpError> {
        let kind = syntax::parse_kind(input::trim(&self.kind));
        let kind = kind.map_err(|why| HttpError::invalid(format!("invalid probe kind: {why}")))?;
        let kind = match (kind, self.tls) {
            (kind, None) => kind,
            (Kind::Tls(probe), Some(tls)) => Kind::Tls(v1::TlsProbe {
                ca_pem: tls.ca_pem,
                server_name: tls.server_name,
                skip_verify: tls.skip_verify,
                ..probe
            }),
            (_, Some(_)) => {
                return Err(HttpError::invalid(
                    "the probe has TLS options but no TLS; use the kind https:/PATH or grpcs",
                ));
            }
        };
        let millis = |name: &str, text: Option<String>, default: &str| {
            let read = |text: &str| input::duration(text, Some(Duration::from_secs(1)));
            let time = input::named(name, text.as_deref().unwrap_or(default), read);
            time.map(|time| u32::try_from(time.as_millis()).unwrap_or(u32::MAX))
        };
        Ok(v1::Probe {
            kind: Some(kind),
            interval_ms: millis("interval", self.interval, syntax::DEFAULT_INTERVAL)?,
            timeout_ms: millis("timeout", self.timeout, syntax::DEFAULT_TIMEOUT)?,
            rise: self.rise.unwrap_or(syntax::DEFAULT_RISE),
            fall: self.fall.unwrap_or(syntax::DEFAULT_FALL),
        })
    }
}

impl From<v1::Probe> for Probe {
    fn from(wire: v1::Probe) -> Self {
        Self {
            kind: wire.kind.map(syntax::kind_text).unwrap_or_default(),
            interval_ms: wire.interval_ms,
            timeout_ms: wire.timeout_ms,
            rise: wire.rise,
            fall: wire.fall,
        }
    }
}
