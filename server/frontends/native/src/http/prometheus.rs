//! Prometheus' HTTP service discovery: the instances as scrape targets.

use std::collections::BTreeMap;
use std::pin::pin;

use axum::extract::{FromRequestParts, State};
use axum::response::IntoResponse;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use quorate_server_api::http::credentials;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Known};
use quorate_server_api::http::routing::Routes;
use quorate_server_api::{budget, caller};
use quorate_server_service::{Caller, RegistryService, Service};
use quorate_types::{Error, ErrorCode, Instance, Selector, ServiceKey, input};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::login;

const ALL_NAMESPACES: &str = "*";
/// Services that are read at a time. A node that is no replica requests each from another node.
const CONCURRENT_READS: usize = 64;

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_prometheus_targets)]
}

/// Which instances to list.
#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct TargetFilter {
    /// Namespace to list, or `*` for all namespaces.
    #[param(default = "*")]
    namespace: String,
    /// Comma-separated names of the services to list. Without any, all are listed.
    service: String,
    /// Selector: comma-separated conditions that an instance must all match, from `zone=Z`, `version=V` and
    /// `metadata.KEY=VALUE`.
    select: String,
}

/// One instance, as a target group of Prometheus.
#[derive(Serialize, ToSchema)]
struct PrometheusTarget {
    /// The instance's address.
    targets: Vec<String>,
    /// The instance's fields and metadata, in labels that begin with `__meta_quorate_`.
    labels: BTreeMap<String, String>,
}

/// A known caller, who may also send a user and password: Prometheus cannot log in for a token.
struct Scraper(Caller);

impl FromRequestParts<Service> for Scraper {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, service: &Service) -> Result<Self, HttpError> {
        let scraper = Self::of(parts, service).await;
        scraper.map_err(HttpError::accepting_basic)
    }
}

impl Scraper {
    async fn of(parts: &mut Parts, service: &Service) -> Result<Self, HttpError> {
        let Some((user, password)) =
            credentials::basic(&parts.headers).filter(|_| service.is_auth_enabled())
        else {
            return Ok(Self(Known::from_request_parts(parts, service).await?.0));
        };
        let caller = caller::from_headers(&parts.headers);
        let known = service.check_password(&caller, user, password).await;
        Ok(Self(known.map_err(login::failed)?))
    }
}

/// Lists instances as targets for Prometheus' `http_sd_configs`.
///
/// Instances of every status are listed, except those that an override takes out of service. While the server's view is
/// incomplete, the response is 503, and Prometheus keeps its targets. This route also accepts Basic authentication.
#[utoipa::path(
    get,
    path = "/v1/prometheus/targets",
    params(TargetFilter),
    responses((status = 200, body = Vec<PrometheusTarget>)),
)]
async fn list_prometheus_targets(
    State(service): State<Service>,
    Scraper(caller): Scraper,
    Asked(filter): Asked<TargetFilter>,
) -> Result<impl IntoResponse, HttpError> {
    let limit = service.max_response_bytes();
    let body = budget::read(|| encode(service.registry(), &caller, &filter, limit)).await?;
    Ok(([(CONTENT_TYPE, "application/json")], body.send()))
}

async fn encode(
    registry: &RegistryService,
    caller: &Caller,
    filter: &TargetFilter,
    limit: usize,
) -> Result<Vec<u8>, Error> {
    // Also without a service to apply it to.
    filter.select.parse::<Selector>()?;
    let reads = stream::iter(services(registry, caller, filter).await?).map(|service| async move {
        let instances = registry.complete_instances(caller, &service, &filter.select);
        Ok::<_, Error>((instances.await?, service))
    });
    let mut reads = pin!(reads.buffered(CONCURRENT_READS));
    let mut body = b"[".to_vec();
    while let Some((mut instances, service)) = reads.try_next().await? {
        // A front end may accept an instance without a port.
        instances.retain(|one| !one.address.ends_with(":0"));
        instances.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        for instance in instances {
            if body.len() > 1 {
                body.push(b',');
            }
            serde_json::to_writer(&mut body, &target(&service, instance))
                .map_err(|error| Error::new(ErrorCode::Internal, error.to_string()))?;
            if body.len() >= limit {
                return Err(Error::new(
                    ErrorCode::ResourceExhausted,
                    format!(
                        "the targets exceed {limit} bytes (--max-answer-size); divide them among several requests with \
                         'namespace', 'service' or 'select'"
                    ),
                ));
            }
        }
        tokio::task::coop::consume_budget().await;
    }
    body.push(b']');
    Ok(body)
}

async fn services(
    registry: &RegistryService,
    caller: &Caller,
    filter: &TargetFilter,
) -> Result<Vec<ServiceKey>, Error> {
    let namespace = Some(&*filter.namespace).filter(|name| !["", ALL_NAMESPACES].contains(name));
    let named = input::list(&filter.service)
        .map(|name| ServiceKey::new(namespace.unwrap_or_default(), name));
    let mut named = named.collect::<Result<Vec<_>, _>>()?;
    named.sort_unstable();
    named.dedup();
    if namespace.is_some() && !named.is_empty() {
        return Ok(named);
    }
    let listed = registry.complete_services(caller, namespace.unwrap_or(ALL_NAMESPACES));
    let mut listed = listed.await?;
    listed.retain(|one| named.is_empty() || named.iter().any(|key| key.name() == one.name()));
    Ok(listed)
}

fn target(service: &ServiceKey, instance: Instance) -> PrometheusTarget {
    let (host, port) = instance.address.rsplit_once(':').unwrap_or_default();
    let weight = instance.weight.to_string();
    let fields = [
        ("namespace", service.namespace()),
        ("service", service.name()),
        ("id", instance.id.as_str()),
        ("host", host),
        ("port", port),
        ("status", instance.status.name()),
        ("weight", weight.as_str()),
        ("zone", instance.zone.as_str()),
        ("version", instance.version.as_str()),
    ];
    let fields = fields.map(|(name, value)| (format!("__meta_quorate_{name}"), value.to_owned()));
    let mut labels = BTreeMap::from(fields);
    for (key, value) in instance.metadata {
        // One invalid label name would make Prometheus reject the whole response.
        let name = key.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        let label = format!("__meta_quorate_metadata_{name}");
        if name == key || !labels.contains_key(&label) {
            labels.insert(label, value);
        }
    }
    PrometheusTarget {
        targets: vec![instance.address],
        labels,
    }
}
