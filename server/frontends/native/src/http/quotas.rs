//! Quotas: the calls of `quorate.v1.Quotas`, in JSON.

use axum::Json;
use quorate_proto::v1;
use quorate_server_api::http::extract::{Asked, Given, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::quota_json::{Quota, QuotaUse};
use quorate_server_base::quota_terms::change_limits;
use quorate_server_service::Service;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, Reply, fetch, signature};
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_quotas, set_quota, delete_quota)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Listing {
    /// Lists only this user.
    user: String,
    /// Lists only this namespace.
    namespace: String,
    /// Lists only the names that contain this text.
    search: String,
    /// Size of the page, at most 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// The `next` of the previous page.
    #[serde(deserialize_with = "fields::count")]
    #[param(value_type = Option<String>)]
    after: u32,
}

/// One page of users and namespaces. Those with a quota come first; then namespaces before users, by name.
#[derive(Serialize, ToSchema)]
struct QuotaList {
    entries: Vec<QuotaUse>,
    /// Number of entries on all pages.
    matching: u32,
    /// Pass it as `after` to get the next page. Omitted on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The members whose instances, watches, requests and rejections are missing.
    unreachable: Vec<String>,
}

/// A change of the quota of either a `user` or a `namespace`. What is omitted or null stays. A limit is a number or a text,
/// and `none` removes it.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(examples(json!({"namespace": "shop", "instances": "500", "stored_bytes": "1GiB", "prefixes": ["shop/"]})))]
struct QuotaChange {
    user: Option<String>,
    namespace: Option<String>,
    #[serde(deserialize_with = "fields::json_text")]
    instances: Option<String>,
    /// Such as `512MiB`.
    #[serde(deserialize_with = "fields::json_text")]
    stored_bytes: Option<String>,
    #[serde(deserialize_with = "fields::json_text")]
    leases: Option<String>,
    #[serde(deserialize_with = "fields::json_text")]
    watches: Option<String>,
    /// At each member; such as `500` or `6000/min`.
    #[serde(deserialize_with = "fields::json_text")]
    requests_per_second: Option<String>,
    /// Replaces the users that belong to the namespace, beside its service identities.
    users: Option<Vec<String>>,
    /// Replaces the prefixes of the keys that count as stored bytes.
    prefixes: Option<Vec<String>>,
    /// The author, for the audit log. It is not verified; the authenticated user is recorded too.
    by: Option<String>,
    /// The reason, for the audit log.
    why: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct QuotaChanged {
    quota: Quota,
    /// Why a limit has no effect at present.
    warnings: Vec<String>,
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Deletion {
    /// Either this or `namespace`.
    user: String,
    /// Either this or `user`.
    #[param(example = "shop")]
    namespace: String,
    /// The author, for the audit log. It is not verified.
    by: String,
    /// The reason, for the audit log.
    why: String,
}

/// Lists users and namespaces with their quotas and their use.
///
/// Root sees all. Another user sees itself, the namespace that it belongs to, and those whose every service it may
/// discover or register. Needs no quorum.
#[utoipa::path(get, path = "/v1/quotas", params(Listing), responses((status = 200, body = QuotaList)))]
async fn list_quotas(
    Call(service, caller): Call,
    Asked(listing): Asked<Listing>,
) -> Reply<QuotaList> {
    page::check_search(&listing.search)?;
    let subject = v1::QuotaSubject {
        user: listing.user,
        namespace: listing.namespace,
    };
    let request = v1::ListQuotasRequest {
        subject: Some(subject).filter(|subject| *subject != v1::QuotaSubject::default()),
        search: listing.search,
        offset: listing.after,
        limit: page::size(listing.limit) as u32,
    };
    let listed = fetch(|| service.list_quotas(&caller, request.clone())).await?;
    let end = request.offset.saturating_add(request.limit);
    Ok(Json(QuotaList {
        entries: listed.entries.into_iter().map(Into::into).collect(),
        matching: listed.matching,
        next: (end < listed.matching).then(|| end.to_string()),
        unreachable: listed.unreachable,
    }))
}

/// Creates or changes a quota.
///
/// Needs the role `root`.
#[utoipa::path(post, path = "/v1/quotas", request_body = QuotaChange, responses((status = 200, body = QuotaChanged)))]
async fn set_quota(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(change): Given<QuotaChange>,
) -> Reply<QuotaChanged> {
    let limits = [
        change.instances,
        change.stored_bytes,
        change.leases,
        change.watches,
        change.requests_per_second,
    ];
    let request = v1::SetQuotaRequest {
        subject: Some(v1::QuotaSubject {
            user: change.user.unwrap_or_default(),
            namespace: change.namespace.unwrap_or_default(),
        }),
        users: change.users.map(|names| v1::QuotaNames { names }),
        prefixes: change.prefixes.map(|names| v1::QuotaNames { names }),
        signature: signature(
            change.by.unwrap_or_default(),
            change.why.unwrap_or_default(),
        ),
        ..change_limits(limits)?
    };
    let set = service.set_quota(&caller, request).await?;
    Ok(Json(QuotaChanged {
        quota: set.quota.unwrap_or_default().into(),
        warnings: set.warnings,
    }))
}

/// Deletes a quota.
///
/// Returns the deleted quota. Needs the role `root`.
#[utoipa::path(delete, path = "/v1/quotas", params(Deletion), responses((status = 200, body = Quota)))]
async fn delete_quota(Call(service, caller): Call, Asked(query): Asked<Deletion>) -> Reply<Quota> {
    let (user, namespace) = (query.user, query.namespace);
    let request = v1::DeleteQuotaRequest {
        subject: Some(v1::QuotaSubject { user, namespace }),
        signature: signature(query.by, query.why),
    };
    Ok(Json(service.delete_quota(&caller, request).await?.into()))
}
