//! Lists the edge nodes of all members. Any user may read the list, without a quorum.

use std::sync::Arc;

use futures::future::join_all;
use quorate_proto::v1::{EdgeList, EdgeNode, ListEdgesRequest};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::ListedEdgeNode;
use quorate_server_node::edge::EdgeRelay;
use quorate_server_node::member::Member;
use serde::Serialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::diagnosis::{MAX_REPORT_AGE, REPORT_TIMEOUT};
use super::{Caller, Service};
use crate::admin::Admin;

/// Selects a page of edge nodes.
pub struct EdgeNodeFilter {
    /// Words that must all occur in an edge node's texts, in any case.
    pub search: String,
    /// Only those after this name and ID.
    pub after: Option<(String, u64)>,
    pub limit: usize,
}

/// A page of the edge nodes that are connected to a member.
#[derive(Debug, Serialize, ToSchema)]
pub struct EdgeNodePage {
    /// The edge nodes, sorted by name.
    edges: Vec<ListedEdgeNode>,
    /// The `after` of the next page; absent on the last.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The edge nodes that match, on all pages.
    total: usize,
    /// The sum of their sessions.
    sessions: u64,
    /// The names of the members that did not respond. Their edge nodes are missing.
    unreachable: Vec<String>,
}

impl Service {
    pub async fn edge_nodes(
        &self,
        caller: &Caller,
        filter: &EdgeNodeFilter,
    ) -> Result<EdgeNodePage, ServiceError> {
        let (admin, _) = self.admit_at_member(caller)?;
        Ok(EdgeNodePage::new(&*admin.all_edges().await?, filter))
    }
}

impl Admin {
    /// A recent list of the cluster's edge nodes.
    pub(crate) async fn all_edges(&self) -> Result<Arc<EdgeList>, ServiceError> {
        let (member, own) = (self.member.clone(), Arc::clone(&self.edges));
        let listing = Box::pin(async move { list_edges(&member, &*own).await });
        self.edge_list.get(MAX_REPORT_AGE, listing).await
    }
}

/// Queries the other members for their edge nodes, and adds this member's `own`. The result is sorted by name and ID.
pub async fn list_edges(member: &Member, own: &dyn EdgeRelay) -> EdgeList {
    let mut all = own.list();
    let mut others = member.node().status().members;
    others.retain(|other| other.id != member.options().member_id);
    let calls = others.iter().map(|other| {
        let request = PeerRequest::Edges(ListEdgesRequest {});
        timeout(REPORT_TIMEOUT, member.peers().call(other.id, request))
    });
    let responses = join_all(calls.collect::<Vec<_>>()).await;
    for (other, response) in others.into_iter().zip(responses) {
        match response {
            Ok(Ok(PeerAnswer::Edges(list))) => {
                all.edges.extend(list.edges);
                all.agents.extend(list.agents);
            }
            _ => all.unreachable.push(other.member.name),
        }
    }
    // An edge node that has moved may still be listed by its former upstream.
    all.edges
        .sort_by(|a, b| (&a.name, a.id, a.connected_ms).cmp(&(&b.name, b.id, b.connected_ms)));
    all.edges.dedup_by_key(|edge| edge.id);
    all
}

impl EdgeNodeFilter {
    /// Reads the `next` of a page.
    pub fn position(next: &str) -> Option<(String, u64)> {
        let (name, id) = next.rsplit_once('/')?;
        Some((name.to_owned(), u64::from_str_radix(id, 16).ok()?))
    }
}

impl EdgeNodePage {
    fn new(all: &EdgeList, filter: &EdgeNodeFilter) -> Self {
        let search = filter.search.to_lowercase();
        let found = all.edges.iter().filter(|one| has_words(one, &search));
        let found: Vec<_> = found.collect();
        let start = filter.after.as_ref().map_or(0, |(name, id)| {
            found.partition_point(|one| (&one.name, one.id) <= (name, *id))
        });
        let page = found.iter().skip(start).take(filter.limit);
        let edges: Vec<_> = page.map(|one| ListedEdgeNode::new(one)).collect();
        let last = edges.last().filter(|_| start + edges.len() < found.len());
        Self {
            next: last.map(|last| format!("{}/{}", last.name, last.id)),
            edges,
            total: found.len(),
            sessions: found.iter().map(|one| u64::from(one.sessions)).sum(),
            unreachable: all.unreachable.clone(),
        }
    }
}

/// `words` is in lower case.
fn has_words(edge: &EdgeNode, words: &str) -> bool {
    let addresses = edge.addresses.join(" ");
    let texts = [
        &*edge.name,
        &*edge.zone,
        &*edge.version,
        &*edge.upstream,
        &*addresses,
    ];
    let text = texts.join(" ").to_lowercase();
    words.split_whitespace().all(|word| text.contains(word))
}
