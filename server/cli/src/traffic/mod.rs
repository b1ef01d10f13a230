//! `quorate top` and `quorate graph`, and the query that they share.

pub(super) mod graph;
pub(super) mod top;

use std::time::Duration;

use clap::Args;
use quorate_proto::v1::{TrafficQuery, TrafficResponse};
use quorate_server_admin::Admin;
use quorate_server_base::failure::Failure;
use serde::Serialize;

use super::admin::{query, service_key};
use super::output::Printer;
use super::{Connection, failed, seconds};

/// A listing of instances does not wait longer than this for their traffic.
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
        let request = TrafficQuery {
            after: all.next.take(),
            ..first.clone()
        };
        let mut page = query(connection, Admin::query, request).await?;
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

/// The ids of a service's instances that are ejected for all callers; none if no server responds in time.
pub(super) async fn ejected(connection: &Connection, service: &str) -> Vec<String> {
    let query = TrafficQuery {
        namespace: connection.namespace.clone(),
        service: service.to_owned(),
        ..TrafficQuery::default()
    };
    let found = tokio::time::timeout(LISTING_TIMEOUT, Box::pin(fetch(connection, &query))).await;
    let found = found.ok().and_then(Result::ok).unwrap_or_default();
    let ejections = found.services.into_iter().flat_map(|one| one.ejections);
    ejections.map(|one| one.id).collect()
}

fn print_json(printer: &Printer, document: &impl Serialize) -> Result<(), Failure> {
    let value = serde_json::to_value(document);
    printer.json(&value.map_err(failed)?)
}
