//! The agent routes' queries of registrations.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Path, State};
use quorate_mapping::consul::hash::content_hash;
use quorate_types::{Error, ErrorCode};
use serde_json::json;

use super::Api;
use super::blocking::{Reply, encode, respond, respond_hashed};
use super::json::{Check, Listed};
use super::request::{Listing, Query};
use crate::sender::Sender;
use crate::service::ServiceView;

/// The entries that a sender's lists have. A host's own come last, so they win among those with one ID.
fn registered<'a>(all: impl Iterator<Item = Listed<'a>>, sender: &Sender<'_>) -> Vec<Listed<'a>> {
    let mut all = Vec::from_iter(all.filter(|one| {
        (one.entry.record.as_ref())
            .is_some_and(|record| sender.sees(record, &one.entry.instance.address))
    }));
    all.sort_by_cached_key(|one| one.entry.is_from(sender));
    all
}

/// The registrations that a query can name. At a member these are all hosts', because a load balancer asks from its own.
pub(super) fn nameable<'a>(
    views: &'a [Arc<ServiceView>],
    query: &'a Query,
    sender: &Sender<'_>,
) -> std::vec::IntoIter<Listed<'a>> {
    registered(
        query.instances(views),
        &Sender {
            sees_all_hosts: true,
            ..sender.clone()
        },
    )
    .into_iter()
}

pub(super) async fn services(State(api): State<Api>, Listing(query): Listing) -> Reply {
    let sender = query.sender(&api)?;
    respond(&api, &query, query.all_services(), &|views| {
        let found = query.filtered_by(registered(query.instances(views), &sender), |one| {
            one.agent_service()
        })?;
        encode(&BTreeMap::from_iter(
            found
                .iter()
                .map(|one| (one.entry.id(), one.agent_service())),
        ))
    })
    .await
}

pub(super) async fn service(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(id): Path<String>,
) -> Reply {
    let sender = query.sender(&api)?;
    respond_hashed(&api, &query, query.all_services(), &|views| {
        let found = nameable(views, &query, &sender).rfind(|one| one.entry.id() == id);
        let unknown = || {
            Error::new(
                ErrorCode::NotFound,
                "unknown service ID; /v1/agent/services lists them",
            )
        };
        let mut service = found.ok_or_else(unknown)?.agent_service();
        service
            .indexes
            .take_if(|_| api.consul.rules().returns_services_as_registered());
        let mut document = json!(service);
        let hash = content_hash(&document);
        document["ContentHash"] = hash.as_str().into();
        document["Datacenter"] = json!(&*api.datacenter);
        Ok((encode(&document)?, Some(hash)))
    })
    .await
}

pub(super) async fn checks(State(api): State<Api>, Listing(query): Listing) -> Reply {
    let sender = query.sender(&api)?;
    respond(&api, &query, query.all_services(), &|views| {
        let is_as_registered = api.consul.rules().returns_services_as_registered();
        let all = registered(query.entries(views), &sender).into_iter();
        let all = all.flat_map(|one| {
            if is_as_registered {
                one.registered_checks()
            } else {
                one.checks()
            }
        });
        let found = query.filtered_by(all, Check::clone)?;
        encode(&BTreeMap::from_iter(
            found.iter().map(|check| (&check.check_id, check)),
        ))
    })
    .await
}
