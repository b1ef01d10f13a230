//! The routes of instances.

use std::collections::BTreeMap;

use axum::response::{IntoResponse, Response};
use quorate_mapping::instance;
use quorate_mapping::nacos::update::{Change, Edit};
use quorate_server_base::clock::now_ms;
use quorate_types::{Error, input};
use serde_json::{Value, json};

use super::request::Request;
use super::{JSON, catalog, envelope, services, unsupported, within_budget};
use crate::host::{self, DEFAULT_BEAT_INTERVAL_MS, Host, Kind, MAX_WEIGHT};
use crate::invalid;
use crate::lists::{self, Selection};
use crate::naming::updates::no_instance;

const BEAT_ACCEPTED: u32 = 10_200;
/// The response codes that make the client register again, in v1 and in v3.
const BEAT_UNKNOWN: u32 = 20_404;
const INSTANCE_NOT_FOUND: u32 = 21_003;

pub(super) async fn route(
    method: &str,
    path: &[&str],
    request: &Request<'_>,
    is_admin: bool,
) -> Result<Response, Error> {
    let (api, caller, name) = (request.api, &request.caller, request.name("serviceName"));
    let kind = if request.flag(&["ephemeral"])? == Some(false) {
        Kind::Persistent
    } else {
        Kind::Beats
    };
    match (method, path) {
        ("GET", ["instance", "list"]) => {
            let selection = Selection {
                clusters: request.get(&["clusters", "clusterName"]).to_owned(),
                is_healthy_only: request.flag(&["healthyOnly"])?.unwrap_or(false),
                has_disabled: is_admin,
                name,
            };
            let list = api
                .list(&api.service.permit(caller)?, &selection.name)
                .await?;
            let hosts = within_budget(|| match request.header("user-agent").starts_with("brpc/") {
                true => selection.hosts_with_whole_weights(&list),
                false => selection.hosts(&list),
            })
            .await;
            return Ok(request.json(if request.version == 3 {
                hosts
            } else {
                selection.service_info(
                    &selection.name.grouped(),
                    &hosts,
                    selection.is_protected(&list),
                    now_ms(),
                )
            }));
        }
        ("GET", ["instance"]) => {
            let wanted = host(request)?;
            let (address, cluster) = (wanted.address()?, host::cluster(wanted.zone()));
            let all = lists::hosts(&api.service.permit(caller)?, &name, true).await?;
            // A request without a cluster also finds an instance that has a zone.
            let found = (all.into_iter())
                .filter(|one| instance::address(&one.ip, one.port) == address)
                .filter(|one| one.cluster_name == cluster || wanted.zone().is_empty())
                .min_by_key(|one| one.cluster_name != cluster);
            let Some(found) = found else {
                return Err(no_instance(&name.key()?, &wanted.id()?));
            };
            let mut detail = json!(found);
            if request.version == 1 {
                detail["service"] = name.grouped().into();
            }
            return Ok(request.data(detail));
        }
        ("PUT", ["instance", "beat"]) => return Box::pin(beat(request)).await,
        ("POST", ["instance"]) if request.flag(&["heartBeat"])? == Some(true) => {
            let (service, mut host) = (name.key()?, host(request)?);
            if api
                .naming(caller, &service)
                .beat(&mut host)
                .await?
                .is_none()
            {
                let body = envelope(INSTANCE_NOT_FOUND, "instance not found", "null");
                return Ok((JSON, body).into_response());
            }
        }
        ("POST", ["instance"]) => {
            let (service, host) = (name.key()?, described(request)?);
            api.naming(caller, &service).register(host, kind).await?;
        }
        ("DELETE", ["instance"]) => {
            let (service, mut host) = (name.key()?, host(request)?);
            let naming = api.naming(caller, &service);
            if kind == Kind::Beats {
                Box::pin(naming.infer_cluster(&mut host)).await?;
            }
            naming.deregister(&host, kind).await?;
        }
        ("PUT" | "PATCH", ["instance"]) | ("PUT", ["instance", "partial"]) => {
            let is_partial = method == "PATCH" || path.len() > 1;
            let (service, host) = (name.key()?, described(request)?);
            Box::pin(api.naming(caller, &service).update(host, is_partial)).await?;
            if (method, request.version) == ("PATCH", 2) {
                return Ok("ok".into_response());
            }
        }
        ("PUT", ["instance", "metadata", "batch"]) => {
            return Box::pin(update_batch(request, Edit::Add)).await;
        }
        ("DELETE", ["instance", "metadata", "batch"]) => {
            return Box::pin(update_batch(request, Edit::Remove)).await;
        }
        ("PUT", ["health"] | ["health", "instance"]) => {
            let is_healthy = request
                .flag(&["healthy", "valid"])?
                .ok_or_else(|| invalid("the request needs healthy=true or healthy=false"))?;
            let (service, host) = (name.key()?, host(request)?);
            Box::pin(api.naming(caller, &service).set_health(&host, is_healthy)).await?;
        }
        ("POST" | "PUT" | "DELETE", ["service"]) => {
            return Box::pin(services::change(method, request)).await;
        }
        ("PUT", ["cluster"]) => return Box::pin(services::change_cluster(request)).await,
        ("GET", _) => return Box::pin(catalog::route(path, request)).await,
        _ => return Err(unsupported()),
    }
    Ok(request.done("ok"))
}

async fn update_batch(request: &Request<'_>, edit: Edit) -> Result<Response, Error> {
    let wanted: Vec<Host> = match request.get(&["instances"]) {
        "" => Vec::new(),
        text => serde_json::from_str(text).map_err(|error| {
            invalid(format!(
                "'instances' must be a JSON array of instances: {error}"
            ))
        })?,
    };
    let entries = match request.get(&["metadata"]) {
        "" => return Err(invalid("the request needs metadata")),
        text => host::metadata(metadata(text)?),
    };
    let change = Change {
        metadata: Some((edit, entries)),
        ..Change::default()
    };
    let service = request.name("serviceName").key()?;
    let naming = request.api.naming(&request.caller, &service);
    let updated = naming.update_batch(&wanted, &change).await?;
    let updated = Vec::from_iter(updated.iter().map(|one| {
        let kind = if host::is_persistent(&one.metadata) {
            "persist"
        } else {
            "ephemeral"
        };
        format!(
            "{}:unknown:{}:{kind}",
            one.address,
            host::cluster(&one.zone)
        )
    }));
    Ok(request.data(json!({"updated": updated})))
}

/// A beat that describes its instance registers it if it is unknown.
async fn beat(request: &Request<'_>) -> Result<Response, Error> {
    let service = request.name("serviceName").key()?;
    let naming = request.api.naming(&request.caller, &service);
    let described = request.text(&["beat"]).map(serde_json::from_str::<Host>);
    let mut described = described
        .transpose()
        .map_err(|error| invalid(format!("invalid beat: {error}")))?;
    if let Some(host) = &mut described
        && host.cluster.as_ref().is_none_or(String::is_empty)
    {
        host.cluster = Some(request.get(&["clusterName"]).to_owned());
    }
    let is_described = described.is_some();
    let mut host = described.map_or_else(|| host(request), Ok)?;
    let mut ttl_ms = naming.beat(&mut host).await?;
    if ttl_ms.is_none() && is_described {
        ttl_ms = Some(Box::pin(naming.register(host, Kind::Beats)).await?);
    }
    // No light beats: a full one registers the instance at once after a restart.
    let response = json!({
        "code": if ttl_ms.is_some() { BEAT_ACCEPTED } else { BEAT_UNKNOWN },
        "clientBeatInterval": ttl_ms.map_or(DEFAULT_BEAT_INTERVAL_MS, |ttl_ms| (ttl_ms / 3).min(DEFAULT_BEAT_INTERVAL_MS)),
        "lightBeatEnabled": false,
    });
    // v2 has no envelope here.
    Ok(match request.version {
        2 => (JSON, response.to_string()).into_response(),
        _ => request.data(response),
    })
}

/// The instance of a registration or an update.
fn described(request: &Request<'_>) -> Result<Host, Error> {
    let host = host(request)?;
    if host
        .weight
        .is_some_and(|weight| !(0.0..=MAX_WEIGHT).contains(&weight))
    {
        return Err(invalid(format!(
            "the weight must be from 0 to {MAX_WEIGHT}"
        )));
    }
    Ok(host)
}

fn host(request: &Request<'_>) -> Result<Host, Error> {
    let text = |names: &[&str]| request.text(names).map(str::to_owned);
    Ok(Host {
        instance_id: None,
        ip: text(&["ip"]),
        port: request.number("port")?,
        weight: request.number("weight")?,
        healthy: request.flag(&["healthy"])?,
        enabled: request.flag(&["enabled", "enable"])?,
        cluster_name: text(&["clusterName", "cluster"]),
        cluster: None,
        metadata: text(&["metadata"]).as_deref().map(metadata).transpose()?,
    })
}

/// A JSON object, or `KEY=VALUE,KEY=VALUE`.
pub(super) fn metadata(text: &str) -> Result<BTreeMap<String, Value>, Error> {
    let pair = |item: &str| {
        item.split_once('=')
            .map(|(key, value)| (key.to_owned(), value.into()))
    };
    let parsed = serde_json::from_str::<Option<_>>(text)
        .map(Option::unwrap_or_default)
        .ok();
    let parsed = parsed.or_else(|| input::list(text).map(pair).collect());
    parsed.ok_or_else(|| invalid("the metadata must be a JSON object, or KEY=VALUE,KEY=VALUE"))
}
