//! Work queues for operators.

use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::Asked;
use quorate_server_api::http::routing::Routes;
use quorate_server_base::bytes_json::from_hex;
use quorate_server_service::Service;
use quorate_server_service::browse::queues::{DeadLetterPage, QueuePage};
use quorate_server_service::browse::search::Search;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::call::{Call, RawReply};
use super::key_query::{after, respond};
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_queues), routes!(list_dead_letters)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct QueueSearch {
    /// The start of the names; empty for all.
    prefix: String,
    /// The most queues, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists the work queues, with the counts of their items and consumers.
///
/// Shows those whose keys the user may all read. It searches about 2,000 keys and folders with the prefix.
#[utoipa::path(get, path = "/v1/queues", params(QueueSearch), responses((status = 200, body = QueuePage)))]
async fn list_queues(Call(service, caller): Call, Asked(query): Asked<QueueSearch>) -> RawReply {
    let search = || Search {
        prefix: query.prefix.clone(),
        after: query.after.clone(),
        limit: page::size(query.limit),
    };
    respond(|| service.queue_page(&caller, search())).await
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct DeadLetters {
    /// The name of the queue.
    #[param(example = "thumbnails")]
    name: String,
    /// The most dead letters, up to 200.
    #[serde(default, deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    #[serde(default)]
    after: String,
}

/// Lists a queue's dead letters, with their last errors.
///
/// Needs the read right on the keys of all of them.
#[utoipa::path(get, path = "/v1/queue/dead-letters", params(DeadLetters), responses((status = 200, body = DeadLetterPage)))]
async fn list_dead_letters(
    Call(service, caller): Call,
    Asked(query): Asked<DeadLetters>,
) -> RawReply {
    if query.name.is_empty() {
        return Err(HttpError::invalid("the name is empty; pass a queue's name"));
    }
    let start = after(&query.after, Vec::new(), |text| from_hex(text).ok())?;
    let limit = page::size(query.limit);
    respond(|| service.list_dead_letters(&caller, &query.name, start.clone(), limit)).await
}
