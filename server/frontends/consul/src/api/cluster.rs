//! The queries of the servers themselves: this one, the members, the leader and the datacenters.

use std::net::Ipv4Addr;

use axum::Json;
use axum::extract::{RawQuery, State};
use http::HeaderMap;
use http::header::HOST;
use quorate_server_base::address;
use serde_json::{Value, json};

use super::Api;
use super::error::Rejection;
use super::request::{Query, named_origin};
use crate::node::{Node, VERSION};

/// Serf's states of a member.
const ALIVE: u8 = 1;
const FAILED: u8 = 4;

/// `port` is for peers, and only a member has one.
fn member(api: &Api, node: &Node, port: Option<u16>, is_alive: bool) -> Value {
    json!({
        "Name": node.name,
        "Addr": node.address,
        "Port": port.unwrap_or_default(),
        "Status": if is_alive { ALIVE } else { FAILED },
        "Tags": {
            "dc": &*api.datacenter,
            "id": node.id,
            "role": if port.is_some() { "consul" } else { "node" },
            "build": format!("{VERSION}:quorate"),
        },
    })
}

fn port_of(server: &str) -> u16 {
    address::split(server).1.parse().unwrap_or_default()
}

pub(super) async fn agent(Query { api, .. }: Query) -> Json<Value> {
    let mut servers = api.consul.servers_with_nodes().into_iter();
    let (server, node) = servers.find(|(one, _)| one.is_self).unzip();
    let mut node = node
        .or_else(|| api.consul.stored_node(&api.node_name))
        .unwrap_or_default();
    node.name = api.node_name.to_string();
    let host = api.consul.host_at(Ipv4Addr::LOCALHOST.into()).await;
    node.address = host.to_string();
    Json(json!({
        "Config": {
            "Datacenter": &*api.datacenter,
            "NodeName": node.name,
            "NodeID": node.id,
            "Server": !api.consul.is_edge(),
            "Version": VERSION,
            "Revision": concat!("quorate-", env!("CARGO_PKG_VERSION")),
        },
        "Member": member(&api, &node, server.map(|one| port_of(&one.address)), true),
        "Meta": node.meta,
    }))
}

pub(super) async fn version(_: Query) -> Json<Value> {
    Json(json!({"HumanVersion": VERSION, "SHA": "", "FIPS": ""}))
}

/// Lists the members and the edge nodes.
pub(super) async fn members(query: Query) -> Result<Json<Vec<Value>>, Rejection> {
    let api = &query.api;
    let is_wan = query.flag("wan")?.unwrap_or_default();
    let sender = query.sender()?;
    let edges = api.consul.edge_nodes(&sender).await;
    let servers = api
        .consul
        .servers_with_nodes()
        .into_iter()
        .map(|(one, mut node)| {
            if is_wan {
                node.name = format!("{}.{}", node.name, api.datacenter);
            }
            member(api, &node, Some(port_of(&one.address)), one.is_alive)
        });
    let edge = edges.into_iter().filter(|_| !is_wan);
    let edge = edge.map(|edge| member(api, &Node::new(&edge.name, &edge.address), None, true));
    Ok(Json(query.filtered_by(servers.chain(edge), Value::clone)?))
}

pub(super) async fn peers(Query { api, .. }: Query) -> Json<Vec<String>> {
    let servers = api.consul.servers_with_nodes().into_iter();
    let voters = servers.filter(|(one, _)| one.is_voter);
    Json(voters.map(|(one, _)| one.address).collect())
}

pub(super) async fn datacenters(State(api): State<Api>) -> Json<Vec<String>> {
    let (_, mut all) = api.consul.regions();
    all.retain(|it| !it.eq_ignore_ascii_case(&api.datacenter));
    all.insert(0, api.datacenter.to_string());
    Json(all)
}

/// Clients only test whether it is empty. It needs no user, so it repeats the address that the client has used.
pub(super) async fn leader(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Json<String>, Rejection> {
    let query = query.unwrap_or_default();
    let named = url::form_urlencoded::parse(query.as_bytes())
        .find(|(key, value)| key == "dc" && !value.is_empty());
    named_origin(&api, named.as_ref().map(|(_, name)| &**name), true)?;
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let leader = api.consul.has_leader().then(|| host.unwrap_or("localhost"));
    Ok(Json(leader.unwrap_or_default().to_owned()))
}
