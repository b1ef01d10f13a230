//! Keys for operators: folders, values, history, and audited changes. Programs use etcd's API instead.

use axum::Json;
use axum::extract::DefaultBodyLimit;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Text};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::bytes_json::{AnyBytes, from_hex};
use quorate_server_service::Service;
use quorate_server_service::browse::key_changes::KeysChanged;
use quorate_server_service::browse::keys::{
    DeletedKeyPage, KeyHistory, KeyPage, KeyValue, Listing,
};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouterExt;
use utoipa_axum::routes;

use super::call::{Call, RawReply, Reply};
use super::key_query::{after, bytes, required, respond};
use super::{fields, page};

/// Holds a value of the default `--max-request-size` even if JSON escapes each of its bytes.
const MAX_BODY: usize = 10 << 20;

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_keys, delete_keys),
        routes!(get_key, put_key, delete_key).layer(DefaultBodyLimit::max(MAX_BODY)),
        routes!(get_key_history),
        routes!(list_deleted_keys),
    ]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Folder {
    /// The start of the keys; empty for all.
    prefix: String,
    /// The prefix in hexadecimal, for any bytes.
    prefix_hex: String,
    /// Ends the name of a folder. Empty lists every key.
    #[param(default = "/")]
    delimiter: Option<String>,
    /// The most entries, up to 200. A page of large values ends early.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists keys and folders.
///
/// Shows only the keys that the user may read. The cost depends on the page, not on the number of keys.
#[utoipa::path(get, path = "/v1/keys", params(Folder), responses((status = 200, body = KeyPage)))]
async fn list_keys(Call(service, caller): Call, Asked(query): Asked<Folder>) -> RawReply {
    let listing = Listing {
        prefix: bytes("prefix", &query.prefix, &query.prefix_hex)?,
        delimiter: query.delimiter.as_deref().unwrap_or("/").into(),
        start: after(&query.after, Vec::new(), |text| from_hex(text).ok())?,
        limit: page::size(query.limit),
    };
    respond(|| service.list_keys(&caller, listing.clone())).await
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PrefixDeletion {
    /// The start of the keys. It must not be empty.
    #[param(example = "/old/")]
    prefix: String,
    /// The prefix in hexadecimal, for any bytes.
    prefix_hex: String,
    /// The `revision` of a listing. If a key with the prefix was created since, nothing is deleted: 409.
    revision: Option<u64>,
    /// The reason, for the audit log.
    why: String,
}

/// Deletes all keys with a prefix.
///
/// Needs the write right on all of them, and the read right too with `revision`.
#[utoipa::path(delete, path = "/v1/keys", params(PrefixDeletion), responses((status = 200, body = KeysChanged)))]
async fn delete_keys(
    Call(service, caller): Call,
    Asked(query): Asked<PrefixDeletion>,
) -> Reply<KeysChanged> {
    let prefix = required("prefix", &query.prefix, &query.prefix_hex)?;
    let deleting = service.delete_prefix(&caller, &prefix, query.revision.map(signed), query.why);
    Ok(Json(Box::pin(deleting).await?))
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct KeyAt {
    /// The key.
    #[param(example = "/config/color")]
    key: String,
    /// The key in hexadecimal, for any bytes.
    key_hex: String,
    /// Reads the key as of this revision; 410 if that value is compacted.
    revision: Option<u64>,
}

/// Reads a key.
///
/// Needs the read right on it.
#[utoipa::path(get, path = "/v1/key", params(KeyAt), responses((status = 200, body = KeyValue)))]
async fn get_key(Call(service, caller): Call, Asked(query): Asked<KeyAt>) -> RawReply {
    let key = required("key", &query.key, &query.key_hex)?;
    respond(|| service.get_key(&caller, &key, query.revision.map_or(0, signed))).await
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct KeyToPut {
    /// The key.
    #[param(example = "/config/color")]
    key: String,
    /// The key in hexadecimal, for any bytes.
    key_hex: String,
    /// The reason, for the audit log.
    why: String,
}

/// A key's next value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"value": "blue", "mod_revision": 0})))]
struct KeyPut {
    value: AnyBytes,
    /// The `mod_revision` of the value to replace, or 0 to create the key. If it is not the current one: 409.
    mod_revision: u64,
}

/// Creates a key or replaces its value, with compare-and-swap.
///
/// The key keeps its lease. Needs the read and write rights on it.
#[utoipa::path(put, path = "/v1/key", params(KeyToPut), request_body = KeyPut, responses((status = 200, body = KeysChanged)))]
async fn put_key(
    Call(service, caller): Call,
    Asked(query): Asked<KeyToPut>,
    Text(body): Text<MAX_BODY>,
) -> Reply<KeysChanged> {
    let key = required("key", &query.key, &query.key_hex)?;
    let put: KeyPut = serde_json::from_str(&body)
        .map_err(|error| HttpError::invalid(format!("invalid request body: {error}")))?;
    let putting = service.put_key(
        &caller,
        &key,
        put.value.into_vec(),
        signed(put.mod_revision),
        query.why,
    );
    Ok(Json(Box::pin(putting).await?))
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct KeyToDelete {
    /// The key.
    #[param(example = "/config/color")]
    key: String,
    /// The key in hexadecimal, for any bytes.
    key_hex: String,
    /// Deletes the key only if this is still its `mod_revision`; otherwise 409.
    mod_revision: Option<u64>,
    /// The reason, for the audit log.
    why: String,
}

/// Deletes a key.
///
/// Needs the write right on it, and the read right too with `mod_revision`.
#[utoipa::path(delete, path = "/v1/key", params(KeyToDelete), responses((status = 200, body = KeysChanged)))]
async fn delete_key(
    Call(service, caller): Call,
    Asked(query): Asked<KeyToDelete>,
) -> Reply<KeysChanged> {
    let key = required("key", &query.key, &query.key_hex)?;
    let deleting = service.delete_key(&caller, &key, query.mod_revision.map(signed), query.why);
    Ok(Json(Box::pin(deleting).await?))
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Changes {
    /// The key.
    #[param(example = "/config/color")]
    key: String,
    /// The key in hexadecimal, for any bytes.
    key_hex: String,
    /// The most changes, up to 200. A page of large values ends early.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists a key's puts and deletes, back to the last compaction.
///
/// Needs the read right on it. For the value of a put, read the key at its `mod_revision`.
#[utoipa::path(get, path = "/v1/key/history", params(Changes), responses((status = 200, body = KeyHistory)))]
async fn get_key_history(Call(service, caller): Call, Asked(query): Asked<Changes>) -> RawReply {
    let key = required("key", &query.key, &query.key_hex)?;
    let before = after(&query.after, i64::MAX, |text| text.parse().ok().map(signed))?;
    let limit = page::size(query.limit);
    respond(|| service.key_history(&caller, &key, before, limit)).await
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Deletions {
    /// The start of the keys; empty for all.
    prefix: String,
    /// The prefix in hexadecimal, for any bytes.
    prefix_hex: String,
    /// The most keys, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists the keys that were deleted since the last compaction.
///
/// Shows only the keys that the user may read. A page ends after 50,000 keys, deleted or not.
#[utoipa::path(get, path = "/v1/keys/deleted", params(Deletions), responses((status = 200, body = DeletedKeyPage)))]
async fn list_deleted_keys(
    Call(service, caller): Call,
    Asked(query): Asked<Deletions>,
) -> RawReply {
    let prefix = bytes("prefix", &query.prefix, &query.prefix_hex)?;
    let start = after(&query.after, Vec::new(), |text| from_hex(text).ok())?;
    let limit = page::size(query.limit);
    respond(|| service.list_deleted_keys(&caller, prefix.clone(), start.clone(), limit)).await
}

fn signed(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}
