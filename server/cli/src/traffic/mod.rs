//! `quorate top` and `quorate graph`, and the query that they share.

pub(super) mod graph;
pub(super) mod top;

use std::collections::HashMap;
use std::time::Duration;

use clap::Args;
use quorate_proto::v1::{ServiceKey, TrafficQuery, TrafficResponse};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure};
use quorate_traffic::view::{CallProblem, Traffic};
use serde::Serialize;

use super::admin::{query, service_key};
use super::output::Printer;
use super::{Connection, seconds};

/// A listing of services or instances does not wait longer than this for their traffic.
const LISTING_TIMEOUT: Duration = Duration::from_secs(1);

/// The services and the time to show.
#[derive(Args, Debug)]
struct Scope {
    /// Show only this service, as NAME or NAMESPACE/NAME [default: all services in the namespace]
    #[arg(value_name = "SERVICE")]
    service: Option<String>,
    /// Show the services of all namespaces
    #[arg(long, short = 'A', conflicts_with = "service")]
    all_namespaces: bool,
    /// How far to look back, at most 1h [default: six report intervals]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    window: Option<Duration>,
}

impl Scope {
    fn query(&self, connection: &Connection) -> Result<TrafficQuery, Failure> {
        let (namespace, service) = match &self.service {
            Some(name) => service_key(connection, name).map(|key| (key.namespace, key.name))?,
            None if self.all_namespaces => ("*".to_owned(), String::new()),
            None => (connection.namespace.clone(), String::new()),
        };
        let mut query = TrafficQuery {
            namespace,
            service,
            limit: u32::MAX,
            ..TrafficQuery::default()
        };
        quorate_traffic::set_window(&mut query, self.window);
        Ok(query)
    }
}

/// All pages of a query, as one.
async fn fetch(connection: &Connection, first: &TrafficQuery) -> Result<TrafficResponse, Failure> {
    let mut all = TrafficResponse::default();
    loop {
        let request = &TrafficQuery {
            after: all.next.take(),
            ..first.clone()
        };
        let mut page = query(connection, |client: Admin| client.query(request.clone())).await?;
        all.services.append(&mut page.services);
        if page.partial.is_empty() {
            page.partial = all.partial;
        }
        all = TrafficResponse {
            services: all.services,
            ..page
        };
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

/// The traffic for a listing; none if no server responds in time.
async fn for_listing(connection: &Connection, namespace: &str, service: &str) -> TrafficResponse {
    let query = TrafficQuery {
        namespace: namespace.to_owned(),
        service: service.to_owned(),
        limit: u32::MAX,
        ..TrafficQuery::default()
    };
    let found = tokio::time::timeout(LISTING_TIMEOUT, Box::pin(fetch(connection, &query))).await;
    found.ok().and_then(Result::ok).unwrap_or_default()
}

/// The ids of a service's instances that are ejected for all callers.
pub(super) async fn ejected(connection: &Connection, service: &str) -> Vec<String> {
    let found = for_listing(connection, &connection.namespace, service).await;
    let ejections = found.services.into_iter().flat_map(|one| one.ejections);
    ejections.map(|one| one.id).collect()
}

/// The services whose calls have a problem, each with that in words. Refusals count only `with_refusals`.
pub(super) async fn failing(
    connection: &Connection,
    namespace: &str,
    with_refusals: bool,
) -> HashMap<ServiceKey, String> {
    let services = Traffic::from(for_listing(connection, namespace, "").await).services;
    let failing = services.into_iter().filter_map(|one| {
        let figures = &one.rows.first()?.figures;
        let is_wanted = with_refusals || figures.problem != Some(CallProblem::Refused);
        let text = figures.problem_text().filter(|_| is_wanted)?;
        let (namespace, name) = (one.namespace, one.name);
        Some((ServiceKey { namespace, name }, text))
    });
    failing.collect()
}

fn print_json(printer: &Printer, document: &impl Serialize) -> Result<(), Failure> {
    let value = serde_json::to_value(document);
    printer.json(&value.map_err(|error| Failure::new(Exit::Failed, error))?)
}
