//! Traffic statistics and the call graph, of a namespace or of one service.

use std::time::Duration;

use axum::Json;
use quorate_proto::v1;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Names};
use quorate_server_api::http::routing::Routes;
use quorate_traffic::view::{Graph, SEPARATOR, Traffic};
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::call::{Call, Reply, fetch};
use super::{Api, fields};

pub(super) fn routes() -> Routes<Api> {
    vec![
        routes!(list_traffic),
        routes!(get_traffic),
        routes!(get_graph),
        routes!(get_neighbours),
    ]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Namespace of the called services. Without a service in the path, `*` selects all namespaces.
    #[param(default = "default")]
    namespace: String,
    /// Splits each service's row: a comma-separated list of `caller`, `route` and `subset`, or `instance` alone. Not
    /// for a graph.
    by: String,
    /// How far to look back, such as `5m`; at most `1h`. By default, six report intervals.
    #[param(value_type = Option<String>)]
    #[serde(deserialize_with = "fields::duration")]
    window: Option<Duration>,
    /// Adds a time series to each row.
    #[serde(deserialize_with = "fields::boolean")]
    series: bool,
    /// Maximum number of called services, up to 1,000. A page of large services has fewer.
    #[param(default = 100)]
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    /// Pagination cursor: the `next` value of the previous page.
    after: String,
}

impl Parameters {
    fn query(self, service: String) -> Result<v1::TrafficQuery, HttpError> {
        let after = self.after.split_once(SEPARATOR);
        let (namespace, name) = after.unwrap_or((&self.namespace, &self.after));
        let after = (!self.after.is_empty()).then(|| v1::TrafficName {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        });
        let mut query = v1::TrafficQuery {
            namespace: self.namespace,
            service,
            series: self.series,
            limit: self.limit,
            after,
            ..v1::TrafficQuery::default()
        };
        quorate_traffic::set_window(&mut query, self.window);
        quorate_traffic::group_by(&mut query, &self.by)?;
        Ok(query)
    }

    fn graph_query(self, service: String) -> Result<v1::TrafficQuery, HttpError> {
        if !self.by.is_empty() {
            return Err(HttpError::invalid(
                "a graph is always grouped by caller; use /v1/traffic with 'by'",
            ));
        }
        Ok(v1::TrafficQuery {
            by_caller: true,
            neighbours: !service.is_empty(),
            ..self.query(service)?
        })
    }
}

async fn page(Call(api, caller): Call<Api>, query: v1::TrafficQuery) -> Reply<Traffic> {
    let page = fetch(|| api.registry.query_traffic(&caller, query.clone())).await?;
    Ok(Json(page.into()))
}

async fn graph(Call(api, caller): Call<Api>, query: v1::TrafficQuery) -> Reply<Graph> {
    let page = fetch(|| api.registry.query_traffic(&caller, query.clone())).await?;
    let mut graph = Graph::from(page);
    let partial = &mut graph.page.partial;
    let remote = api
        .registry
        .remote_calls(&caller, &graph.edges, query.window_ms, partial);
    graph.remote = Box::pin(remote).await;
    Ok(Json(graph))
}

/// Reads the rate, errors and latency of the services of a namespace, sorted by name.
#[utoipa::path(get, path = "/v1/traffic", params(Parameters), responses((status = 200, body = Traffic)))]
async fn list_traffic(call: Call<Api>, Asked(parameters): Asked<Parameters>) -> Reply<Traffic> {
    page(call, parameters.query(String::new())?).await
}

/// Reads the rate, errors and latency of one service.
#[utoipa::path(get, path = "/v1/traffic/{service}", params(Parameters), responses((status = 200, body = Traffic)))]
async fn get_traffic(
    call: Call<Api>,
    Names(service): Names<String>,
    Asked(parameters): Asked<Parameters>,
) -> Reply<Traffic> {
    page(call, parameters.query(service)?).await
}

/// Reads the callers of the services of a namespace.
#[utoipa::path(get, path = "/v1/graph", params(Parameters), responses((status = 200, body = Graph)))]
async fn get_graph(call: Call<Api>, Asked(parameters): Asked<Parameters>) -> Reply<Graph> {
    graph(call, parameters.graph_query(String::new())?).await
}

/// Reads one service's callers, and the services that it calls.
#[utoipa::path(get, path = "/v1/graph/{service}", params(Parameters), responses((status = 200, body = Graph)))]
async fn get_neighbours(
    call: Call<Api>,
    Names(service): Names<String>,
    Asked(parameters): Asked<Parameters>,
) -> Reply<Graph> {
    graph(call, parameters.graph_query(service)?).await
}
