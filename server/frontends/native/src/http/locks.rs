//! Locks, elections and leases for operators: who holds and who waits, and the revocation of a lease.

use axum::Json;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Names, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::bytes_json::from_hex;
use quorate_server_base::readable::lease_id;
use quorate_server_service::Service;
use quorate_server_service::browse::leases::Lease;
use quorate_server_service::browse::locks::{LockPage, LockQueue};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, RawReply, Reply};
use super::key_query::{after, bytes, respond};
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_locks),
        routes!(get_lock),
        routes!(get_lease, revoke_lease),
    ]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct LockSearch {
    /// The start of the names; empty for all.
    prefix: String,
    /// The prefix in hexadecimal, for any bytes.
    prefix_hex: String,
    /// The most locks, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists the locks and elections that somebody holds or waits for.
///
/// Shows those for which the user may read all keys under `NAME/`. The cost does not depend on the number of keys.
#[utoipa::path(get, path = "/v1/locks", params(LockSearch), responses((status = 200, body = LockPage)))]
async fn list_locks(Call(service, caller): Call, Asked(query): Asked<LockSearch>) -> RawReply {
    let prefix = bytes("prefix", &query.prefix, &query.prefix_hex)?;
    let start = after(&query.after, Vec::new(), |text| from_hex(text).ok())?;
    let limit = page::size(query.limit);
    respond(|| service.list_locks(&caller, prefix.clone(), start.clone(), limit)).await
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Contenders {
    /// The name of the lock or election.
    #[param(example = "jobs/nightly")]
    name: String,
    /// The name in hexadecimal, for any bytes.
    name_hex: String,
    /// The most contenders, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists the holder and the waiters of a lock or an election, in order.
///
/// A free lock has no contenders. Needs the read right on all keys under `NAME/`.
#[utoipa::path(get, path = "/v1/lock", params(Contenders), responses((status = 200, body = LockQueue)))]
async fn get_lock(Call(service, caller): Call, Asked(query): Asked<Contenders>) -> RawReply {
    let name = bytes("name", &query.name, &query.name_hex)?;
    let position = after(&query.after, (0, 0), |text| {
        let (token, lease) = text.split_once('_')?;
        token.parse().ok().zip(lease.parse().ok())
    })?;
    let limit = page::size(query.limit);
    respond(|| service.get_lock(&caller, &name, position, limit)).await
}

/// Describes a lease and its keys.
///
/// The ID is hexadecimal. Any user may read a lease's time; its keys need the read right on all of them.
#[utoipa::path(get, path = "/v1/leases/{id}", responses((status = 200, body = Lease)))]
async fn get_lease(
    Call(service, caller): Call,
    Names(id): Names<String>,
    Asked(NoQuery {}): Asked<NoQuery>,
) -> RawReply {
    let id = parse_id(&id)?;
    respond(|| service.get_lease(&caller, id)).await
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Revocation {
    /// The reason, for the audit log.
    why: String,
}

/// A lease that was revoked.
#[derive(Serialize, ToSchema)]
struct LeaseRevoked {
    /// In hexadecimal.
    id: String,
}

/// Revokes a lease, which deletes its keys and releases its locks.
///
/// The ID is hexadecimal. Needs the write right on all its keys.
#[utoipa::path(delete, path = "/v1/leases/{id}", params(Revocation), responses((status = 200, body = LeaseRevoked)))]
async fn revoke_lease(
    Call(service, caller): Call,
    Names(id): Names<String>,
    Asked(query): Asked<Revocation>,
) -> Reply<LeaseRevoked> {
    let id = parse_id(&id)?;
    Box::pin(service.revoke_lease(&caller, id, query.why)).await?;
    Ok(Json(LeaseRevoked { id: lease_id(id) }))
}

fn parse_id(text: &str) -> Result<i64, HttpError> {
    i64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16).map_err(|_| {
        HttpError::invalid(
            "invalid lease ID: expected hexadecimal digits, as 'quorate lease list' prints them",
        )
    })
}
