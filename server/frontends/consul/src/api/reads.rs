//! The handlers of Consul's queries.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use http::HeaderMap;
use http::header::HOST;
use quorate_types::{Error, ErrorCode};
use serde_json::{Value, json};

use super::Api;
use super::blocking::{encode, respond};
use super::error::{Rejection, invalid};
use super::json::{self, Listed, listed};
use super::request::{Listing, Query};
use crate::record::CheckStatus;
use crate::sender::Sender;
use crate::service::{Entry, ServiceView};

type Reply = Result<Response, Rejection>;

/// The instances that have all of the query's tags.
fn tagged<'a>(views: &'a [Arc<ServiceView>], query: &'a Query) -> impl Iterator<Item = Listed<'a>> {
    let has = |one: &Listed<'_>, tag: &str| {
        one.entry
            .tags
            .iter()
            .any(|own| own.eq_ignore_ascii_case(tag))
    };
    let all = views.iter().flat_map(|view| listed(view));
    all.filter(move |one| query.all("tag").all(|tag| has(one, tag)))
}

/// Those of them that the agent routes list. A host's own come last, so they win among those with one ID.
pub(super) fn registered<'a>(
    views: &'a [Arc<ServiceView>],
    query: &'a Query,
    sender: &Sender<'_>,
) -> std::vec::IntoIter<Listed<'a>> {
    let mut all = Vec::from_iter(tagged(views, query).filter(|one| {
        let Entry {
            record, instance, ..
        } = one.entry;
        record
            .as_ref()
            .is_some_and(|record| sender.sees(record, &instance.address))
    }));
    all.sort_by_cached_key(|one| one.entry.is_from(sender));
    all.into_iter()
}

pub(super) async fn health(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(service): Path<String>,
) -> Reply {
    let only_passing = query.flag("passing")?.unwrap_or_default();
    respond(&api, &query, query.service(&service)?, &|views| {
        let found = tagged(views, &query).filter(|one| !only_passing || one.entry.is_passing());
        encode(&Vec::from_iter(found.map(|one| {
            let datacenter = one.entry.region().unwrap_or(&api.datacenter);
            one.health(datacenter)
        })))
    })
    .await
}

pub(super) async fn service_checks(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(service): Path<String>,
) -> Reply {
    respond(&api, &query, query.service(&service)?, &|views| {
        encode(&Vec::from_iter(
            tagged(views, &query).flat_map(Listed::checks),
        ))
    })
    .await
}

pub(super) async fn checks_in_state(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(state): Path<String>,
) -> Reply {
    let wanted = CheckStatus::from_name(&state);
    if wanted.is_none() && state != "any" {
        return Err(invalid("the state must be any, passing, warning or critical").into());
    }
    respond(&api, &query, query.all_services(), &|views| {
        let all = tagged(views, &query).flat_map(Listed::checks);
        let found = all.filter(|check| wanted.is_none_or(|wanted| check.status == wanted));
        encode(&Vec::from_iter(found))
    })
    .await
}

pub(super) async fn catalog(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(service): Path<String>,
) -> Reply {
    respond(&api, &query, query.service(&service)?, &|views| {
        let found = tagged(views, &query).map(|one| {
            let datacenter = one.entry.region().unwrap_or(&api.datacenter);
            one.catalog_service(datacenter)
        });
        encode(&Vec::from_iter(found))
    })
    .await
}

pub(super) async fn services(State(api): State<Api>, Listing(query): Listing) -> Reply {
    respond(&api, &query, query.all_services(), &|views| {
        let services = views
            .iter()
            .filter(|view| !view.entries.is_empty())
            .map(|view| {
                let tags = view.entries.iter().flat_map(|entry| &entry.tags);
                (view.key.name(), BTreeSet::from_iter(tags))
            });
        encode(&BTreeMap::from_iter(services))
    })
    .await
}

pub(super) async fn nodes(State(api): State<Api>, Listing(query): Listing) -> Reply {
    respond(&api, &query, query.all_services(), &|views| {
        let hosts = tagged(views, &query).map(|one| (one.host, one.entry.region()));
        let hosts = BTreeSet::from_iter(hosts);
        let nodes = hosts
            .into_iter()
            .map(|(host, region)| json::node(host, region.unwrap_or(&api.datacenter)));
        encode(&Vec::from_iter(nodes))
    })
    .await
}

pub(super) async fn agent_services(State(api): State<Api>, Listing(query): Listing) -> Reply {
    let sender = query.sender(&api)?;
    respond(&api, &query, query.all_services(), &|views| {
        let found =
            registered(views, &query, &sender).map(|one| (one.entry.id(), one.agent_service()));
        encode(&BTreeMap::from_iter(found))
    })
    .await
}

pub(super) async fn agent_service(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(id): Path<String>,
) -> Reply {
    let sender = query.sender(&api)?;
    respond(&api, &query, query.all_services(), &|views| {
        let found = registered(views, &query, &sender).rfind(|one| one.entry.id() == id);
        let unknown = || {
            Error::new(
                ErrorCode::NotFound,
                "unknown service ID; /v1/agent/services lists them",
            )
        };
        encode(&found.ok_or_else(unknown)?.agent_service())
    })
    .await
}

pub(super) async fn agent_checks(State(api): State<Api>, Listing(query): Listing) -> Reply {
    let sender = query.sender(&api)?;
    respond(&api, &query, query.all_services(), &|views| {
        let checks = registered(views, &query, &sender).flat_map(Listed::checks);
        encode(&BTreeMap::from_iter(
            checks.map(|check| (check.check_id.clone(), check)),
        ))
    })
    .await
}

pub(super) async fn agent(State(api): State<Api>, _: Query) -> Json<Value> {
    let (datacenter, name) = (&*api.datacenter, &*api.node_name);
    let address = api.consul.host_at(Ipv4Addr::LOCALHOST.into()).await;
    Json(json!({
        "Config": {"Datacenter": datacenter, "NodeName": name, "Server": !api.consul.is_edge()},
        "Member": {"Name": name, "Addr": address, "Status": 1, "Tags": {"dc": datacenter}},
        "Meta": {},
    }))
}

pub(super) async fn datacenters(State(api): State<Api>) -> Json<Vec<String>> {
    let others = api
        .consul
        .regions()
        .1
        .into_iter()
        .filter(|it| !it.eq_ignore_ascii_case(&api.datacenter));
    Json(
        [api.datacenter.to_string()]
            .into_iter()
            .chain(others)
            .collect(),
    )
}

/// Clients only test whether it is empty. It needs no user, so it repeats the address that the client has used.
pub(super) async fn leader(State(api): State<Api>, headers: HeaderMap) -> Json<String> {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let leader = api.consul.has_leader().then(|| host.unwrap_or("localhost"));
    Json(leader.unwrap_or_default().to_owned())
}
