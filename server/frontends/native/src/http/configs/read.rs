//! Documents, their versions and their listeners.

use axum::Json;
use quorate_documents::json::{Document, Source, Status, Version};
use quorate_proto::v1;
use quorate_server_api::http::extract::{Asked, InNamespace, Names};
use quorate_traffic::name_matches;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::http::call::{Call, Reply, fetch};
use crate::http::services::{SEPARATOR, after, key};
use crate::http::{fields, page};

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Listing {
    /// Namespace to list, or `*` for all namespaces.
    #[param(default = "default")]
    namespace: String,
    /// Words that must all occur in `namespace/name`, in any case.
    search: String,
    /// Maximum number of documents to return, up to 200.
    #[param(default = 50)]
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    /// Pagination cursor: the `next` value of the previous page.
    after: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigDocuments)]
pub(super) struct Documents {
    /// Sorted by namespace and name, with the deleted ones. Their releases have no events.
    documents: Vec<Document>,
    /// The documents that match the search, on all pages.
    total: usize,
    /// Pagination cursor, if there is another page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The user may not read every document, and sees only those that it may.
    filtered: bool,
}

/// Lists the configuration documents.
#[utoipa::path(get, path = "/v1/configs", params(Listing), responses((status = 200, body = Documents)))]
pub(super) async fn list_configs(
    Call(service, caller): Call,
    Asked(listing): Asked<Listing>,
) -> Reply<Documents> {
    page::check_search(&listing.search)?;
    let cursor = listing.after.map(|text| after(&listing.namespace, &text));
    let cursor = cursor.map(|key| (key.namespace, key.name));
    let request = v1::ListConfigsRequest {
        namespace: listing.namespace,
        compare_rules: false,
    };
    let listed = fetch(|| service.list_configs(&caller, request.clone())).await?;
    let named = listed.documents.into_iter().map(|document| {
        let v1::ServiceKey { namespace, name } = document.key.clone().unwrap_or_default();
        ((namespace, name), document)
    });
    let mut matching = Vec::from_iter(named.filter(|((namespace, name), _)| {
        name_matches(&format!("{namespace}/{name}"), &listing.search)
    }));
    let (total, size) = (matching.len(), page::size(listing.limit));
    matching.retain(|(name, _)| Some(name) > cursor.as_ref());
    let last = matching.get(size - 1).filter(|_| matching.len() > size);
    Ok(Json(Documents {
        next: last.map(|((namespace, name), _)| format!("{namespace}{SEPARATOR}{name}")),
        documents: matching
            .into_iter()
            .take(size)
            .map(|(_, document)| document.into())
            .collect(),
        total,
        filtered: listed.filtered,
    }))
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Which {
    /// Namespace of the document.
    #[param(default = "default")]
    namespace: String,
    /// The version to read. By default the current one, or else the draft.
    #[serde(deserialize_with = "fields::count")]
    version: u32,
}

/// Reads a version of a document as its author wrote it.
///
/// It has neither inherited values nor the values of secrets.
#[utoipa::path(get, path = "/v1/configs/{document}", params(Which), responses((status = 200, body = Source)))]
pub(super) async fn get_config(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(which): Asked<Which>,
) -> Reply<Source> {
    let request = v1::GetConfigRequest {
        document: Some(key(&which.namespace, &name)),
        version: which.version.into(),
    };
    let found = fetch(|| service.get_config(&caller, request.clone())).await?;
    Ok(Json(found.into()))
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigVersions)]
pub(super) struct Versions {
    /// The newest first.
    versions: Vec<Version>,
}

/// Lists the versions of a document that are kept.
#[utoipa::path(get, path = "/v1/configs/{document}/versions", params(InNamespace), responses((status = 200, body = Versions)))]
pub(super) async fn list_config_versions(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(place): Asked<InNamespace>,
) -> Reply<Versions> {
    let request = v1::ListConfigVersionsRequest {
        document: Some(key(&place.namespace, &name)),
    };
    let listed = fetch(|| service.list_config_versions(&caller, request.clone())).await?;
    let document = listed.document.unwrap_or_default();
    let describe = |version: &v1::ConfigVersion| Version::of(&document, version);
    let versions = listed.versions.iter().map(describe).collect();
    Ok(Json(Versions { versions }))
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Between {
    /// Namespace of the document.
    #[param(default = "default")]
    namespace: String,
    /// The version to compare from. By default, the version that was current when `to` was written.
    #[serde(deserialize_with = "fields::count")]
    from: u32,
    /// The version to compare to. By default the draft, the version in release, or the current one.
    #[serde(deserialize_with = "fields::count")]
    to: u32,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigDiff)]
pub(super) struct Diff {
    /// 0 if there is no earlier version.
    from: u64,
    to: u64,
    /// A line for each changed setting, and a unified diff. It names secrets, and has no value of one.
    diff: String,
}

/// Compares two versions of a document.
#[utoipa::path(get, path = "/v1/configs/{document}/diff", params(Between), responses((status = 200, body = Diff)))]
pub(super) async fn diff_config(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(between): Asked<Between>,
) -> Reply<Diff> {
    let request = v1::DiffConfigRequest {
        document: Some(key(&between.namespace, &name)),
        from: between.from.into(),
        to: between.to.into(),
    };
    let v1::DiffConfigResponse { from, to, diff } =
        fetch(|| service.diff_config(&caller, request.clone())).await?;
    Ok(Json(Diff { from, to, diff }))
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Listed {
    /// Namespace of the document.
    #[param(default = "default")]
    namespace: String,
    /// Maximum number of listeners to list, up to 10,000. All are counted.
    #[param(default = 100)]
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
}

/// Shows which listeners have which version, and the evidence of a release.
#[utoipa::path(get, path = "/v1/configs/{document}/status", params(Listed), responses((status = 200, body = Status)))]
pub(super) async fn get_config_status(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(listed): Asked<Listed>,
) -> Reply<Status> {
    let request = v1::ConfigStatusRequest {
        document: Some(key(&listed.namespace, &name)),
        limit: listed.limit,
    };
    let status = fetch(|| Box::pin(service.config_status(&caller, request.clone()))).await?;
    Ok(Json(status.into()))
}
