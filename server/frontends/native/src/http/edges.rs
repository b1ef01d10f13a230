//! The most notable edges of the call graph, for a reader that cannot page through all of them.

use std::time::Duration;

use axum::Json;
use quorate_policy::qualified_name;
use quorate_proto::v1;
use quorate_server_api::budget;
use quorate_server_api::http::extract::Asked;
use quorate_server_api::http::routing::Routes;
use quorate_traffic::{EdgeFilter, NotableEdges, Query};
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::call::{Call, Reply};
use super::{Api, fields};

const DEFAULT_LIMIT: u32 = 20;
const MAX_LIMIT: u32 = 200;
/// Maximum number of pages of the call graph to read. Each has up to 1,000 called services.
const MAX_PAGES: usize = 20;

pub(super) fn routes() -> Routes<Api> {
    vec![routes!(list_notable_edges)]
}

#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default, deny_unknown_fields)]
struct Parameters {
    /// Namespace of the called services, or of `service`. Without `service`, `*` selects all namespaces.
    #[param(default = "default")]
    namespace: String,
    /// Only the edges into and out of this service.
    service: String,
    /// Words that must all occur, in any case, in the `namespace/name` of an end other than `service`.
    search: String,
    /// How far to look back, such as `5m`; at most `1h`. By default, six report intervals.
    #[param(value_type = Option<String>)]
    #[serde(deserialize_with = "fields::duration")]
    window: Option<Duration>,
    /// Maximum number of edges, up to 200. With `service`, it applies to each direction.
    #[param(default = 20)]
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
}

/// Lists the most notable edges of the call graph.
///
/// Edges on which at least 5% of the calls fail or are refused come first, then the busiest. `/v1/graph` has all edges.
#[utoipa::path(
    get,
    path = "/v1/inventory/edges",
    params(Parameters),
    responses((status = 200, body = NotableEdges)),
)]
async fn list_notable_edges(
    Call(api, caller): Call<Api>,
    Asked(parameters): Asked<Parameters>,
) -> Reply<NotableEdges> {
    super::page::check_search(&parameters.search)?;
    let mut query = v1::TrafficQuery {
        namespace: parameters.namespace,
        neighbours: !parameters.service.is_empty(),
        service: parameters.service,
        by_caller: true,
        limit: u32::MAX,
        ..v1::TrafficQuery::default()
    };
    quorate_traffic::set_window(&mut query, parameters.window);
    let center = Query::new(query.clone())?.service().map(qualified_name);
    let filter = EdgeFilter {
        center: center.as_deref(),
        search: &parameters.search,
        limit: match parameters.limit {
            0 => DEFAULT_LIMIT,
            limit => limit.min(MAX_LIMIT),
        } as usize,
    };
    let mut notable = NotableEdges::default();
    for _ in 0..MAX_PAGES {
        let budget::Held(page, _room) =
            budget::read(|| api.registry.query_traffic(&caller, query.clone())).await?;
        query.after.clone_from(&page.next);
        notable.add(page.into(), &filter);
        if query.after.is_none() {
            break;
        }
    }
    if query.after.is_some() {
        let why = "the graph is too large to read whole; choose a namespace or a shorter window";
        notable.partial.push(why.to_owned());
    }
    let partial = &mut notable.partial;
    let remote = api
        .registry
        .remote_calls(&caller, &notable.edges, query.window_ms, partial);
    notable.remote = Box::pin(remote).await;
    Ok(Json(notable))
}
