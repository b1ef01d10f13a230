//! The state of the whole cluster: its members and findings, its slots and edge nodes, its busiest services, and the audit log.

use axum::Json;
use axum::response::IntoResponse;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_diagnosis::{ClusterReport, SlotReport};
use quorate_server_service::{AuditFilter, AuditPage, EdgeNodeFilter, EdgeNodePage, Service, Top};
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::call::{Call, RawReply, Reply};
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(get_cluster),
        routes!(get_slots),
        routes!(list_edge_nodes),
        routes!(get_top),
        routes!(list_audit_records),
    ]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct TopParameters {
    /// The length of each list: 10 by default, and at most 100.
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct AuditParameters {
    /// Words that must all occur in a record's action, user, author or reason, in any case. At most 512 bytes.
    search: String,
    /// Only the changes of this authenticated user.
    user: String,
    /// The records on a page: 50 by default, and at most 200.
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    /// The `next` of the previous page.
    after: String,
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct EdgeParameters {
    /// Words that must all occur in an edge node's name, zone, version, addresses or upstream, in any case.
    search: String,
    /// The edge nodes on a page: 50 by default, and at most 200.
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    /// The `next` of the previous page.
    after: String,
}

/// Shows the members, and the findings of `quorate doctor`.
///
/// The server queries the other members and waits up to 1.5 s for them. For a second afterwards, all requests share the
/// result. Any user may read it, and it needs no quorum.
#[utoipa::path(get, path = "/v1/cluster", responses((status = 200, body = ClusterReport)))]
async fn get_cluster(Call(service, caller): Call, Asked(NoQuery {}): Asked<NoQuery>) -> RawReply {
    let report = service.cluster_report(&caller).await?;
    Ok(Json(&*report).into_response())
}

/// Shows the registry's slots on each node, and the moves in progress.
///
/// Any user may read it. The server responds from its own state.
#[utoipa::path(get, path = "/v1/cluster/slots", responses((status = 200, body = SlotReport)))]
async fn get_slots(Call(service, caller): Call, Asked(NoQuery {}): Asked<NoQuery>) -> RawReply {
    page::read(|| async { Ok(service.slot_report(&caller)?) }).await
}

/// Lists the edge nodes that are connected to any member, by name.
///
/// The server queries the other members and waits up to 1.5 s for them. For a second afterwards, all requests share the
/// result. Any user may read it, and it needs no quorum.
#[utoipa::path(get, path = "/v1/cluster/edges", params(EdgeParameters), responses((status = 200, body = EdgeNodePage)))]
async fn list_edge_nodes(
    Call(service, caller): Call,
    Asked(parameters): Asked<EdgeParameters>,
) -> RawReply {
    page::check_search(&parameters.search)?;
    let after = match parameters.after.as_str() {
        "" => None,
        after => Some(EdgeNodeFilter::position(after).ok_or_else(invalid_after)?),
    };
    let filter = EdgeNodeFilter {
        search: parameters.search,
        after,
        limit: page::size(parameters.limit),
    };
    page::read(|| async { Ok(service.edge_nodes(&caller, &filter).await?) }).await
}

fn invalid_after() -> HttpError {
    HttpError::invalid("invalid 'after': pass the 'next' of the previous page")
}

/// Lists the busiest and the failing services of all namespaces.
///
/// It counts the services that the user may discover. The ranking is renewed once per report interval, and needs no
/// quorum.
#[utoipa::path(get, path = "/v1/top", params(TopParameters), responses((status = 200, body = Top)))]
async fn get_top(
    Call(service, caller): Call,
    Asked(parameters): Asked<TopParameters>,
) -> Reply<Top> {
    Ok(Json(service.top(&caller, parameters.limit).await?))
}

/// Lists the audit log, the newest change first.
///
/// It has the changes that any member took. It needs the role root, but no quorum.
#[utoipa::path(get, path = "/v1/audit", params(AuditParameters), responses((status = 200, body = AuditPage)))]
async fn list_audit_records(
    Call(service, caller): Call,
    Asked(parameters): Asked<AuditParameters>,
) -> RawReply {
    const MAX_SEARCH: usize = 512;
    if parameters.search.len() > MAX_SEARCH {
        let message = format!("'search' is longer than {MAX_SEARCH} bytes; use fewer words");
        return Err(HttpError::invalid(message));
    }
    let after = Some(parameters.after.trim()).filter(|after| !after.is_empty());
    let after = after.map(str::parse::<u64>).transpose();

    let filter = AuditFilter {
        after: after.map_err(|_| invalid_after())?,
        search: parameters.search,
        user: parameters.user,
        limit: page::size(parameters.limit),
    };
    page::read(|| async { Ok(service.audit_log(&caller, &filter).await?) }).await
}
