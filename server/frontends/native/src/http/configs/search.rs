//! The search inside documents. Its path is not below `/v1/configs`, where `search` is a valid name of a document.

use axum::Json;
use quorate_documents::search::Matches;
use quorate_proto::v1;
use quorate_server_api::http::extract::Asked;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::http::call::{Call, Reply, fetch};
use crate::http::fields;
use crate::http::services::{SEPARATOR, after};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Search {
    /// The text to find: a part of one line, of up to 256 bytes. It is not a pattern.
    #[param(example = "limit")]
    text: String,
    /// Namespace to search, or `*` for all namespaces.
    #[param(default = "default")]
    #[serde(default)]
    namespace: String,
    /// Distinguishes upper and lower case.
    #[serde(default, deserialize_with = "fields::boolean")]
    match_case: bool,
    /// Maximum number of documents to return, up to 200.
    #[param(default = 50)]
    #[serde(default, deserialize_with = "fields::count")]
    limit: u32,
    /// Pagination cursor: the `next` value of the previous page.
    after: Option<String>,
}

/// Finds the documents that mention a text, with their matching lines.
///
/// It reads the versions in use and the drafts as their authors wrote them, so it neither matches nor shows a secret.
/// The result is complete only when a page has no `next`.
#[utoipa::path(get, path = "/v1/search/configs", params(Search), responses((status = 200, body = Matches)))]
pub(super) async fn search_configs(
    Call(service, caller): Call,
    Asked(search): Asked<Search>,
) -> Reply<Matches> {
    let request = v1::SearchConfigsRequest {
        after: search.after.map(|text| after(&search.namespace, &text)),
        namespace: search.namespace,
        text: search.text,
        match_case: search.match_case,
        limit: search.limit,
    };
    let page = fetch(|| service.search_configs(&caller, request.clone())).await?;
    Ok(Json(Matches::new(page, |next| {
        format!("{}{SEPARATOR}{}", next.namespace, next.name)
    })))
}
