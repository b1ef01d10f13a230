//! Traffic statistics and the call graph, of a namespace or of one service.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use quorate_proto::v1;
use quorate_traffic::view::{Graph, SEPARATOR, Traffic};
use serde::Deserialize;

use super::error::HttpError;
use super::extract::{Asked, Known, Names};
use super::{Api, fields};
use crate::api::budget;
use crate::service::Caller;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Parameters {
    /// `*` for all.
    namespace: String,
    by: String,
    #[serde(deserialize_with = "fields::duration")]
    window: Option<Duration>,
    #[serde(deserialize_with = "fields::boolean")]
    series: bool,
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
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

async fn page<T: From<v1::TrafficResponse>>(
    api: &Api,
    caller: &Caller,
    query: v1::TrafficQuery,
) -> Result<Json<T>, HttpError> {
    let page = budget::read(|| api.registry.query_traffic(caller, query.clone())).await?;
    Ok(Json(page.send().into()))
}

pub(super) async fn list(
    State(api): State<Api>,
    Known(caller): Known,
    Asked(parameters): Asked<Parameters>,
) -> Result<Json<Traffic>, HttpError> {
    page(&api, &caller, parameters.query(String::new())?).await
}

pub(super) async fn get(
    State(api): State<Api>,
    Known(caller): Known,
    Names(service): Names<String>,
    Asked(parameters): Asked<Parameters>,
) -> Result<Json<Traffic>, HttpError> {
    page(&api, &caller, parameters.query(service)?).await
}

pub(super) async fn graph(
    State(api): State<Api>,
    Known(caller): Known,
    Asked(parameters): Asked<Parameters>,
) -> Result<Json<Graph>, HttpError> {
    page(&api, &caller, parameters.graph_query(String::new())?).await
}

pub(super) async fn neighbours(
    State(api): State<Api>,
    Known(caller): Known,
    Names(service): Names<String>,
    Asked(parameters): Asked<Parameters>,
) -> Result<Json<Graph>, HttpError> {
    page(&api, &caller, parameters.graph_query(service)?).await
}
