//! `quorate graph`: prints the call graph of services.

use std::fmt::Write;

use clap::Args;
use quorate_proto::v1::TrafficQuery;
use quorate_server_base::failure::{Failure, warn};
use quorate_traffic::RemoteCalls;
use quorate_traffic::view::{Graph, percent};

use super::{Scope, fetch, print_json};
use crate::auth::warn_if_filtered;
use crate::output::{Format, Printer};
use crate::services::links;
use crate::{Connection, Ending};

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate graph
      Show the callers of every service in the namespace
  quorate graph shop/orders --window 1h
      Show who has called this service in the last hour, and whom it has called
  quorate graph --all-namespaces --dot | dot -Tsvg > calls.svg
      Draw the whole graph with Graphviz

A program that subscribes to a service has an edge to it before its first call. If calls went to other regions, \
their part of each service's calls follows the graph.";

#[derive(Args, Debug)]
pub struct GraphArguments {
    #[command(flatten)]
    scope: Scope,
    /// Print the graph in Graphviz's DOT language, whatever --output says
    #[arg(long)]
    dot: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(arguments: GraphArguments) -> Ending<()> {
    let connection = &arguments.connection;
    let mut query = arguments.scope.query(connection)?;
    (query.by_caller, query.neighbours) = (true, !query.service.is_empty());
    let mut graph = Graph::from(fetch(connection, &query).await?);
    match Box::pin(remote_calls(connection, &query, &graph)).await {
        Ok(remote) => graph.remote = remote,
        Err(error) => graph
            .page
            .partial
            .push(format!("the calls to other regions are unknown: {error}")),
    }
    warn_if_filtered(graph.page.filtered);
    graph.page.partial.iter().for_each(warn);
    let printer = Printer::new(connection.output);
    match printer.format() {
        _ if arguments.dot => printer.raw(quorate_traffic::dot::render(&graph).as_bytes()),
        Format::Json => print_json(&printer, &graph),
        Format::Table => printer.raw(text(&graph).trim_end().as_bytes()),
    }
}

async fn remote_calls(
    connection: &Connection,
    query: &TrafficQuery,
    graph: &Graph,
) -> Result<Vec<RemoteCalls>, Failure> {
    let mut queries = RemoteCalls::queries(&graph.edges, query.window_ms);
    if queries.is_empty() || links(connection).await.is_none() {
        return Ok(Vec::new());
    }
    if !query.neighbours {
        queries = vec![TrafficQuery {
            by_caller: false,
            by_instance: true,
            ..query.clone()
        }];
    }
    let mut remote = Vec::new();
    for query in &queries {
        remote.extend(RemoteCalls::of(&fetch(connection, query).await?));
    }
    Ok(remote)
}

/// Each caller, and below it the services that it calls. The view holds only valid names, which need no escaping.
fn text(graph: &Graph) -> String {
    let mut edges: Vec<_> = graph.edges.iter().collect();
    edges.sort_by(|a, b| a.caller_label().cmp(b.caller_label()));
    let Some(width) = edges.iter().map(|edge| edge.service.len()).max() else {
        return "no calls or subscriptions were reported".to_owned();
    };
    let mut text = String::new();
    for edges in edges.chunk_by(|a, b| a.caller_label() == b.caller_label()) {
        let _ = writeln!(text, "{}", edges[0].caller_label());
        for edge in edges {
            let (service, summary) = (&edge.service, edge.figures.summary());
            let _ = writeln!(text, "  -> {service:width$}  {summary}");
        }
    }
    if !graph.remote.is_empty() {
        text += "\ncalls to other regions\n";
    }
    for regions in graph.remote.chunk_by(|a, b| a.service == b.service) {
        let share = |one: &RemoteCalls| format!("{} to {}", percent(one.share), one.region);
        let shares = Vec::from_iter(regions.iter().map(share)).join(", ");
        let _ = writeln!(text, "  {:width$}  {shares}", regions[0].service);
    }
    text
}
