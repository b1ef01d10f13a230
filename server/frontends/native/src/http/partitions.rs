//! Partition groups for operators.

use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::Asked;
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use quorate_server_service::browse::partitions::{
    PartitionFilter, PartitionGroupDetails, PartitionGroupPage, Window,
};
use quorate_server_service::browse::search::Search;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::call::{Call, RawReply};
use super::key_query::{after, respond};
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_partition_groups), routes!(get_partition_group)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct GroupSearch {
    /// The start of the names; empty for all.
    prefix: String,
    /// The most groups, up to 200. A page also ends once its groups have about 30,000 partitions together.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists the partition groups, with their workers, unowned partitions and slow handovers counted.
///
/// Shows those whose keys the user may all read. It searches about 2,000 keys and folders with the prefix.
#[utoipa::path(get, path = "/v1/partition-groups", params(GroupSearch), responses((status = 200, body = PartitionGroupPage)))]
async fn list_partition_groups(
    Call(service, caller): Call,
    Asked(query): Asked<GroupSearch>,
) -> RawReply {
    let search = || Search {
        prefix: query.prefix.clone(),
        after: query.after.clone(),
        limit: page::size(query.limit),
    };
    respond(|| service.list_partition_groups(&caller, search())).await
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct GroupQuery {
    /// The name of the group.
    #[param(example = "collectors")]
    name: String,
    /// Only the partitions whose names start with it.
    #[serde(default)]
    prefix: String,
    /// Only the partitions in these states, separated by commas.
    #[serde(default)]
    state: String,
    /// Only the partitions that this worker owns, or should own.
    #[serde(default)]
    worker: String,
    /// The most partitions, up to 200.
    #[serde(default, deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    #[serde(default)]
    after: String,
    /// The most workers, up to 200.
    #[serde(default, deserialize_with = "fields::count")]
    #[param(default = 50)]
    workers_limit: u32,
    /// `workers_next` of the previous page.
    #[serde(default)]
    workers_after: String,
}

/// Shows a partition group's workers, and its partitions with their owners.
///
/// Needs the read right on all the group's keys.
#[utoipa::path(get, path = "/v1/partition-group", params(GroupQuery), responses((status = 200, body = PartitionGroupDetails)))]
async fn get_partition_group(
    Call(service, caller): Call,
    Asked(query): Asked<GroupQuery>,
) -> RawReply {
    if query.name.is_empty() {
        return Err(HttpError::invalid("the name is empty; pass a group's name"));
    }
    let partitions = window(&query.after, query.limit)?;
    let workers = window(&query.workers_after, query.workers_limit)?;
    let filter = PartitionFilter {
        prefix: query.prefix,
        states: query.state,
        worker: query.worker,
    };
    let name = query.name;
    respond(|| service.partition_group(&caller, name.clone(), filter.clone(), partitions, workers))
        .await
}

fn window(position: &str, limit: u32) -> Result<Window, HttpError> {
    Ok(Window {
        start: after(position, 0, |text| text.parse().ok())?,
        limit: page::size(limit),
    })
}
