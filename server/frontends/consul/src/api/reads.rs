//! The catalog's and the health queries of services.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::Path;

use super::blocking::{Reply, encode, respond};
use super::json::Listed;
use super::request::Listing;

pub(super) async fn health(Listing(query): Listing, Path(service): Path<String>) -> Reply {
    let only_passing = query.flag("passing")?.unwrap_or_default();
    respond(&query, query.service(&service)?, &|views| {
        let found = query
            .instances(views)
            .filter(|one| !only_passing || one.entry.is_passing());
        query.encode_filtered(found.map(Listed::health))
    })
    .await
}

pub(super) async fn service_checks(Listing(query): Listing, Path(service): Path<String>) -> Reply {
    respond(&query, query.service(&service)?, &|views| {
        query.encode_filtered(query.instances(views).flat_map(Listed::checks))
    })
    .await
}

pub(super) async fn catalog(Listing(query): Listing, Path(service): Path<String>) -> Reply {
    respond(&query, query.service(&service)?, &|views| {
        query.encode_filtered(query.instances(views).map(Listed::catalog_service))
    })
    .await
}

pub(super) async fn services(Listing(mut query): Listing) -> Reply {
    query.ignore("tag");
    respond(&query, query.all_services(), &|views| {
        let mut services: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
        for one in query.filtered_by(query.instances(views), |one| one.catalog_service())? {
            services
                .entry(one.service)
                .or_default()
                .extend(&one.entry.tags);
        }
        encode(&services)
    })
    .await
}
