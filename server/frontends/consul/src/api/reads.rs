//! The catalog's and the health queries of services.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Path, State};

use super::Api;
use super::blocking::{Reply, encode, respond};
use super::json::Listed;
use super::request::Listing;

pub(super) async fn health(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(service): Path<String>,
) -> Reply {
    let only_passing = query.flag("passing")?.unwrap_or_default();
    respond(&api, &query, query.service(&service)?, &|views| {
        let found = query
            .instances(views)
            .filter(|one| !only_passing || one.entry.is_passing());
        query.encode_filtered(found.map(|one| one.health(&api.datacenter)))
    })
    .await
}

pub(super) async fn service_checks(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(service): Path<String>,
) -> Reply {
    respond(&api, &query, query.service(&service)?, &|views| {
        query.encode_filtered(query.instances(views).flat_map(Listed::checks))
    })
    .await
}

pub(super) async fn catalog(
    State(api): State<Api>,
    Listing(query): Listing,
    Path(service): Path<String>,
) -> Reply {
    respond(&api, &query, query.service(&service)?, &|views| {
        query.encode_filtered(
            query
                .instances(views)
                .map(|one| one.catalog_service(&api.datacenter)),
        )
    })
    .await
}

pub(super) async fn services(State(api): State<Api>, Listing(mut query): Listing) -> Reply {
    query.ignore("tag");
    respond(&api, &query, query.all_services(), &|views| {
        let mut services: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
        for one in query.filtered_by(query.instances(views), |one| {
            one.catalog_service(&api.datacenter)
        })? {
            services
                .entry(one.service)
                .or_default()
                .extend(&one.entry.tags);
        }
        encode(&services)
    })
    .await
}
