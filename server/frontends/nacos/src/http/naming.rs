//! The routes of instances and services.

use std::collections::BTreeMap;

use axum::response::{IntoResponse, Response};
use quorate_server_base::clock::now_ms;
use quorate_types::{Error, ErrorCode, input};
use serde_json::{Value, json};

use super::request::{Request, paged};
use super::{JSON, envelope, unsupported, within_budget};
use crate::host::{Host, Kind};
use crate::lists::{Selection, page};
use crate::{Api, invalid};

const BEAT_ACCEPTED: u32 = 10_200;
/// These make the client register again, in v1 and in v3.
const BEAT_UNKNOWN: u32 = 20_404;
const INSTANCE_NOT_FOUND: u32 = 21_003;
const DEFAULT_BEAT_INTERVAL_MS: u32 = 5_000;

pub(super) async fn route(
    api: &Api,
    method: &str,
    path: &[&str],
    request: &Request<'_>,
    is_admin: bool,
) -> Result<Response, Error> {
    let (caller, name) = (&request.caller, request.name("serviceName"));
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
            let hosts = within_budget(|| selection.hosts(&list)).await;
            return Ok(request.json(if request.is_v3 {
                hosts
            } else {
                selection.service_info(&selection.name.grouped(), &hosts, now_ms())
            }));
        }
        ("GET", ["instance"]) => {
            let (key, id) = (name.key()?, host(request)?.id()?);
            let all = Box::pin(api.service.permit(caller)?.weighted_local_instances(&key)).await?;
            let found = all
                .into_iter()
                .find(|(one, _)| one.id == id || one.address == id);
            let (instance, weight) = found.ok_or_else(|| {
                Error::new(
                    ErrorCode::NotFound,
                    format!("service {key} has no instance {id}"),
                )
            })?;
            return Ok(
                request.json(crate::host::Shown::new(&name.grouped(), instance, weight).json())
            );
        }
        ("GET", ["service", "list"]) => {
            let (all, (number, size)) = (
                api.service_names(caller, &name).await?,
                request.page(usize::MAX)?,
            );
            let (count, names) = (all.len(), page(all, number, size));
            let items = names
                .iter()
                .map(|one| json!({"name": one, "groupName": name.group}))
                .collect();
            return Ok(request.data(if request.is_v3 {
                paged(items, count, (number, size))
            } else {
                json!({"count": count, "doms": names})
            }));
        }
        ("PUT", ["instance", "beat"]) => return Box::pin(beat(api, request)).await,
        ("POST", ["instance"]) if request.flag(&["heartBeat"])? == Some(true) => {
            if api
                .beat(caller, &name.key()?, host(request)?.id()?)
                .await?
                .is_none()
            {
                return Ok((
                    JSON,
                    envelope(INSTANCE_NOT_FOUND, "instance not found", "null"),
                )
                    .into_response());
            }
        }
        ("POST", ["instance"]) => drop(
            api.register(caller, &name.key()?, host(request)?, kind)
                .await?,
        ),
        ("DELETE", ["instance"]) => {
            api.deregister(caller, &name.key()?, host(request)?.id()?, kind)
                .await?
        }
        ("PUT" | "PATCH", ["instance"]) | ("PUT", ["instance", "partial"]) => {
            Box::pin(api.update(caller, &name.key()?, host(request)?)).await?
        }
        _ => return Err(unsupported()),
    }
    Ok(request.done("ok"))
}

/// A beat that describes its instance registers it if it is unknown.
async fn beat(api: &Api, request: &Request<'_>) -> Result<Response, Error> {
    let (caller, service) = (&request.caller, request.name("serviceName").key()?);
    let described = Some(request.get(&["beat"]))
        .filter(|text| !text.is_empty())
        .map(serde_json::from_str::<Host>);
    let described = described
        .transpose()
        .map_err(|error| invalid(format!("invalid beat: {error}")))?;
    let id = described
        .as_ref()
        .map_or_else(|| host(request)?.id(), Host::id)?;
    let ttl_ms = match (api.beat(caller, &service, id).await?, described) {
        (None, Some(host)) => {
            Some(Box::pin(api.register(caller, &service, host, Kind::Beats)).await?)
        }
        (ttl_ms, _) => ttl_ms,
    };
    // No light beats: a full one registers the instance at once after a restart.
    Ok(request.data(json!({
        "code": if ttl_ms.is_some() { BEAT_ACCEPTED } else { BEAT_UNKNOWN },
        "clientBeatInterval": ttl_ms.map_or(DEFAULT_BEAT_INTERVAL_MS, |ttl_ms| (ttl_ms / 3).min(DEFAULT_BEAT_INTERVAL_MS)),
        "lightBeatEnabled": false,
    })))
}

fn host(request: &Request<'_>) -> Result<Host, Error> {
    let text = |names: &[&str]| Some(request.get(names).to_owned()).filter(|text| !text.is_empty());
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
fn metadata(text: &str) -> Result<BTreeMap<String, Value>, Error> {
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
