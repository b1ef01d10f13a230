//! The edge nodes in `quorate status`.

use futures::future::join_all;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::v1::{EdgeList, EdgeNode, ListEdgesRequest};
use quorate_server_base::failure::{Failure, MAX_MESSAGE};
use quorate_server_base::printable::printable;
use quorate_server_diagnosis::{ClusterView, ListedEdgeNode};
use serde_json::{Value, json};

use crate::Context;
use crate::output::Printer;
use crate::reach::connect;

const DEFAULT_ROWS: usize = 20;
const COLUMNS: [&str; 9] = [
    "edge",
    "addresses",
    "zone",
    "version",
    "mode",
    "upstream",
    "connected_ms",
    "sessions",
    "instances",
];

/// The lists of the endpoints that have returned one, with their clusters' IDs. etcd has none.
pub(super) struct Edges(Vec<(u64, EdgeList)>);

impl Edges {
    pub(super) async fn query(context: &Context) -> Self {
        let endpoints = context.connection.endpoints.iter();
        let calls = endpoints.map(|address| {
            tokio::time::timeout(context.timeout, async move {
                let server = connect(&context.connection, address).await.ok()?;
                let list = server.list(ListEdgesRequest {}).await.ok()?;
                let status = server.status(StatusRequest {}).await.ok()?;
                Some((status.header?.cluster_id, list))
            })
        });
        let responses = join_all(calls).await.into_iter();
        Self(responses.filter_map(|response| response.ok()?).collect())
    }

    /// The most complete list of a cluster.
    pub(super) fn of(&self, cluster: &ClusterView) -> Option<&EdgeList> {
        let lists = self.0.iter().filter(|(id, _)| *id == cluster.id);
        lists
            .map(|(_, list)| list)
            .min_by_key(|list| list.unreachable.len())
    }
}

pub(super) fn fields(edge: &EdgeNode) -> Value {
    json!(ListedEdgeNode::new(edge))
}

/// Prints a summary and a table; nothing if there are no edge nodes.
pub(super) fn print(printer: &Printer, list: &EdgeList, wants_all: bool) -> Result<(), Failure> {
    let count = list.edges.len();
    if count == 0 {
        return Ok(());
    }
    let sessions: u64 = list.edges.iter().map(|one| u64::from(one.sessions)).sum();
    let taking = list.edges.iter().filter(|one| one.takes_referrals).count();
    let mut summary =
        format!("\nedge nodes: {count}, taking clients: {taking}, sessions: {sessions}");
    if !list.unreachable.is_empty() {
        let names = list.unreachable.join(", ");
        summary.push_str("; not counted are those of unreachable members: ");
        summary.push_str(&printable(&names, MAX_MESSAGE));
    }
    printer.raw(summary.as_bytes())?;
    let shown = if wants_all { count } else { DEFAULT_ROWS };
    printer.rows(&COLUMNS, list.edges.iter().take(shown).map(row).collect())?;
    if count > shown {
        let rest = format!("and {} more; --all-edges lists them", count - shown);
        printer.raw(rest.as_bytes())?;
    }
    Ok(())
}

fn row(edge: &EdgeNode) -> Vec<Value> {
    let fields = fields(edge);
    let cell = |column: &&str| match *column {
        "edge" => fields["name"].clone(),
        "mode" if edge.is_read_only => "read-only".into(),
        "mode" if edge.takes_referrals => "takes clients".into(),
        "mode" => Value::Null,
        column => fields[column].clone(),
    };
    COLUMNS.iter().map(cell).collect()
}
