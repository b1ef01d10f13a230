//! The agent routes' queries of registrations.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Path;
use quorate_mapping::consul::hash::content_hash;
use quorate_types::{Error, ErrorCode};
use serde_json::json;

use super::blocking::{Reply, encode, respond, respond_hashed};
use super::json::{Check, Listed};
use super::request::{Listing, Query};
use crate::record::Record;
use crate::sender::Sender;
use crate::service::ServiceView;

/// The registrations that `fits` accepts by their record and address. The sender's own come last, so they win among
/// those with one ID.
fn registered<'a, 's>(
    all: impl Iterator<Item = Listed<'a>>,
    sender: &Sender<'s>,
    fits: fn(&Sender<'s>, &Record, &str) -> bool,
) -> Vec<Listed<'a>> {
    let mut all = Vec::from_iter(all.filter(|one| {
        one.record()
            .is_some_and(|record| fits(sender, record, &one.entry.instance.address))
    }));
    all.sort_by_cached_key(|one| one.entry.is_from(sender));
    all
}

/// The registrations that a query can name.
pub(super) fn nameable<'a>(
    views: &'a [Arc<ServiceView>],
    query: &'a Query,
    sender: &Sender<'_>,
) -> std::vec::IntoIter<Listed<'a>> {
    registered(query.instances(views), sender, Sender::may_name).into_iter()
}

pub(super) async fn services(Listing(query): Listing) -> Reply {
    let sender = query.sender()?;
    respond(&query, query.all_services(), &|views| {
        let all = registered(query.instances(views), &sender, Sender::sees);
        let found = query.filtered_by(all, |listed| listed.agent_service())?;
        encode(&BTreeMap::from_iter(
            found
                .iter()
                .map(|one| (one.entry.id(), one.agent_service())),
        ))
    })
    .await
}

pub(super) async fn service(Listing(query): Listing, Path(id): Path<String>) -> Reply {
    let sender = query.sender()?;
    respond_hashed(&query, query.all_services(), &|views| {
        let found = nameable(views, &query, &sender).rfind(|one| one.entry.id() == id);
        let unknown = || {
            Error::new(
                ErrorCode::NotFound,
                "unknown service ID; /v1/agent/services lists them",
            )
        };
        let mut service = found.ok_or_else(unknown)?.agent_service();
        service.indexes = None;
        let mut document = json!(service);
        let hash = content_hash(&document);
        document["ContentHash"] = hash.as_str().into();
        document["Datacenter"] = json!(&*query.api.datacenter);
        Ok((encode(&document)?, Some(hash)))
    })
    .await
}

pub(super) async fn checks(Listing(query): Listing) -> Reply {
    let sender = query.sender()?;
    respond(&query, query.all_services(), &|views| {
        let all = registered(query.entries(views), &sender, Sender::sees).into_iter();
        let all = all.flat_map(Listed::registered_checks);
        let found = query.filtered_by(all, Check::clone)?;
        encode(&BTreeMap::from_iter(
            found.iter().map(|check| (&check.check_id, check)),
        ))
    })
    .await
}
