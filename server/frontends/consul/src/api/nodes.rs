//! The queries of nodes and their checks. A user sees the nodes of the services that it may discover.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::Path;
use quorate_types::origin::LOCAL;
use serde_json::{Value, json};

use super::blocking::{Render, Reply, encode, respond};
use super::error::invalid;
use super::json::{Check, Listed};
use super::request::{Listing, Query};
use crate::node::AGENT_CHECK;
use crate::record::CheckStatus;
use crate::service::ServiceView;

/// The servers come last in a list, and know most of their nodes.
pub(super) async fn list(Listing(query): Listing) -> Reply {
    respond_with_edges(&query, &|views| {
        let named = query.entries(views).map(|one| {
            (
                (one.entry.node_name().to_lowercase(), one.entry.region()),
                one,
            )
        });
        query.encode_filtered(BTreeMap::from_iter(named).into_values().map(Listed::node))
    })
    .await
}

pub(super) async fn services_by_id(Listing(query): Listing, Path(node): Path<String>) -> Reply {
    services(&query, &node, |all| {
        json!(BTreeMap::from_iter(
            all.iter().map(|one| (one.entry.id(), one.node_service()))
        ))
    })
    .await
}

pub(super) async fn service_list(Listing(query): Listing, Path(node): Path<String>) -> Reply {
    services(&query, &node, |all| {
        json!(Vec::from_iter(all.iter().map(|one| one.node_service())))
    })
    .await
}

/// `null` for an unknown node.
async fn services(query: &Query, node: &str, render: fn(&[Listed<'_>]) -> Value) -> Reply {
    respond_with_edges(query, &|views| {
        let all = on_node(query, views, node);
        let instances = all.iter().copied().filter(|one| !one.is_node());
        let services = render(&query.filtered_by(instances, |one| one.node_service())?);
        encode(
            &all.last()
                .map(|one| json!({"Node": one.node(), "Services": services})),
        )
    })
    .await
}

pub(super) async fn checks(Listing(query): Listing, Path(node): Path<String>) -> Reply {
    respond_with_edges(&query, &|views| {
        query.encode_filtered(all_checks(on_node(&query, views, &node)))
    })
    .await
}

pub(super) async fn checks_in_state(Listing(query): Listing, Path(state): Path<String>) -> Reply {
    let wanted = CheckStatus::from_name(&state);
    if wanted.is_none() && state != "any" {
        return Err(invalid("the state must be any, passing, warning or critical").into());
    }
    // Traefik watches this route, so it does not wait for the other members' edge nodes.
    respond(&query, query.all_services(), &|views| {
        let all = all_checks(query.entries(views));
        query
            .encode_filtered(all.filter(|check| wanted.is_none_or(|wanted| check.status == wanted)))
    })
    .await
}

/// Responds from all services, after the edge nodes that are connected when the query begins.
async fn respond_with_edges(query: &Query, render: &Render<'_, Vec<u8>>) -> Reply {
    let is_local = query.origin.as_deref().is_none_or(|origin| origin == LOCAL);
    let mut edges = None;
    if is_local && !query.is_anonymous {
        let sender = query.sender()?;
        edges = Box::pin(query.api.consul.edge_view(&sender, &query.namespace))
            .await?
            .map(Arc::new);
    }
    respond(query, query.all_services(), &|views| {
        render(&Vec::from_iter(edges.iter().chain(views).cloned()))
    })
    .await
}

/// `node` is a name or an ID.
fn on_node<'a>(query: &'a Query, views: &'a [Arc<ServiceView>], node: &str) -> Vec<Listed<'a>> {
    let mut known = query.entries(views).filter_map(Listed::known_node);
    let name = known
        .find(|one| one.id.eq_ignore_ascii_case(node))
        .map_or(node, |one| &one.name)
        .to_lowercase();
    query
        .entries(views)
        .filter(|one| one.entry.node_name().to_lowercase() == name)
        .collect()
}

/// Each node's checks once, and then those of the instances.
fn all_checks<'a>(
    entries: impl IntoIterator<Item = Listed<'a>>,
) -> impl Iterator<Item = Check<'a>> {
    let (mut of_nodes, mut with_outputs, mut of_instances) =
        (BTreeMap::new(), Vec::new(), Vec::new());
    let mut lost: BTreeSet<&str> = BTreeSet::new();
    let keyed = |check: Check<'a>| ((check.node, check.check_id.clone()), check);
    for one in entries {
        let mut checks = one.node_checks();
        // Only the agent's own registrations record its loss.
        checks.retain(|check| check.check_id != AGENT_CHECK || !lost.contains(check.node));
        if one.is_agent_lost() {
            lost.insert(one.entry.node_name());
        }
        of_nodes.extend(checks.into_iter().map(keyed));
        let own = if one.is_node() {
            &mut with_outputs
        } else {
            &mut of_instances
        };
        own.extend(one.checks());
    }
    of_nodes.extend(with_outputs.into_iter().map(keyed));
    of_nodes.into_values().chain(of_instances)
}
